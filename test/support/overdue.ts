/**
 * Ends a test file that does not end by itself. Node's runner sends only SIGTERM, which a process with a signal handler
 * never gets while it blocks its event loop.
 */
import { readFileSync } from "node:fs";
import { childrenOf } from "../../src/lab/process.ts";

/** Kills the child process that runs this file, with all its descendants. */
export function killRunOf(file: string): void {
  const children = childrenOf(process.pid).filter((pid) => runs(pid, file));
  for (const pid of children.flatMap(familyOf)) signalProcess(pid, "SIGKILL");
}

export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // It has ended.
  }
}

function runs(pid: number, file: string): boolean {
  try {
    const argv = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
    return argv.some((argument) => argument.endsWith(file));
  } catch {
    return false;
  }
}

export function familyOf(pid: number): readonly number[] {
  return [pid, ...childrenOf(pid).flatMap(familyOf)];
}
