/**
 * The state machine of one assigned task, from the assignment to the removal of its container. It inspects the container, asks
 * `nextStep`, does that step, and starts again. Events only mark it dirty.
 */

import { AssertionFault, failHard, unreachable } from "../../../base/assert.ts";
import { type Clock, type Timer, within } from "../../../base/clock.ts";
import { defined, present } from "../../../base/data/defined.ts";
import { isTemporary, messageOf, SystemError, UnavailableError } from "../../../base/errors.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Meters } from "../../../base/metrics/meters.ts";
import {
  isTerminal,
  type Task,
  type TaskState,
  type TaskStatus,
} from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { logFieldsOf } from "../../../shared/cluster/tasks/task-names.ts";
import type { TaskAssignment } from "../../../shared/protocol/assignment.ts";
import type { ContainerState, Engine } from "../../engine/engine.ts";
import type { KeeperClient } from "../../keeper/protocol.ts";
import { Backoff } from "../backoff.ts";
import { type CopyRecorder } from "../copy-recorder.ts";
import type { LocalTask, Readiness } from "../facts.ts";
import type { NodePorts } from "../mesh/node-ports.ts";
import type { SecretMask } from "../secret-mask.ts";
import {
  type AssignmentEffect,
  type AssignmentEvent,
  type AssignmentState,
  assignmentStateOf,
  assignmentStep,
} from "./assignment-step.ts";
import { taskAddress } from "./container-config.ts";
import {
  ContainerPreparation,
  type ContainerPreparationComponents,
} from "./container-preparation.ts";
import { disconnectedNetworks } from "./findings/disconnected-networks.ts";
import { ListenerWatch } from "./findings/listener-watch.ts";
import { MemoryKills } from "./findings/memory-kills.ts";
import { OutputWatch } from "./findings/output-watch.ts";
import { ProblemWatch } from "./findings/problem-watch.ts";
import type { TaskProbes } from "./findings/task-probes.ts";
import { WaitWatch } from "./findings/wait-watch.ts";
import { IPv6Discovery } from "./ipv6-discovery.ts";
import { linksOf } from "./link-watch.ts";
import { ListeningWait } from "./listening-wait.ts";
import { isStopSignal, type TaskProcessReader } from "./processes.ts";
import { nextStep, START_FAILED, type TaskStep, type TaskView } from "./step.ts";
import { TaskEnd, type TaskEndComponents } from "./task-end.ts";
import {
  type FindingsChange,
  newerStatus,
  statusAfter,
  withFindings,
  withLocalImage,
} from "./task-status.ts";
import { TaskStop } from "./task-stop.ts";
import type { TrafficWatch } from "./traffic-watch.ts";
import { outdatedVolumeOf, requireVolumes, unmountedAmong } from "./volume-checks.ts";

/**
 * Errors of a start after which the container must be created again. Either its network was pruned, which a container
 * that never ran does not prevent. Or the Engine or the daemon ended while it created the container, so the container
 * has no address.
 */
const NETWORK_LOST = /\bnetwork \S+ not found|no address was asked for|was left incomplete/;
/** The first pause before a restarted container gets its stop signal again. Each further one is twice as long. */
const SIGNAL_AGAIN_MS = 1_000;

export interface TaskMachineComponents extends ContainerPreparationComponents, TaskEndComponents {
  readonly ports: NodePorts;
  readonly copies: Pick<CopyRecorder, "record">;
  readonly keeper: Pick<KeeperClient, "expectStop">;
  readonly traffic: TrafficWatch;
  readonly mask: Pick<SecretMask, "status" | "text">;
  readonly probes: TaskProbes;
  readonly processes: TaskProcessReader;
  readonly clock: Clock;
  readonly meters: Meters;
  /** Resolves when the kernel has rules for the present facts, or after a bounded time. */
  readonly untilApplied: () => Promise<void>;
  /** `local` has changed. */
  readonly onChange: () => void;
  /** No manager assigns the task any more, and nothing of it is left. */
  readonly onDone: () => void;
}

type Waits = Pick<TaskView, "serving" | "hiding" | "drained">;

export class TaskMachine {
  readonly #components: TaskMachineComponents;
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #loop: Reconciler;
  readonly #backoff = new Backoff();
  /** The error of the last step, and the timer that repeats the step. Undefined after a success. */
  #failure: { readonly text: string; readonly retry: Timer } | undefined;
  #wanted: AssignmentState;
  #status: TaskStatus;
  #containerID: string | undefined;
  /** An earlier daemon has started the container, so it may have connections. */
  readonly #ranBefore: boolean;
  /** The container at the last inspection. */
  #seen: ContainerState | undefined;
  /** The container's first process at the task's start. All waits and watches read this one. */
  #pid: number | undefined;
  #preparingKernel: Promise<void> | undefined;
  /** The container may have changed since the last inspection. */
  #mustInspect = true;
  /** Resolved and replaced with each step. */
  #changed = Promise.withResolvers<void>();
  readonly #end: TaskEnd;
  /** When the container got its last signal of any kind. */
  #signalledAt: number | undefined;
  readonly #preparation: ContainerPreparation;
  readonly #listening: ListeningWait;
  readonly #ipv6: IPv6Discovery;
  readonly #listeners: ListenerWatch;
  readonly #output: OutputWatch;
  readonly #memoryKills: MemoryKills;
  readonly problems: ProblemWatch;
  readonly #wait: WaitWatch;
  readonly #stopping: TaskStop;
  /** Aborted when the machine stops. */
  readonly #lifetime = new AbortController();
  /** Aborted when a preparation has become useless, such as a pull for a task that must stop. */
  #preparing = new AbortController();

  constructor(
    components: TaskMachineComponents,
    assignment: TaskAssignment,
    container: ContainerState | undefined,
  ) {
    const { id, status } = assignment.task;
    const { engine, clock, log, facts, meters } = components;
    const { statuses, drainingSince } = facts.now.last;
    this.#components = components;
    this.#engine = engine;
    this.#clock = clock;
    this.#log = log;
    this.#wanted = assignmentStateOf(assignment);
    this.#end = new TaskEnd(components, id);
    this.#status = newerStatus(status, statuses[id]);
    this.#pid = this.#status.containerStatus?.pid;
    this.#containerID = container?.containerID;
    // The list lacks a renamed container if only managers have recorded its ID.
    if (this.#status.state === "running")
      this.#containerID ??= this.#status.containerStatus?.containerID;
    this.#ranBefore = container?.phase === "running";
    // A boot removes the placeholders too.
    if (isTerminal(this.#status.state) && container !== undefined)
      void components.files.leavePlaceholders(this.task);
    // After a boot, the session's first report has to include the task's end.
    if (
      this.#status.state === "running" &&
      container?.phase === "exited" &&
      container.exitCode !== undefined
    ) {
      this.#seen = container;
      this.#mustInspect = false;
    }
    this.#loop = new Reconciler({ pass: () => this.#pass(), onError: failHard });
    this.#preparation = new ContainerPreparation(components, {
      onPullFailed: (reason) => this.#setStatus(withLocalImage(this.#status, reason)),
      onStep: (step) => this.#wait.begin(step),
      onCopy: (imageCopy) => this.#setFindings({ imageCopy }),
    });
    const waits = {
      ...components,
      machine: this,
      signal: this.#lifetime.signal,
      setStatus: (next: TaskStatus) => this.#setStatus(next),
      setFindings: (change: FindingsChange) => this.#setFindings(change),
      onOver: () => this.markDirty(),
    };
    this.#listening = new ListeningWait(waits);
    this.#ipv6 = new IPv6Discovery(waits);
    this.#listeners = new ListenerWatch({ ...waits, onFound: () => this.reconsider() });
    this.#output = new OutputWatch(waits);
    this.#memoryKills = new MemoryKills(waits);
    this.problems = new ProblemWatch({ ...waits, output: this.#output });
    this.#wait = new WaitWatch(waits);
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
      status: this.#status,
      isAssigned: this.assigned,
      readiness: this.#readiness,
      ...defined({ drainingSince: this.#stopping.drainingSince, signalledAt: this.#signalledAt }),
    };
  }

  get task(): Task {
    return this.#wanted.assignment.task;
  }

  get status(): TaskStatus {
    return this.#status;
  }

  get isLast(): boolean {
    return this.#wanted.assignment.isLast === true;
  }

  get #readiness(): Readiness | undefined {
    if (this.#stopping.isClosed) return "closed";
    if (this.#status.state === "running") return "running";
    return this.#ranBefore || this.#listening.isDone ? "listening" : undefined;
  }

  get containerID(): string | undefined {
    return this.#containerID;
  }

  get assigned(): boolean {
    return this.#wanted.phase !== "unassigned";
  }

  /** Something may have changed: inspects the container again. */
  markDirty(): void {
    this.#mustInspect = true;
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
    if (signal !== undefined && isStopSignal(signal, this.#seen?.stopSignal)) {
      this.#end.feed({ kind: "stop signal", mustStop: this.#isToStop() });
      this.noteEngine();
    }
    this.#signalledAt = this.#clock.monotonic();
    this.#components.onChange();
  }

  /** The kernel has killed a process of the task for lack of memory. */
  noteOutOfMemory(): void {
    if (this.#status.findings?.outOfMemory !== true) this.#setFindings({ outOfMemory: true });
  }

  /** Reports that the task is about to end with its host. */
  interrupt(): void {
    this.#end.feed({ kind: "host stops" });
    this.#setInterrupted(true);
  }

  /** Reports at once that the task ends with its Engine, so that its clients wait. An inspection may need the next Engine. */
  noteEngine(): void {
    void this.#end.findSender();
    if (this.#end.isWithEngineOrHost) this.#setInterrupted(true);
    else if (
      this.#failure !== undefined ||
      (this.#status.state === "running" && this.#status.interrupted)
    )
      this.markDirty();
  }

  #setInterrupted(interrupted: boolean): void {
    const { interrupted: before = false, ...status } = this.#status;
    if (status.state === "running" && interrupted !== before)
      this.#setStatus({ ...status, ...present({ interrupted }) });
  }

  /** Ends the task because its host shuts down, while the daemon can still report it. The Engine would end it a moment later. */
  async end(): Promise<void> {
    const pid = this.#seen?.pid;
    if (this.task.jobIteration !== undefined && pid !== undefined)
      await this.#stopping.useGrace(pid);
    if (this.#containerID === undefined || this.#status.state !== "running") return;
    this.#end.feed({ kind: "agent stops" });
    await this.#engine.stop(this.#containerID, { stopGraceMs: this.#stopping.stopGraceMs });
    this.markDirty();
    await this.#loop.idle();
  }

  /** The container in the Engine's list. It is inspected only if it has changed. */
  observe(container: ContainerState | undefined): void {
    this.#containerID ??= container?.containerID;
    if (container?.phase === "running") this.#memoryKills.noteAlive();
    const fields = ["phase", "health", "exitCode", "isPaused"] as const;
    if (fields.some((field) => container?.[field] !== this.#seen?.[field])) this.markDirty();
  }

  /** The ID of the task's container once it has started. Undefined if the task ends without one. */
  async container(signal: AbortSignal): Promise<string | undefined> {
    const hasStarted = () => this.#seen !== undefined && this.#seen.phase !== "created";
    while (!hasStarted() && !signal.aborted && !this.#willNeverStart()) {
      await Promise.race([this.#changed.promise, abortOf(signal)]);
    }
    return this.#containerID;
  }

  /** Resolves when the machine waits for an event. */
  idle(): Promise<void> {
    return this.#loop.idle();
  }

  /** Stops the machine and leaves the container as it is. */
  async stop(): Promise<void> {
    this.#lifetime.abort();
    this.#failure?.retry.cancel();
    this.#preparing.abort();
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
        return this.#preparing.abort();
      case "check new ports":
        this.#ipv6.repeat();
        return this.#listeners.repeat();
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
      if (this.#status.state === "starting" && !this.#isReachable()) this.#wait.begin("route");
      else this.#wait.end();
    } catch (error) {
      if (error instanceof AssertionFault) throw error;
      if (this.#lifetime.signal.aborted) return;
      this.#mustInspect = true;
      const delayMs = this.#backoff.next();
      const text = messageOf(error);
      // A repeated error is only a debug message: an Engine may be away for hours, and each task keeps trying.
      const level = text === this.#failure?.text ? "debug" : "warn";
      this.#log[level]("a step of a task failed and is repeated", {
        task: this.task.id,
        error,
        delayMs,
      });
      const retry = this.#clock.timer("task-retry", delayMs, () => this.markDirty());
      this.#failure = { text, retry };
      this.#wait.fail(this.#components.mask.text(text));
    }
  }

  async #advance(): Promise<void> {
    let container = this.#mustInspect ? await this.#inspect() : this.#seen;
    while (!this.#lifetime.signal.aborted) {
      const waits = this.#beginWaits(container);
      const step = nextStep({ ...this.#view(container), ...waits });
      if (step.kind === "wait") return;
      if (step.kind === "done") {
        this.#releaseResources();
        this.#components.onDone();
        this.#notify();
        return;
      }
      if (step.kind === "report") {
        // The task gets connections from then on.
        if (step.state === "running") await this.#preparingKernel;
        this.#report(step, container);
      } else {
        await this.#act(step);
        container = await this.#inspect();
      }
      this.#notify();
    }
  }

  /** Begins the waits and watches that are due, and returns what they allow. */
  #beginWaits(container: ContainerState | undefined): Waits {
    const serving = this.#listeners.check(container, this.#listening.check(container));
    const { hiding, drained } = this.#stopping.check(container);
    this.#ipv6.check(container);
    this.#output.check(container);
    this.problems.check(container);
    this.noteEndpoints();
    if (container?.oomKilled === true) this.noteOutOfMemory();
    return { serving, hiding, drained };
  }

  #view(container: ContainerState | undefined): Omit<TaskView, keyof Waits> {
    return {
      state: this.#status.state,
      desired: this.task.desiredState,
      assigned: this.assigned,
      container,
      stopCause: this.#end.causeOf(container),
      isJob: this.task.jobIteration !== undefined,
      isRestarted: container?.pid !== undefined && container.pid !== this.#pid,
      // A stopping Engine removes the link before it shows the container as exited.
      cutOff: this.#hasLostLink() && !this.#end.isWithEngineOrHost,
      reachable: this.#isReachable(),
      unhealthy: this.#status.unhealthy === true,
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
        return this.#orReport("rejected", () => this.#prepare());
      case "start":
        return this.#orReport("failed", () => this.#start());
      case "stop":
        this.#end.feed({ kind: "agent stops", cause: step.cause });
        return this.#stop();
      case "remove":
        return this.#remove();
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
      if (this.#preparing.signal.aborted) return;
      // A container that could not start has an exit code, such as 127 for a missing program.
      const container = await this.#inspect().catch(() => undefined);
      this.#report({ kind: "report", state, err: messageOf(error) }, container);
    }
  }

  async #prepare(): Promise<void> {
    this.#preparing = new AbortController();
    const { signal } = this.#preparing;
    await this.#requireVolumes();
    const config = await this.#preparation.prepare(this.#wanted.assignment, signal);
    signal.throwIfAborted();
    this.#wait.begin("container");
    const outdatedVolume = await outdatedVolumeOf(this.#engine, config.mounts);
    if (outdatedVolume !== this.#status.findings?.outdatedVolume)
      this.#setFindings({ outdatedVolume });
    // The volume may have vanished during the pull.
    await requireVolumes(this.#engine, this.task);
    // A container whose network was pruned is removed only now: a starting task without a container counts as failed.
    await this.#remove();
    this.#containerID = await this.#engine.create(config);
  }

  async #requireVolumes(): Promise<void> {
    if (this.task.requiredVolumes === undefined) return;
    this.#wait.begin("container");
    await requireVolumes(this.#engine, this.task);
  }

  async #start(): Promise<void> {
    const containerID = this.#containerID;
    if (containerID === undefined) return;
    const { ports } = this.#components;
    await this.#requireVolumes();
    this.#wait.begin("files");
    // The files are gone if the host was switched off after the container was created.
    await this.#preparation.provideFiles(this.task);
    this.#wait.begin("ports");
    const claimed = await ports.claim(this.task, this.#status.portStatus?.ports ?? []);
    if (claimed.length > 0) {
      // Stored before the start, so that a daemon that crashes in between finds the same ports again.
      this.#status = { ...this.#status, portStatus: { ports: claimed } };
      this.#components.onChange();
    }
    if (!this.#isToStop()) await this.#components.copies.record(this.task);
    if (this.#isToStop()) return;
    this.#memoryKills.noteAlive();
    this.#listeners.noteStart();
    this.#wait.begin("start");
    try {
      await this.#engine.start(containerID);
    } catch (error) {
      if (isTemporary(error)) throw error;
      // The task got its order to stop meanwhile, so the failure does not matter.
      if (this.#isToStop()) return;
      if (NETWORK_LOST.test(messageOf(error))) {
        await this.#prepare();
        throw new UnavailableError("its container had lost its network before it started", {
          cause: error,
        });
      }
      throw new SystemError(`${START_FAILED}${messageOf(error)}`, { cause: error });
    }
  }

  async #stop(): Promise<void> {
    const containerID = this.#containerID;
    if (containerID === undefined) return;
    await this.#announceStop();
    const isRestart = this.#end.causeOf(this.#seen) === "restart";
    const { stopGraceMs } = this.#stopping;
    const stopped = this.#engine.stop(containerID, { stopGraceMs });
    // A program that has just started may not handle its signal yet. It would run until it is killed.
    for (let ms = SIGNAL_AGAIN_MS; isRestart && ms < stopGraceMs; ms *= 2) {
      if (await within(this.#clock, ms, stopped)) break;
      void this.#engine.stop(containerID, { stopGraceMs }).catch(() => {});
    }
    await stopped;
    if ((await this.#inspect())?.phase === "running") {
      throw new UnavailableError(`container ${containerID} was stopped and still runs`);
    }
  }

  /** The task has left the mesh, so it may keep its links for its last bytes. It also stops if the keeper refuses that. */
  async #announceStop(): Promise<void> {
    const sandboxKey = this.#seen?.sandboxKey;
    if (sandboxKey === undefined || !this.#isToStop()) return;
    await this.#components.keeper.expectStop(sandboxKey).catch((error: unknown) => {
      this.#log.debug("cannot announce a task's stop to the keeper", {
        ...logFieldsOf(this.task),
        error,
      });
    });
  }

  async #remove(): Promise<void> {
    if (this.#containerID !== undefined) await this.#engine.remove(this.#containerID);
    this.#containerID = undefined;
  }

  async #inspect(): Promise<ContainerState | undefined> {
    const id = this.#containerID;
    this.#mustInspect = false;
    this.#seen = id === undefined ? undefined : await this.#engine.inspect(id);
    if (this.#seen?.phase === "exited") await this.#end.findSender();
    if (this.#seen?.phase === "running" && !this.#end.isWithEngineOrHost)
      this.#setInterrupted(false);
    const imageVolume = unmountedAmong(
      this.#seen?.imageVolumes ?? [],
      this.task.spec.containerSpec.mounts,
    );
    if (imageVolume !== undefined && imageVolume !== this.#status.findings?.imageVolume)
      this.#setFindings({ imageVolume });
    const paused = this.#seen?.isPaused;
    if (paused !== this.#status.findings?.paused) this.#setFindings({ paused });
    this.#pid ??= this.#seen?.pid;
    this.#prepareKernel(this.#seen?.pid);
    return this.#seen;
  }

  /** Prepares the kernel for the task's connections, once. The program begins to listen meanwhile. */
  #prepareKernel(pid: number | undefined): void {
    if (pid === undefined || this.task.networksAttachments.length === 0) return;
    this.#preparingKernel ??= this.#components.traffic.observe(
      pid,
      this.task,
      this.#seen?.gateways,
    );
  }

  #isToStop(): boolean {
    return this.#wanted.phase !== "to run";
  }

  #willNeverStart(): boolean {
    return this.#lifetime.signal.aborted || !this.assigned || isTerminal(this.#status.state);
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers<void>();
  }

  #hasLostLink(): boolean {
    const { mesh, lostLinks } = this.#components.facts.now;
    return lostLinks.size > 0 && linksOf(this.task, mesh).some((link) => lostLinks.has(link));
  }

  /** Reports the networks that the container has left or joined again. */
  noteEndpoints(): void {
    const disconnected = disconnectedNetworks(this, this.#components);
    if (!sameValue(disconnected, this.#status.findings?.disconnected))
      this.#setFindings({ disconnected });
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

  /** Managers and the agent's files get each error from here. */
  #setStatus(status: TaskStatus): void {
    const timestamp = new Date(this.#clock.now()).toISOString();
    this.#status = { ...this.#components.mask.status(status), timestamp };
    this.#components.onChange();
  }

  /** Keeps the status's time, which users see as the age of the task's state. */
  #setFindings(change: FindingsChange): void {
    this.#status = withFindings(this.#status, change);
    this.#components.onChange();
  }

  #report(
    step: Extract<TaskStep, { kind: "report" }>,
    container: ContainerState | undefined,
  ): void {
    const { state, err } = step;
    const containerID = container?.containerID ?? this.#containerID;
    const seen = containerID === undefined ? undefined : { ...container, containerID };
    if (err !== undefined) this.#log.warn("task ended", { ...logFieldsOf(this.task), state, err });
    if (state === "failed") this.#output.noteFailure(container);
    if (this.#awaitsStart(state, container)) this.#components.ports.release(this.task.id);
    else if (isTerminal(state)) this.#releaseResources();
    if (isTerminal(state) && container !== undefined)
      void this.#components.files.leavePlaceholders(this.task);
    const wasSignalled =
      this.#signalledAt !== undefined || this.#end.causeOf(container) === "failed check";
    const isKilled = state === "failed" && this.#memoryKills.explains(container, wasSignalled);
    const found = {
      ...(state === "running" && this.#listeners.findings),
      ...(state === "failed" && this.problems.findings),
      ...(isKilled && ({ outOfMemory: true } as const)),
    };
    this.#setStatus(withFindings(statusAfter(this.#status, step, seen), found));
    this.#wait.end();
  }
}

function abortOf(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
