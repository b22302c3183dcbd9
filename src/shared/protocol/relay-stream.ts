/**
 * One end of a relayed connection: the bytes of one HTTP request for a task's container, over a gRPC call to the leader.
 *
 *     a manager's API ── ReachTask ──▶ leader ◀── ServeTask ── the task's node ──▶ its Engine
 *
 * A half-close and a failure are frames, because a gRPC server cannot half-close, and cancelling a call drops its data.
 */
import { Duplex } from "node:stream";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import type { ClientDuplexStream } from "@grpc/grpc-js";
import { errorOfCode, messageOf, WeftError } from "../../base/errors.ts";
import { plainText } from "../../base/text/plain-text.ts";
import { type RelayFrame, RelayFrameSchema } from "./gen/weft_pb.ts";

export type RelayCall = ClientDuplexStream<RelayFrame, RelayFrame>;

export function relayFrame(
  kind: NonNullable<MessageInitShape<typeof RelayFrameSchema>["kind"]>,
): RelayFrame {
  return create(RelayFrameSchema, { kind });
}

export function failureFrame(error: unknown): RelayFrame {
  const code = error instanceof WeftError ? error.code : "system";
  return relayFrame({ case: "failure", value: { code, message: messageOf(error) } });
}

export class RelayStream extends Duplex {
  readonly #call: RelayCall;
  #hasReceivedEnd = false;
  #hasSentEnd = false;

  /** The owner of the call cancels it. `lost` makes the error for a call that ends early. */
  constructor(call: RelayCall, lost: (cause?: unknown) => WeftError) {
    super();
    this.#call = call;
    call.on("data", (frame: RelayFrame) => this.#onFrame(frame));
    call.on("error", (cause) => this.#fail(lost(cause)));
    call.on("end", () => this.#fail(lost()));
    // An error may come before the stream's user listens, or after it has finished.
    this.on("error", () => {});
  }

  #onFrame({ kind }: RelayFrame): void {
    if (this.destroyed || this.#hasReceivedEnd) return;
    if (kind.case === "data") {
      if (!this.push(kind.value)) this.#call.pause();
    } else if (kind.case === "end") {
      this.#hasReceivedEnd = true;
      this.push(null);
    } else if (kind.case === "failure") {
      this.#fail(errorOfCode(kind.value.code, plainText(kind.value.message)));
    }
  }

  /** After the other side's end, its data is complete and must still be read. */
  #fail(error: WeftError): void {
    if (!this.#hasReceivedEnd) this.destroy(error);
  }

  override _read(): void {
    this.#call.resume();
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: () => void): void {
    const value = Buffer.concat(chunks.map(({ chunk }) => chunk));
    if (this.#call.write(relayFrame({ case: "data", value }))) done();
    else this.#call.once("drain", done);
  }

  override _final(done: () => void): void {
    this.#sendLast(undefined);
    done();
  }

  /** Without an error the other side sees a normal end. An Engine resets an exec's connection that has unread input. */
  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#sendLast(error ?? undefined);
    this.#call.resume();
    done(error);
  }

  #sendLast(error: Error | undefined): void {
    if (this.#hasSentEnd) return;
    this.#hasSentEnd = true;
    this.#call.write(error ? failureFrame(error) : relayFrame({ case: "end", value: {} }));
  }
}
