import type { ChildProcess } from "node:child_process";
import { once } from "node:events";

/** Kills a child process at once. Resolves when it has ended, or if it does not run. */
export async function killChild(child: ChildProcess | undefined): Promise<void> {
  if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, "exit");
  child.kill("SIGKILL");
  await ended;
}
