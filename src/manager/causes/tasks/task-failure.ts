/** Why one task has failed, from what its node found out. */

import { defined } from "../../../base/data/defined.ts";
import { bytesText } from "../../../base/text/byte-size.ts";
import type { FailedCheck, Task } from "../../../shared/cluster/objects.ts";
import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import { isPlainExit, isTaskError } from "../../../shared/cluster/stored-texts.ts";
import type { Cause } from "../cause.ts";
import { type Advice, advice, update } from "../commands.ts";
import { slotName } from "../words.ts";
import { startFix } from "./start-fixes.ts";

export type Failure = Pick<Cause, "kind" | "problem" | "fix" | "changesSpec" | "output">;

/** The signals by exit status. Statuses above 128 are those of a signal (bash(1), "Exit status"). */
const SIGNALS: Readonly<Record<number, string>> = {
  132: "SIGILL",
  134: "SIGABRT",
  137: "SIGKILL",
  139: "SIGSEGV",
  143: "SIGTERM",
};

/** The failure of an ended task. */
export function failureOf(task: Task): Failure {
  const { state, err, findings = {}, containerStatus } = task.status;
  if (findings.outOfMemory === true) return outOfMemory(task, "the task was killed");
  const check = failedCheck(task);
  if (check !== undefined) return check;
  if (findings.missing !== undefined || state === "rejected" || isTaskError("startFailed", err)) {
    return {
      kind: "cannot-start",
      problem: `the task cannot start: ${err ?? state}`,
      ...startFix(task),
    };
  }
  const output = defined({ output: logOf(task) });
  if (state === "complete") {
    // A command that ends the restarts would make a server that has detached itself look complete.
    const fix = `Keep the program in the foreground.${targetPortsOf(task).length === 0 ? " Work that ends needs --mode replicated-job." : ""}`;
    return { kind: "crash", problem: "the program exits with status 0", fix, ...output };
  }
  const code = containerStatus?.exitCode ?? 0;
  const signal = SIGNALS[code] === undefined ? "" : ` (${SIGNALS[code]})`;
  return {
    kind: "crash",
    problem: isPlainExit(code, err)
      ? `the program exits with status ${code}${signal}`
      : (err ?? state),
    ...startFix(task),
    ...output,
  };
}

export function logOf(task: Task): Cause["output"] {
  const lines = task.status.findings?.logLines;
  return lines && { of: `log of ${slotName(task)}`, lines };
}

/** The lowest memory limit that a fix advises. Otherwise it advises twice the present one. */
const ADVISED_MIB_MIN = 256;

/** The failure of a task that has run out of memory. `what` is the beginning of the sentence, as "the task was killed". */
export function outOfMemory({ spec, serviceAnnotations }: Task, what: string): Failure {
  const limit = spec.resources?.limits?.memoryBytes ?? 0;
  const higher = `${Math.max(ADVISED_MIB_MIN, Math.ceil((2 * limit) / 1024 ** 2))}M`;
  return limit === 0
    ? {
        kind: "out-of-memory",
        problem: `${what} because its host ran out of memory`,
        ...advice`Free memory on the host, or reserve what the program needs with ${update(serviceAnnotations, "--reserve-memory", "SIZE")}.`,
      }
    : {
        kind: "out-of-memory",
        problem: `${what} at its memory limit of ${bytesText(limit)}`,
        ...advice`Raise the limit, as with ${update(serviceAnnotations, "--limit-memory", higher)}, or make the program use less.`,
      };
}

/** The words of the Engine and of shells for a missing program. `curl … || exit 1` hides the status 127. */
const NO_PROGRAM = /^OCI runtime exec failed|: (?:command )?not found/;

/** The failure of the task's health check. Undefined if its node has reported none. */
export function failedCheck(task: Task): Failure | undefined {
  const check = task.status.findings?.failedCheck;
  if (check === undefined) return undefined;
  const lines = check.output === "" ? [] : [check.output];
  return {
    kind: "unhealthy",
    problem:
      check.exitCode === -1
        ? "its health check times out or cannot start"
        : `its health check fails with status ${check.exitCode}`,
    ...checkFix(task, check),
    ...(lines.length === 0 ? {} : { output: { of: `health check of ${slotName(task)}`, lines } }),
  };
}

function checkFix(
  { serviceAnnotations: service, status }: Task,
  { exitCode, output }: FailedCheck,
): Advice {
  if (NO_PROGRAM.test(output)) {
    return advice`Use a program that the image has in the health check, or add the missing one to the image. --health-cmd also needs /bin/sh. To go without a check, run ${update(service, "--no-healthcheck")}.`;
  }
  if (exitCode === -1)
    return advice`Make the check faster, or give it more time: ${update(service, "--health-timeout", "2m")}.`;
  if (/\b40[134]\b/.test(output))
    return { fix: "Let the check ask for a path that the program serves without a login." };
  // A failed task keeps the message of its last state.
  const isEarly =
    status.message === "starting" && /refused|connect|no response|starting/i.test(output);
  return isEarly
    ? advice`The program has never answered at the check's address and port. If these are right, give it more time: ${update(service, "--health-start-period", "5m")}.`
    : { fix: "" };
}
