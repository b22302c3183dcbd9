/**
 * Keeps `process.nextTick` fast, which streams and gRPC call several times for each message. Node.js makes an object for each
 * call. If a full garbage collection finds none, it removes their hidden class. The V8 of Node.js 26 then gives up optimizing
 * that place, and each later call takes five times as long.
 */
import { executionAsyncResource } from "node:async_hooks";

const kept = new Set<object>();

/** Keeps one such object for the life of the process. */
export function keepTickShape(): void {
  process.nextTick(() => kept.add(executionAsyncResource()));
}
