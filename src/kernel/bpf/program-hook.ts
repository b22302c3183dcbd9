/** The hook at a link where the kernel runs eBPF programs. */

/** Of the packets, as the host sees them. */
export type Direction = "ingress" | "egress";

/** A program in the position "first" runs before Weft's other program at the link. */
export type Order = "first" | "usual";

export interface ProgramHook {
  /** The IDs of a link's programs. None if the link is gone. */
  ids(link: number): readonly number[];
  /** `program`: a file descriptor. Does nothing if the link is gone. */
  attach(program: number, link: number): void;
  /** Does nothing if the program is not there. */
  detach(program: number, link: number): void;
}

/** The index of `lo` in every network namespace. */
export const LOOPBACK = 1;

export function u32(value: number): Buffer {
  return Buffer.from(new Uint32Array([value]).buffer);
}

export function u32At(bytes: Buffer, at: number): number {
  return new Uint32Array(bytes.buffer, bytes.byteOffset + at, 1)[0] ?? 0;
}
