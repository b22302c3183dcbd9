/** Socket calls that the product does not need. */
import assert from "node:assert/strict";
import { checkResult } from "../../../src/kernel/bpf/bpf-object.ts";
import koffi from "../../../src/kernel/system/koffi.ts";

const library = koffi.load("libc.so.6");
const poll = library.func("int poll(void *fds, unsigned long count, int ms)");
const currentProcessor = library.func("int sched_getcpu()");
const setAffinity = library.func("int sched_setaffinity(int thread, size_t bytes, void *mask)");
export const listen = library.func("int listen(int fd, int backlog)");
export const sendfile = library.func("long sendfile(int to, int from, void *offset, size_t bytes)");

const POLLIN = 1;
const WAIT_MS_MAX = 60_000;
const MASK_BYTES = 512;

/** Blocks until the socket has something to read. */
export function awaitInput(fd: number): void {
  const ready: number = poll(new Int32Array([fd, POLLIN]), 1, WAIT_MS_MAX);
  assert.notEqual(ready, 0, "nothing arrived at the socket");
}

/** Packets that one processor sends over a veth link arrive in order. */
export function stayOnOneProcessor(): void {
  const processor: number = currentProcessor();
  const mask = Buffer.alloc(MASK_BYTES);
  mask[processor >> 3] = 1 << (processor & 7);
  checkResult("choose a processor", setAffinity(0, mask.length, mask));
}
