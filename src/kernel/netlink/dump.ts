/** Asks for a list with NLM_F_DUMP, and reads its parts. A socket can be used again only after the last part. */
import { readU32 } from "../system/byte-order.ts";
import { CallError, libc } from "../system/libc.ts";
import { MSG_DONTWAIT } from "../system/sockets.ts";
import { messagesIn, type Span } from "./message.ts";

/** The kernel fills a buffer up to this size. */
const PART_BYTES = 32_768;

export interface DumpRequest {
  readonly message: Buffer;
  /** For errors, as "the routes". */
  readonly what: string;
  /** Errors that mean an empty list. */
  readonly emptyErrnos?: readonly number[];
}

export interface DumpPart {
  readonly bytes: Buffer;
  /** The structure and the attributes of each entry. */
  readonly bodies: readonly Span[];
  /** Whether the list has changed while it was read, so that entries may be missing. */
  readonly isInterrupted: boolean;
  readonly isLast: boolean;
}

/** Throws if the kernel refuses the list or fails in its middle. */
export function* dump(fd: number, request: DumpRequest): Generator<DumpPart> {
  checked(request, libc().send(fd, request.message, 0));
  for (;;) {
    const buffer = Buffer.allocUnsafe(PART_BYTES);
    const part = partOf(request, buffer, libc().recv(fd, buffer, MSG_DONTWAIT));
    yield part;
    if (part.isLast) return;
  }
}

/** The same with the system calls on other threads, for lists that take the kernel long. */
export async function* dumpAside(fd: number, request: DumpRequest): AsyncGenerator<DumpPart> {
  checked(request, await libc().sendAside(fd, request.message, 0));
  for (;;) {
    const buffer = Buffer.allocUnsafe(PART_BYTES);
    const part = partOf(request, buffer, await libc().recvAside(fd, buffer, MSG_DONTWAIT));
    yield part;
    if (part.isLast) return;
  }
}

function partOf(request: DumpRequest, buffer: Buffer, length: number): DumpPart {
  const bytes = buffer.subarray(0, checked(request, length));
  const messages = [...messagesIn(bytes)];
  const last = messages.find(({ isLast }) => isLast);
  // The end of a list and a refusal both begin with 0 or a negative errno.
  const result = last === undefined ? 0 : readU32(bytes, last.body.at) | 0;
  if (!request.emptyErrnos?.includes(-result)) checked(request, result);
  return {
    bytes,
    bodies: messages.filter(({ isLast }) => !isLast).map(({ body }) => body),
    isInterrupted: messages.some(({ isInterrupted }) => isInterrupted),
    isLast: last !== undefined,
  };
}

function checked({ what }: DumpRequest, result: number): number {
  if (result < 0) throw new CallError(`cannot list ${what}`, result);
  return result;
}
