/**
 * V8's memory saver keeps the heap small by collecting garbage more often. The script bin/weft turns it on for the keeper,
 * and for the daemon of a worker.
 */
import { setFlagsFromString } from "node:v8";

/** For a process that begins to allocate much. A busy manager would need up to twice the CPU time. */
export function endMemorySaver(): void {
  if (process.execArgv.includes("--memory-saver-mode"))
    setFlagsFromString("--no-memory-saver-mode");
}
