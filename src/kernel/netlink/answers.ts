/** Reads the kernel's answers to netlink changes: an errno for each. */
import { SystemError } from "../../base/errors.ts";
import { CallError, type Libc } from "../system/libc.ts";
import { MSG_DONTWAIT } from "../system/sockets.ts";
import { errnoOf } from "./message.ts";

const ANSWER_BYTES_MAX = 4_096;
/** The answer exists when the request has been sent. More foreign answers than this are an error. */
const STRANGE_ANSWERS_MAX = 8;

/** The errno of each sent request. 0 means success. */
export function errnosOf(library: Libc, fd: number, sequences: readonly number[]): number[] {
  return sequences.map((sequence) => answerTo(library, fd, (answer) => errnoOf(answer, sequence)));
}

/** Decodes the awaited answer. Returns undefined for other answers. */
export function answerTo<T>(
  { recv }: Libc,
  fd: number,
  decode: (answer: Buffer) => T | undefined,
): T {
  for (let read = 0; read < STRANGE_ANSWERS_MAX; read++) {
    const answer = Buffer.alloc(ANSWER_BYTES_MAX);
    const length = recv(fd, answer, MSG_DONTWAIT);
    if (length < 0) throw new CallError("no answer from the kernel", length);
    const decoded = decode(answer.subarray(0, length));
    if (decoded !== undefined) return decoded;
  }
  throw new SystemError("the kernel sends only answers to other requests");
}
