/** Distinguishes an event that cannot happen in the present state from a fault. */
import { ConflictError, NotFoundError } from "../../../src/base/errors.ts";

class NotApplicable extends Error {}

/** Ends the sequence unless the event's condition holds. */
export function need<T>(value: T | undefined | false): T {
  if (value === undefined || value === false) throw new NotApplicable("the event does not apply");
  return value;
}

export function isRefusal(error: unknown): boolean {
  return [NotApplicable, ConflictError, NotFoundError].some((kind) => error instanceof kind);
}
