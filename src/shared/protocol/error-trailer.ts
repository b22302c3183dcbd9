/** Passes on why a body has ended early. Its status has been sent by then, so the reason follows as a trailer of HTTP. */
import type { IncomingMessage, OutgoingMessage } from "node:http";
import { messageOf, SystemError } from "../../base/errors.ts";

const TRAILER = "x-weft-error";
/** A longer reason is cut. */
const REASON_LENGTH_MAX = 500;

/** Ends without an error if `chunks` fails, and adds the reason to `message`. */
export async function* withErrorTrailer(
  chunks: AsyncIterable<Uint8Array>,
  message: OutgoingMessage,
): AsyncIterable<Uint8Array> {
  try {
    yield* chunks;
  } catch (error) {
    const reason = Buffer.from(messageOf(error).slice(0, REASON_LENGTH_MAX));
    message.addTrailers({ [TRAILER]: reason.toString("base64") });
  }
}

/** Fails at its end if the sender has failed. */
export async function* bodyOf(message: IncomingMessage): AsyncIterable<Uint8Array> {
  try {
    yield* message;
  } catch (cause) {
    throw new SystemError("the connection broke", { cause });
  }
  const reason = message.trailers[TRAILER];
  if (reason !== undefined) throw new SystemError(Buffer.from(reason, "base64").toString());
}
