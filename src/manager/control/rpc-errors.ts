/**
 * Errors of the API. The class becomes the HTTP status (base/net/http-status.ts) and the message the body's `message`.
 * Docker's managers use gRPC, so their errors have its prefix, which clients match.
 */
import {
  ConflictError,
  InvalidParameterError,
  NotFoundError,
  NotImplementedError,
  SystemError,
  type WeftError,
} from "../../base/errors.ts";

const CLASS_BY_RPC_CODE = {
  InvalidArgument: InvalidParameterError,
  NotFound: NotFoundError,
  AlreadyExists: ConflictError,
  /** The class is that of status 400, as in Engine 20.10. */
  FailedPrecondition: InvalidParameterError,
  Unimplemented: NotImplementedError,
  Unknown: SystemError,
} as const;

/** Creates an error with the text of Docker's managers: `rpc error: code = InvalidArgument desc = …`. */
export function rpcError(code: keyof typeof CLASS_BY_RPC_CODE, description: string): WeftError {
  return new CLASS_BY_RPC_CODE[code](`rpc error: code = ${code} desc = ${description}`);
}
