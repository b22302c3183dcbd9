/**
 * Finds the output of a task's failing health check, and the last log lines of a failed task. Both are reported after the
 * state that they explain, so they delay nothing.
 */
import { failHard } from "../../../../base/assert.ts";
import { type Clock, delay } from "../../../../base/clock.ts";
import type { Logger } from "../../../../base/logger.ts";
import type { FailedCheck, Task, TaskStatus } from "../../../../shared/cluster/objects.ts";
import { sameValue } from "../../../../shared/cluster/same-value.ts";
import type { ContainerState, Engine } from "../../../engine/engine.ts";
import type { TaskFiles } from "../task-files.ts";
import { type FindingsChange, isAboutCheck } from "../task-status.ts";
import { lastLines, oneLine } from "./program-output.ts";

/**
 * The first pause between two looks at a starting task's health check, for whose failures the Engine has no event. After
 * the node has reported a failure, each pause is twice as long, because the output may differ each time.
 */
export const FIRST_LOOK_MS = 3_000;
const PAUSE_MS_MAX = 3_600_000;
const LOG = { stdout: true, stderr: true, follow: false, timestamps: false };
/** The lines that are read of a running task. Empty lines are left out, so more are read than are kept. */
const TAIL = 20;
/** The lines that are read of a failed task. A stack trace of Java or Go can put hundreds after the error. */
const FAILURE_TAIL = 1_000;
/** The length at which a line is cut. */
const LINE_BYTES_MAX = 1_024;
/** The time for reading a log. One that takes longer is not reported. */
const LOG_MS_MAX = 5_000;

export interface OutputWatchComponents {
  readonly machine: {
    readonly task: Task;
    readonly status: TaskStatus;
    readonly assigned: boolean;
  };
  readonly engine: Pick<Engine, "inspect" | "logs">;
  readonly files: Pick<TaskFiles, "secretsOf">;
  readonly clock: Clock;
  readonly log: Logger;
  /** Ends the watch. */
  readonly signal: AbortSignal;
  readonly setFindings: (change: FindingsChange) => void;
}

export class OutputWatch {
  readonly #components: OutputWatchComponents;
  #followsStart = false;
  #wasUnhealthy = false;

  constructor(components: OutputWatchComponents) {
    this.#components = components;
  }

  check(container: ContainerState | undefined): void {
    if (container?.health === "starting" && !this.#followsStart) {
      this.#followsStart = true;
      void this.#followStart(container.containerID).catch(failHard);
    }
    // A task that waits for a port is still starting after its check has passed.
    const { machine, setFindings } = this.#components;
    const { state, findings } = machine.status;
    if (container?.health === "healthy" && state === "starting" && findings?.failedCheck) {
      setFindings({ failedCheck: undefined });
    }
    // Only once: later checks may fail because the program stops.
    if (container?.health === "unhealthy" && !this.#wasUnhealthy) {
      this.#wasUnhealthy = true;
      void this.#reportCheck(container.failedCheck).catch(failHard);
    }
  }

  /** Reads the last output of a failed task. Call it before the task's secrets are removed. */
  noteFailure(container: ContainerState | undefined): void {
    if (container === undefined || container.phase === "created") return;
    void this.#reportLog(container.containerID).catch(failHard);
  }

  /** The last lines of the log after that time, without the task's secrets. */
  async linesSince(containerID: string, sinceMs: number, tail = TAIL): Promise<readonly string[]> {
    const { machine, files } = this.#components;
    const secrets = await files.secretsOf(machine.task);
    return secrets === undefined
      ? []
      : lastLines(await this.#readLog(containerID, sinceMs, tail), secrets);
  }

  async #followStart(containerID: string): Promise<void> {
    const { machine, engine, clock, signal } = this.#components;
    for (let pauseMs = FIRST_LOOK_MS; ;) {
      await delay(clock, "failed-check", pauseMs, signal).catch(() => {});
      if (signal.aborted || !machine.assigned || machine.status.state !== "starting") return;
      const container = await engine.inspect(containerID).catch(() => undefined);
      if (container?.health === "starting") await this.#reportCheck(container.failedCheck);
      if (machine.status.findings?.failedCheck) pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX);
      else if (container?.health === "healthy") return;
    }
  }

  async #reportCheck(check: FailedCheck | undefined): Promise<void> {
    const { machine, files, signal, setFindings } = this.#components;
    if (check === undefined) return;
    const secrets = await files.secretsOf(machine.task);
    if (secrets === undefined || signal.aborted || !isAboutCheck(machine.status)) return;
    const failedCheck = { exitCode: check.exitCode, output: oneLine(check.output, secrets) };
    if (!sameValue(failedCheck, machine.status.findings?.failedCheck)) setFindings({ failedCheck });
  }

  async #reportLog(containerID: string): Promise<void> {
    const { signal, setFindings } = this.#components;
    const logLines = await this.linesSince(containerID, 0, FAILURE_TAIL);
    if (logLines.length > 0 && !signal.aborted) setFindings({ logLines });
  }

  /** Reads the log's last lines. Empty if the logging driver cannot be read. */
  async #readLog(containerID: string, sinceMs: number, tail: number): Promise<string> {
    const { machine, engine, clock, log } = this.#components;
    const late = new AbortController();
    const timer = clock.timer("last-log-lines", LOG_MS_MAX, () => late.abort());
    const signal = AbortSignal.any([this.#components.signal, late.signal]);
    const options = { ...LOG, tail, ...(sinceMs > 0 && { since: (sinceMs / 1_000).toFixed(3) }) };
    const lines: string[] = [];
    try {
      for await (const frames of engine.logs(containerID, options, signal)) {
        for (const { data } of frames)
          lines.push(Buffer.from(data.subarray(0, LINE_BYTES_MAX)).toString().trimEnd());
        // A logging plugin may ignore `tail`.
        lines.splice(0, lines.length - tail);
      }
      return signal.aborted ? "" : lines.join("\n");
    } catch (error) {
      log.debug("cannot read the log of a failed task", { task: machine.task.id, error });
      return "";
    } finally {
      timer.cancel();
    }
  }
}
