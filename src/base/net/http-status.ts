/** Errors as HTTP statuses, and back: for the Engine API, the keeper and the Docker Engine. */
import { type ErrorCode, errorOfCode, WeftError } from "../errors.ts";

const STATUSES: Readonly<Record<ErrorCode, number>> = {
  not_found: 404,
  invalid_parameter: 400,
  conflict: 409,
  unauthorized: 401,
  forbidden: 403,
  unavailable: 503,
  not_implemented: 501,
  system: 500,
};
const CODES = new Map(Object.entries(STATUSES).map(([code, status]) => [status, code]));

/** The status for a thrown error. An unknown error is a server error. */
export function statusOf(error: unknown): number {
  return error instanceof WeftError ? STATUSES[error.code] : STATUSES.system;
}

/** The error for a status. A status without a class of its own is a server error. */
export function errorOfStatus(status: number, message: string): WeftError {
  return errorOfCode(CODES.get(status) ?? "system", message);
}
