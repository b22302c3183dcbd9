/** Runs a part of the release check or a case of a search, and ends all of its processes when it is cut off. */
import { spawn } from "node:child_process";
import { addAbortListener, once } from "node:events";
import { chmodSync, closeSync, mkdtempDisposableSync, openSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock, within } from "../../src/base/clock.ts";
import { isAlive, markOf } from "../../src/lab/process-mark.ts";
import { until } from "../../src/lab/until.ts";
import { familyOf, signalProcess } from "../support/overdue.ts";

/** A command has this time between SIGTERM and SIGKILL. */
const GRACE_MS = 10_000;

export interface Ended {
  readonly outcome: "passed" | "failed" | "cut off";
  readonly output: string;
}

export async function runCommand(
  argv: readonly string[],
  logFile: string,
  signal: AbortSignal,
): Promise<Ended> {
  // A command that is cut off does not remove its temporary files.
  using scratch = mkdtempDisposableSync(join(tmpdir(), "weft-"));
  chmodSync(scratch.path, 0o1777);
  const log = openSync(logFile, "w");
  // Through env, a missing program is an ordinary failure with its cause in the log.
  const child = spawn("env", [`TMPDIR=${scratch.path}`, ...argv], {
    stdio: ["ignore", log, log],
    detached: true,
  });
  closeSync(log);
  const exited = once(child, "exit").then(([status]) => (status === 0 ? "passed" : "failed"));
  const cutOff = Promise.withResolvers<"cut off">();
  using _listener = addAbortListener(signal, () => cutOff.resolve("cut off"));
  const outcome = await Promise.race([exited, cutOff.promise]);
  // The cut itself may cause errors, which are no findings.
  const output = readFileSync(logFile, "utf8");
  if (outcome === "cut off" && child.pid !== undefined) await endFamily(child.pid, exited);
  return { outcome, output };
}

/** The process group has the orphans too, and the descendants include those with a session of their own. */
async function endFamily(pid: number, exited: Promise<unknown>): Promise<void> {
  const family = familyOf(pid).map(markOf);
  signalProcess(-pid, "SIGTERM");
  await within(systemClock, GRACE_MS, exited);
  signalProcess(-pid, "SIGKILL");
  for (const mark of family.filter(isAlive)) signalProcess(mark.pid, "SIGKILL");
  await until(() => !family.some(isAlive), { what: `the descendants of process ${pid} to end` });
}
