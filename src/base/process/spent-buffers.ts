/**
 * Frees the buffers that a fast stream has used. V8 waits until they fill 64 MB, and then often marks the whole heap.
 * That doubles a daemon's memory, and costs more than the stream itself.
 */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** The number of bytes after which the young generation is collected. That takes less than a millisecond. */
const SPENT_BYTES_MAX = 2 * 1024 * 1024;

let spentBytes = 0;
let collect: NodeJS.GCFunction | undefined;

export function countSpentBytes(bytes: number): void {
  spentBytes += bytes;
  if (spentBytes < SPENT_BYTES_MAX) return;
  spentBytes = 0;
  collect ??= exposeCollector();
  collect({ type: "minor" });
}

/**
 * Returns V8's garbage collector. The flag applies only to new contexts. It is reset, because Node.js's cache of compiled
 * code depends on the flags.
 */
function exposeCollector(): NodeJS.GCFunction {
  setFlagsFromString("--expose-gc");
  const collector = runInNewContext("gc") as NodeJS.GCFunction;
  setFlagsFromString("--no-expose-gc");
  return collector;
}
