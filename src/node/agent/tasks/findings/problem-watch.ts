/** Finds the problems that a program survives, from its start until it must stop. A task without any costs no report. */
import { failHard } from "../../../../base/assert.ts";
import { type Clock, delay } from "../../../../base/clock.ts";
import { ACCESS_ERROR, type Task, type TaskStatus } from "../../../../shared/cluster/objects.ts";
import { sameValue } from "../../../../shared/cluster/same-value.ts";
import { mustStop } from "../../../../shared/protocol/assignment.ts";
import type { ContainerState } from "../../../engine/engine.ts";
import type { TaskProcessReader } from "../processes.ts";
import { type FindingsChange, withFindings } from "../task-status.ts";
import { AttemptWatch } from "./attempt-watch.ts";
import { CHANGES_MAX, RESTLESS_MS, STEADY_READ_MS } from "./listener-watch.ts";
import type { OutputWatch } from "./output-watch.ts";
import { tcpListenersOf } from "./port-comparison.ts";
import type { TaskProbes } from "./task-probes.ts";
import { findingsOf, hasProblem, type Sample, TaskProblems } from "./task-problems.ts";

/** The pause between two looks at a task that is new or has a problem. */
export const CLOSE_LOOK_MS = 5_000;
/** A task is new for so many looks. */
const FIRST_LOOKS = 4;
/** The looks that read the log without a suspicion. */
const LOG_LOOKS = [2, 6];
/** The Engine's period of a CPU limit. */
const CPU_PERIOD_MS = 100;
/** A task counts as throttled if it reaches its limit in this share of all periods. */
const THROTTLED_SHARE = 0.5;

export interface ProblemWatchComponents {
  readonly machine: { readonly task: Task; readonly status: TaskStatus };
  readonly probes: TaskProbes;
  readonly processes: Pick<TaskProcessReader, "servers">;
  readonly output: Pick<OutputWatch, "linesSince">;
  readonly clock: Clock;
  /** Ends the watch. */
  readonly signal: AbortSignal;
  readonly setFindings: (change: FindingsChange) => void;
}

export class ProblemWatch {
  readonly #components: ProblemWatchComponents;
  readonly #problems = new TaskProblems();
  #watching: AbortController | undefined;
  #wasRefused = false;
  #throttledPeriods: number | undefined;
  #errorLines: readonly string[] = [];
  #changes = 0;
  #changedAt = 0;

  constructor(components: ProblemWatchComponents) {
    this.#components = components;
  }

  /** For the report that the task has failed. Its last problems need not have lasted. */
  get findings(): FindingsChange {
    return findingsOf([
      ...this.#problems.suspected,
      ...this.#refusals().map(({ problem }) => problem),
    ]);
  }

  /** This worker has refused a request of the task that only managers answer. */
  noteRefusal(): void {
    this.#wasRefused = true;
  }

  check(container: ContainerState | undefined): void {
    const { machine, signal } = this.#components;
    const pid = container?.phase === "running" ? container.pid : undefined;
    if (container === undefined || pid === undefined || mustStop(machine.task.desiredState)) {
      this.#watching?.abort();
    } else if (this.#watching === undefined) {
      this.#watching = new AbortController();
      const end = AbortSignal.any([signal, this.#watching.signal]);
      void this.#watch(pid, container.containerID, end).catch(failHard);
    }
  }

  async #watch(pid: number, containerID: string, signal: AbortSignal): Promise<void> {
    const { machine, probes, clock } = this.#components;
    const attempts = new AttemptWatch(probes);
    for (let look = 1; ; look += 1) {
      const before = clock.monotonic();
      const isClose =
        look <= FIRST_LOOKS || attempts.hasBegun || this.#problems.suspected.length > 0;
      // The looks at all healthy tasks fall together with those at their listeners.
      const pauseMs = isClose ? CLOSE_LOOK_MS : STEADY_READ_MS - (before % STEADY_READ_MS);
      await delay(clock, "problems", pauseMs, signal).catch(() => {});
      if (signal.aborted) return attempts.close();
      const elapsedMs = clock.monotonic() - before;
      const samples = [
        ...attempts.look(machine.task, pid, elapsedMs),
        ...this.#throttling(pid, containerID, elapsedMs),
        ...(await this.#denials(containerID, look, elapsedMs)),
        ...this.#refusals(),
      ];
      this.#wasRefused = false;
      this.#problems.add(samples, clock.monotonic());
      const findings = await this.#lastingFindings(pid);
      if (!signal.aborted) this.#report(findings);
    }
  }

  #refusals(): readonly Sample[] {
    return this.#wasRefused ? [{ problem: { kind: "needs-manager" }, isPresent: true }] : [];
  }

  #throttling(pid: number, containerID: string, elapsedMs: number): readonly Sample[] {
    const { machine, probes } = this.#components;
    if (!machine.task.spec.resources?.limits?.nanoCPUs) return [];
    const before = this.#throttledPeriods;
    this.#throttledPeriods = probes.throttledPeriods(pid, containerID);
    if (before === undefined || this.#throttledPeriods === undefined) return [];
    const throttledMs = (this.#throttledPeriods - before) * CPU_PERIOD_MS;
    return [
      { problem: { kind: "throttled" }, isPresent: throttledMs > THROTTLED_SHARE * elapsedMs },
    ];
  }

  /** Only for tasks whose settings can deny the access to a file. */
  async #denials(containerID: string, look: number, elapsedMs: number): Promise<readonly Sample[]> {
    const { machine, output, clock } = this.#components;
    const { mounts, secrets, configs, readOnly } = machine.task.spec.containerSpec;
    const isSuspected = hasProblem(this.#problems.suspected, "denied");
    if (!(mounts || secrets || configs || readOnly) || !(isSuspected || LOG_LOOKS.includes(look)))
      return [];
    const lines = await output.linesSince(containerID, isSuspected ? clock.now() - elapsedMs : 0);
    const errorLines = lines.filter((line) => ACCESS_ERROR.test(line));
    if (errorLines.length === 0) return [];
    // Later lines differ in their times, and each would be stored.
    if (!hasProblem(this.#problems.lasting, "denied")) this.#errorLines = [...new Set(errorLines)];
    return [{ problem: { kind: "denied" }, isPresent: true }];
  }

  async #lastingFindings(pid: number): Promise<FindingsChange> {
    const { lasting } = this.#problems;
    const servers = hasProblem(lasting, "refusing")
      ? await this.#components.processes.servers(pid)
      : undefined;
    return {
      ...findingsOf(lasting),
      refusing: servers && { listeners: tcpListenersOf(servers.listeners) },
      logLines: hasProblem(lasting, "denied") ? this.#errorLines : undefined,
    };
  }

  #report(change: FindingsChange): void {
    const { machine, clock, setFindings } = this.#components;
    if (sameValue(withFindings(machine.status, change).findings, machine.status.findings)) return;
    const sinceMs = clock.monotonic() - this.#changedAt;
    if (sinceMs >= RESTLESS_MS) this.#changes = 0;
    if (this.#changes >= CHANGES_MAX) return;
    this.#changes += 1;
    this.#changedAt = clock.monotonic();
    setFindings(change);
  }
}
