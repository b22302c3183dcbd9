/**
 * The state machine of one assigned task, from the assignment to the removal of its container. It inspects the container, asks
 * `nextStep`, does that step, and starts again. Events only mark it dirty.
 */

import { AssertionFault, failHard, unreachable } from "../../../base/assert.ts";
import type { Timer } from "../../../base/clock.ts";
import { defined } from "../../../base/data/defined.ts";
import { isTemporary, messageOf, UnavailableError } from "../../../base/errors.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Meters } from "../../../base/metrics/meters.ts";
import {
  isTerminal,
  type Task,
  type TaskState,
  type TaskStatus,
} from "../../../shared/cluster/objects.ts";
import { logFieldsOf } from "../../../shared/cluster/tasks/task-names.ts";
import type { TaskAssignment } from "../../../shared/protocol/assignment.ts";
import type { ContainerState } from "../../engine/engine.ts";
import { Backoff } from "../backoff.ts";
import type { LocalTask, Readiness } from "../facts.ts";
import type { SecretMask } from "../secret-mask.ts";
import {
  type AssignmentEffect,
  type AssignmentEvent,
  type AssignmentState,
  assignmentStateOf,
  assignmentStep,
} from "./assignment-step.ts";
import { taskAddress } from "./container-config.ts";
import type { TaskProbes } from "./findings/task-probes.ts";
import { linksOf } from "./link-watch.ts";
import { LocalStatus } from "./local-status.ts";
import { isStopSignal, type TaskProcessReader } from "./processes.ts";
import { nextStep, type TaskStep, type TaskView } from "./step.ts";
import { TaskContainer, type TaskContainerComponents } from "./task-container.ts";
import { TaskEnd, type TaskEndComponents } from "./task-end.ts";
import { type FindingsChange, newerStatus, statusAfter, withFindings } from "./task-status.ts";
import { TaskStop } from "./task-stop.ts";
import { TaskWatches } from "./task-watches.ts";

export interface TaskMachineComponents extends TaskContainerComponents, TaskEndComponents {
  readonly mask: Pick<SecretMask, "status" | "text">;
  readonly probes: TaskProbes;
  readonly processes: TaskProcessReader;
  readonly meters: Meters;
  /** Resolves when the kernel has rules for the present facts, or after a bounded time. */
  readonly untilApplied: () => Promise<void>;
  /** `local` has changed. */
  readonly onChange: () => void;
  /** No manager assigns the task any more, and nothing of it is left. */
  readonly onDone: () => void;
}

export class TaskMachine {
  readonly watches: TaskWatches;
  readonly #components: TaskMachineComponents;
  readonly #status: LocalStatus;
  readonly #container: TaskContainer;
  readonly #stopping: TaskStop;
  readonly #end: TaskEnd;
  readonly #loop: Reconciler;
  readonly #backoff = new Backoff();
  /** The error of the last step, and the timer that repeats the step. Undefined after a success. */
  #failure: { readonly text: string; readonly retry: Timer } | undefined;
  #wanted: AssignmentState;
  /** An earlier daemon has started the container, so it may have connections. */
  readonly #ranBefore: boolean;
  /** Resolved and replaced with each step. */
  #changed = Promise.withResolvers<void>();
  /** When the container got its last signal of any kind. */
  #signalledAt: number | undefined;
  /** Aborted when the machine stops. */
  readonly #lifetime = new AbortController();

  constructor(
    components: TaskMachineComponents,
    assignment: TaskAssignment,
    container: ContainerState | undefined,
  ) {
    const { id, status } = assignment.task;
    const { facts, meters } = components;
    const { statuses, drainingSince } = facts.now.last;
    this.#components = components;
    this.#wanted = assignmentStateOf(assignment);
    this.#end = new TaskEnd(components, id);
    this.#status = new LocalStatus(components, newerStatus(status, statuses[id]));
    this.#ranBefore = container?.phase === "running";
    this.#loop = new Reconciler({ pass: () => this.#pass(), onError: failHard });
    const waits = {
      ...components,
      machine: this,
      signal: this.#lifetime.signal,
      setStatus: (next: TaskStatus) => this.#status.set(next),
      setFindings: (change: FindingsChange) => this.#status.setFindings(change),
      onOver: () => this.markDirty(),
    };
    this.watches = new TaskWatches({ ...waits, onFound: () => this.reconsider() });
    this.#container = new TaskContainer(components, {
      machine: this,
      status: this.#status,
      watches: this.watches,
      listed: container,
    });
    this.#stopping = new TaskStop({
      ...waits,
      drainingSince: drainingSince[id],
      onDrained: (durationMs) => meters.drain.observe(durationMs),
    });
  }

  /** The task as it is now. */
  get local(): LocalTask {
    return {
      task: this.task,
      status: this.status,
      isAssigned: this.assigned,
      readiness: this.#readiness,
      ...defined({ drainingSince: this.#stopping.drainingSince, signalledAt: this.#signalledAt }),
    };
  }

  get assignment(): TaskAssignment {
    return this.#wanted.assignment;
  }

  get task(): Task {
    return this.#wanted.assignment.task;
  }

  get status(): TaskStatus {
    return this.#status.now;
  }

  get isLast(): boolean {
    return this.#wanted.assignment.isLast === true;
  }

  get #readiness(): Readiness | undefined {
    if (this.#stopping.isClosed) return "closed";
    if (this.status.state === "running") return "running";
    return this.#ranBefore || this.watches.hasListened ? "listening" : undefined;
  }

  get containerID(): string | undefined {
    return this.#container.id;
  }

  get assigned(): boolean {
    return this.#wanted.phase !== "unassigned";
  }

  get mustStop(): boolean {
    return this.#wanted.phase !== "to run";
  }

  /** Something may have changed: inspects the container again. */
  markDirty(): void {
    this.#container.markStale();
    this.#loop.markDirty();
  }

  /**
   * Checks whether the task has what it waits for, such as a route. Does not inspect the container: with a hundred
   * starting tasks, each change of the mesh would cause a hundred requests to the Engine.
   */
  reconsider(): void {
    this.#loop.markDirty();
  }

  assign(assignment: TaskAssignment): void {
    this.#feed({ kind: "assigned", assignment });
  }

  /** No manager assigns the task any more: its container is stopped and removed. */
  unassign(): void {
    this.#feed({ kind: "unassigned" });
  }

  /** The container got a signal. Its source is unknown, and not every signal ends a program. */
  noteSignal(signal: string | undefined): void {
    if (signal !== undefined && isStopSignal(signal, this.#container.seen?.stopSignal)) {
      this.#end.feed({ kind: "stop signal", mustStop: this.mustStop });
      this.noteEngine();
    }
    this.#signalledAt = this.#components.clock.monotonic();
    this.#components.onChange();
  }

  /** Reports that the task is about to end with its host. */
  interrupt(): void {
    this.#end.feed({ kind: "host stops" });
    this.#status.setInterrupted(true);
  }

  /** Reports at once that the task ends with its Engine, so that its clients wait. An inspection may need the next Engine. */
  noteEngine(): void {
    void this.#end.findSender();
    if (this.#end.isWithEngineOrHost) this.#status.setInterrupted(true);
    else if (
      this.#failure !== undefined ||
      (this.status.state === "running" && this.status.interrupted)
    )
      this.markDirty();
  }

  /** Ends the task because its host shuts down, while the daemon can still report it. The Engine would end it a moment later. */
  async end(): Promise<void> {
    const pid = this.#container.seen?.pid;
    if (this.task.jobIteration !== undefined && pid !== undefined)
      await this.#stopping.useGrace(pid);
    if (this.#container.id === undefined || this.status.state !== "running") return;
    this.#end.feed({ kind: "agent stops" });
    await this.#components.engine.stop(this.#container.id, {
      stopGraceMs: this.#stopping.stopGraceMs,
    });
    this.markDirty();
    await this.#loop.idle();
  }

  /** The container in the Engine's list. It is inspected only if it has changed. */
  observe(container: ContainerState | undefined): void {
    if (container?.phase === "running") this.watches.noteAlive();
    if (this.#container.noteListed(container)) this.markDirty();
  }

  /** The ID of the task's container once it has started. Undefined if the task ends without one. */
  async container(signal: AbortSignal): Promise<string | undefined> {
    const hasStarted = () => (this.#container.seen?.phase ?? "created") !== "created";
    while (!hasStarted() && !signal.aborted && !this.#willNeverStart()) {
      await Promise.race([this.#changed.promise, abortOf(signal)]);
    }
    return this.#container.id;
  }

  /** Resolves when the machine waits for an event. */
  idle(): Promise<void> {
    return this.#loop.idle();
  }

  /** Stops the machine and leaves the container as it is. */
  async stop(): Promise<void> {
    this.#lifetime.abort();
    this.#failure?.retry.cancel();
    this.#container.abortPreparation();
    this.#notify();
    await this.#loop.stop();
  }

  #feed(event: AssignmentEvent): void {
    const { state, effects } = assignmentStep(this.#wanted, event);
    this.#wanted = state;
    for (const effect of effects) this.#apply(effect);
  }

  #apply(effect: AssignmentEffect): void {
    switch (effect) {
      case "abort preparation":
        return this.#container.abortPreparation();
      case "check new ports":
        return this.watches.checkNewPorts();
      case "publish":
        return this.#components.onChange();
      case "inspect":
        return this.markDirty();
      case "reconsider":
        return this.reconsider();
      default:
        return unreachable(effect);
    }
  }

  async #pass(): Promise<void> {
    this.#failure?.retry.cancel();
    try {
      await this.#advance();
      this.#backoff.reset();
      this.#failure = undefined;
      if (this.status.state === "starting" && !this.#isReachable())
        this.watches.wait.begin("route");
      else this.watches.wait.end();
    } catch (error) {
      if (error instanceof AssertionFault) throw error;
      if (this.#lifetime.signal.aborted) return;
      this.#container.markStale();
      const delayMs = this.#backoff.next();
      const text = messageOf(error);
      // A repeated error is only a debug message: an Engine may be away for hours, and each task keeps trying.
      const level = text === this.#failure?.text ? "debug" : "warn";
      this.#components.log[level]("a step of a task failed and is repeated", {
        task: this.task.id,
        error,
        delayMs,
      });
      const retry = this.#components.clock.timer("task-retry", delayMs, () => this.markDirty());
      this.#failure = { text, retry };
      this.watches.wait.fail(this.#components.mask.text(text));
    }
  }

  async #advance(): Promise<void> {
    let container = this.#container.isStale ? await this.#inspect() : this.#container.seen;
    while (!this.#lifetime.signal.aborted) {
      const { serving } = this.watches.check(container);
      const { hiding, drained } = this.#stopping.check(container);
      const step = nextStep({ ...this.#view(container), serving, hiding, drained });
      if (step.kind === "wait") return;
      if (step.kind === "done") {
        this.#releaseResources();
        this.#components.onDone();
        this.#notify();
        return;
      }
      if (step.kind === "report") {
        // The task gets connections from then on.
        if (step.state === "running") await this.#container.kernelPrepared;
        this.#report(step, container);
      } else {
        await this.#act(step);
        container = await this.#inspect();
      }
      this.#notify();
    }
  }

  #view(container: ContainerState | undefined): Omit<TaskView, "serving" | "hiding" | "drained"> {
    return {
      state: this.status.state,
      desired: this.task.desiredState,
      assigned: this.assigned,
      container,
      stopCause: this.#end.causeOf(container),
      isJob: this.task.jobIteration !== undefined,
      isRestarted: this.#container.isRestarted,
      // A stopping Engine removes the link before it shows the container as exited.
      cutOff: this.#hasLostLink() && !this.#end.isWithEngineOrHost,
      reachable: this.#isReachable(),
      unhealthy: this.status.unhealthy === true,
    };
  }

  /**
   * Does one step with the container. A permanent failure becomes the task's error. A temporary one is thrown, and the
   * step is repeated.
   */
  async #act(step: Exclude<TaskStep, { kind: "wait" | "done" | "report" }>): Promise<void> {
    const isBeginning = step.kind === "prepare" || step.kind === "start";
    if (isBeginning && (await this.#components.engineStop.isStopping()))
      throw new UnavailableError("the Docker Engine is being stopped");
    switch (step.kind) {
      case "prepare":
        return this.#orReport("rejected", () => this.#container.prepare());
      case "start":
        return this.#orReport("failed", () => this.#container.start());
      case "stop":
        this.#end.feed({ kind: "agent stops", cause: step.cause });
        return this.#container.stop(
          this.#stopping.stopGraceMs,
          this.#end.causeOf(this.#container.seen),
        );
      case "remove":
        return this.#container.remove();
      default:
        return unreachable(step);
    }
  }

  async #orReport(state: TaskState, action: () => Promise<void>): Promise<void> {
    try {
      await action();
    } catch (error) {
      if (error instanceof AssertionFault || isTemporary(error)) throw error;
      // Aborted because the task must stop. The next step stops it.
      if (this.#container.isPreparationAborted) return;
      this.#components.log.debug("a task cannot start", { task: this.task.id, error });
      // A container that could not start has an exit code, such as 127 for a missing program.
      const container = await this.#inspect().catch(() => undefined);
      this.#report({ kind: "report", state, err: messageOf(error) }, container);
    }
  }

  async #inspect(): Promise<ContainerState | undefined> {
    const container = await this.#container.inspect();
    if (container?.phase === "exited") await this.#end.findSender();
    if (container?.phase === "running" && !this.#end.isWithEngineOrHost)
      this.#status.setInterrupted(false);
    return container;
  }

  #willNeverStart(): boolean {
    return this.#lifetime.signal.aborted || !this.assigned || isTerminal(this.status.state);
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers<void>();
  }

  #hasLostLink(): boolean {
    const { mesh, lostLinks } = this.#components.facts.now;
    return lostLinks.size > 0 && linksOf(this.task, mesh).some((link) => lostLinks.has(link));
  }

  #isReachable(): boolean {
    const address = taskAddress(this.task);
    return address === undefined || this.#components.facts.now.reachable.has(address);
  }

  /** Whether a user's stop has ended the task until `docker start`, which runs the program with the task's files. */
  #awaitsStart(state: TaskState, container: ContainerState | undefined): boolean {
    const isByUser = state === "complete" && this.#end.causeOf(container) === "command";
    return isByUser && this.task.spec.restartPolicy?.condition === "on-failure";
  }

  #releaseResources(): void {
    const { ports, files } = this.#components;
    ports.release(this.task.id);
    void files.release(this.task.id);
  }

  #report(
    step: Extract<TaskStep, { kind: "report" }>,
    container: ContainerState | undefined,
  ): void {
    const { state, err } = step;
    const containerID = container?.containerID ?? this.#container.id;
    const seen = containerID === undefined ? undefined : { ...container, containerID };
    if (err !== undefined)
      this.#components.log.warn("task ended", { ...logFieldsOf(this.task), state, err });
    const wasSignalled =
      this.#signalledAt !== undefined || this.#end.causeOf(container) === "failed check";
    // This reads the task's secrets to mask its log, so it precedes their release.
    const found = this.watches.noteState(state, container, wasSignalled);
    if (this.#awaitsStart(state, container)) this.#components.ports.release(this.task.id);
    else if (isTerminal(state)) this.#releaseResources();
    this.#status.set(withFindings(statusAfter(this.status, step, seen), found));
    this.watches.wait.end();
  }
}

function abortOf(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
