/**
 * The node's tasks: one state machine for each assigned task. Containers whose task is no longer assigned are removed. The
 * worker follows the Engine's events, and lists all containers whenever it may have missed some.
 */

import { type Clock, delay, within } from "../../../base/clock.ts";
import { messageOf, UnavailableError } from "../../../base/errors.ts";
import type { Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Task, TaskState } from "../../../shared/cluster/objects.ts";
import { logFieldsOf } from "../../../shared/cluster/tasks/task-names.ts";
import type { TaskAssignment } from "../../../shared/protocol/assignment.ts";
import { type ContainerState, ENGINE_AWAY_MS, type EngineEvent } from "../../engine/engine.ts";
import { Backoff } from "../backoff.ts";
import type { FactsOf } from "../facts.ts";
import { EngineStop } from "./engine-stop.ts";
import { Interruptions, type InterruptionsComponents } from "./interruptions.ts";
import { recordedContainers } from "./recorded-containers.ts";
import { TaskMachine, type TaskMachineComponents } from "./task-machine.ts";
import { newerStatus, usesPorts } from "./task-status.ts";

/** After this, the containers are compared with the last list, in case an event was lost. */
const RESYNC_MS = 30_000;
/** After so many comparisons without a difference, all containers are listed again. */
const COMPARISONS_MAX = 10;
/**
 * An Engine that has not listed its containers within this hangs and counts as away. Containers that cannot be inspected take
 * five seconds of it.
 */
const LIST_MS_MAX = 15_000;
const WAITING_STATES: ReadonlySet<TaskState> = new Set(["preparing", "starting"]);

export interface WorkerComponents
  extends Omit<TaskMachineComponents, "engineStop" | "interruptions" | "onChange" | "onDone"> {
  readonly keeper: TaskMachineComponents["keeper"] & InterruptionsComponents["keeper"];
  readonly facts: FactsOf<"Worker">;
}

export class Worker implements Startable {
  readonly #components: WorkerComponents;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #interruptions: Interruptions;
  readonly #engineStop: EngineStop;
  readonly #machines = new Map<string, TaskMachine>();
  readonly #stopping = new AbortController();
  #watching: Promise<void> | undefined;
  /** The request for the list that is in progress. An Engine that hangs gets no second one. */
  #listing: Promise<readonly ContainerState[]> | undefined;
  /** The Engine's last list, by task. Machines are made only after the first list, since a task may have its container already. */
  #containers: ReadonlyMap<string, ContainerState> | undefined;
  /** Containers without a task that are being removed, by container ID. */
  readonly #orphans = new Map<string, Promise<void>>();
  #assignments: readonly TaskAssignment[] = [];
  /** The assignments come from a manager, not from the last daemon's files. */
  #isCurrent = false;
  /** The host shuts down. A successor that is bound to this node starts after the boot. */
  #isHostStopping = false;
  /** The changed tasks, while assignments are compared. They are published together, since each watcher reads all tasks. */
  #unpublished: Set<string> | undefined;
  /** Resolved and replaced when a task comes or goes, an orphan is gone, or the containers are listed. */
  #changed = Promise.withResolvers<void>();

  constructor(components: WorkerComponents) {
    this.#components = components;
    this.#clock = components.clock;
    this.#log = components.log;
    this.#interruptions = new Interruptions(components);
    this.#engineStop = new EngineStop(components, this.#stopping.signal);
    const { facts } = components;
    facts.watch(["isEngineStopping", "silent", "engineContact"], () => {
      for (const machine of this.#machines.values()) machine.noteEngine();
    });
    facts.watch(["assigned"], () => this.#onAssigned());
    facts.watch(["mesh", "reachable", "description"], () => this.#reconsiderWaiting());
    facts.watch(["lostLinks"], () => {
      for (const machine of this.#machines.values()) machine.markDirty();
    });
    facts.watch(["endpoints"], () => {
      for (const machine of this.#machines.values()) machine.watches.checkNetworks();
    });
  }

  start(): void {
    this.#watching ??= this.#watch();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#watching;
    await Promise.all([...this.#machines.values()].map((machine) => machine.stop()));
    await Promise.allSettled(this.#orphans.values());
  }

  /** Ends all tasks, since the host shuts down. A task that its Engine cannot end is left to the host. */
  async endAll(): Promise<void> {
    this.#isHostStopping = true;
    const end = (machine: TaskMachine) =>
      machine
        .end()
        .catch((error: unknown) =>
          this.#log.warn("a task is not ended", { ...logFieldsOf(machine.task), error }),
        );
    await Promise.all([...this.#machines.values()].map(end));
  }

  /** The task's machine on this node, if there is one. */
  machineOf(taskID: string): TaskMachine | undefined {
    return this.#machines.get(taskID);
  }

  /** This node has refused a request of the process, because it is no manager. */
  noteRefusal(pid: number): void {
    for (const { task, containerID, watches } of this.#machines.values()) {
      if (containerID === undefined || task.spec.containerSpec.mounts === undefined) continue;
      if (this.#components.processes.runsIn(pid, containerID)) watches.problems.noteRefusal();
    }
  }

  /** Waits for a task whose assignment is still on its way. Undefined if the signal comes first. */
  async untilMachine(taskID: string, signal: AbortSignal): Promise<TaskMachine | undefined> {
    const wake = () => this.#notify();
    signal.addEventListener("abort", wake, { once: true });
    while (!this.#machines.has(taskID) && !signal.aborted) await this.#changed.promise;
    signal.removeEventListener("abort", wake);
    return this.#machines.get(taskID);
  }

  /** Resolves when the Engine has no container of Weft's any more. */
  async emptied(): Promise<void> {
    while (!this.#isEmpty()) await this.#changed.promise;
  }

  /** Resolves when every machine waits and no orphan is left. */
  async idle(): Promise<void> {
    for (const machine of this.#machines.values()) await machine.idle();
    await Promise.allSettled(this.#orphans.values());
  }

  // ---- the Engine -----------------------------------------------------------------------------

  async #watch(): Promise<void> {
    const { signal } = this.#stopping;
    const backoff = new Backoff();
    let awaySince: number | undefined;
    while (!signal.aborted) {
      try {
        const containers = await this.#list();
        await this.#interruptions.update(containers);
        // An Engine that was killed ends its containers when it starts again. Their stop signals are among the missed events.
        if (awaySince !== undefined) {
          for (const event of await this.#components.engine.missedEvents()) this.#onEvent(event);
        }
        if (signal.aborted) return;
        this.#setContainers(containers);
        this.#noteAnswer();
        awaySince = undefined;
        backoff.reset();
        await this.#followEvents();
      } catch (error) {
        if (signal.aborted) return;
        const now = this.#clock.monotonic();
        this.#noteFailure(error, awaySince === undefined ? undefined : now - awaySince);
        awaySince ??= now;
        await delay(this.#clock, "engine-retry", backoff.next(), signal).catch(() => {});
      }
    }
  }

  async #list(): Promise<readonly ContainerState[]> {
    const { engine, facts } = this.#components;
    this.#listing ??= engine.list(recordedContainers(facts.now)).finally(() => {
      this.#listing = undefined;
    });
    const listing = this.#listing;
    if (await within(this.#clock, LIST_MS_MAX, listing)) return await listing;
    throw new UnavailableError("it accepts requests and does not answer");
  }

  #noteAnswer(): void {
    const { facts } = this.#components;
    if (facts.now.isEngineStopping) this.#engineStop.check();
    if (facts.now.engineContact.state !== "answers")
      facts.set("engineContact", { state: "answers" });
  }

  /** Logs a warning at the first failure. Managers learn of it when it lasts. */
  #noteFailure(error: unknown, lastsMs: number | undefined): void {
    const { facts } = this.#components;
    const level = lastsMs === undefined ? "warn" : "debug";
    this.#log[level]("the container runtime does not answer", { error });
    const before = facts.now.engineContact;
    const state = before.state === "unknown" ? "unknown" : "away";
    // A new daemon has no session until it knows, and managers would give up the tasks that still run meanwhile.
    const isUrgent = state === "unknown" && facts.now.engineDescription?.keepsContainers === true;
    const mustReport = isUrgent || (lastsMs !== undefined && lastsMs >= ENGINE_AWAY_MS);
    // Released versions show this text as the node's message, and scripts may match it.
    const problem = mustReport
      ? `its container runtime is away: ${messageOf(error)}`
      : before.problem;
    if (state === before.state && problem === before.problem) return;
    facts.set("engineContact", problem === undefined ? { state } : { state, problem });
  }

  /** Returns when it is time to list all containers again. */
  async #followEvents(): Promise<void> {
    const resync = new AbortController();
    const signal = AbortSignal.any([this.#stopping.signal, resync.signal]);
    void this.#untilOther(signal).then(() => resync.abort());
    try {
      for await (const event of this.#components.engine.events(signal)) this.#onEvent(event);
    } finally {
      resync.abort();
    }
  }

  /** Resolves when the containers differ from the last list, when they may, or with the signal. Never rejects. */
  async #untilOther(signal: AbortSignal): Promise<void> {
    const { engine } = this.#components;
    for (let comparisons = 0; comparisons < COMPARISONS_MAX; comparisons++) {
      try {
        await delay(this.#clock, "engine-resync", RESYNC_MS, signal);
        const isOther = engine.hasOtherContainers();
        if (!(await within(this.#clock, LIST_MS_MAX, isOther)) || (await isOther)) return;
      } catch {
        return; // stopped, or the next list reports the error
      }
    }
  }

  #onEvent(event: EngineEvent): void {
    const { facts } = this.#components;
    // Parts that watch these fields ask the Engine again.
    if (event.kind === "reload") return facts.set("engineContact", { state: "answers" });
    if (event.kind === "volume") return facts.set("volumeEvents", facts.now.volumeEvents + 1);
    const { taskID, containerID, kind, signal } = event;
    const machine = this.#machines.get(taskID);
    if (machine?.containerID !== containerID) return;
    if (kind === "signal") machine.noteSignal(signal);
    else if (kind === "oom") machine.watches.noteOutOfMemory();
    else machine.markDirty();
  }

  #setContainers(containers: readonly ContainerState[]): void {
    this.#containers = new Map(containers.map((container) => [container.taskID, container]));
    this.#reconcile();
    for (const [taskID, machine] of this.#machines) machine.observe(this.#containers.get(taskID));
    this.#endOrphans();
    this.#notify();
  }

  // ---- assignments -----------------------------------------------------------------------------

  #onAssigned(): void {
    const before = this.#assignments;
    const { tasks, isCurrent } = this.#components.facts.now.assigned;
    const isFirst = isCurrent && !this.#isCurrent;
    this.#assignments = tasks;
    this.#isCurrent = isCurrent;
    this.#updateClaims(before);
    if (isCurrent) this.#reconcile();
    if (isFirst) this.#endOrphans();
  }

  /** Claims ports before the machines exist: the tasks may run, and their clients do not wait for the Engine. */
  #updateClaims(before: readonly TaskAssignment[]): void {
    const { ports } = this.#components;
    const removed = new Set(before.map(({ task }) => task.id));
    for (const { task } of this.#assignments) {
      removed.delete(task.id);
      if (!this.#machines.has(task.id)) this.#restorePorts(task);
    }
    for (const taskID of removed) if (!this.#machines.has(taskID)) ports.release(taskID);
    ports.relabel(this.#assignments.map(({ task }) => task));
  }

  #restorePorts(task: Task): void {
    const { facts, ports } = this.#components;
    const status = newerStatus(task.status, facts.now.last.statuses[task.id]);
    if (usesPorts(task, status.state)) ports.restore(task, status.portStatus?.ports ?? []);
  }

  #reconcile(): void {
    const containers = this.#containers;
    if (containers === undefined) return;
    const changed = new Set<string>();
    this.#unpublished = changed;
    try {
      this.#assignAll(containers);
    } finally {
      this.#unpublished = undefined;
      if (changed.size > 0) this.#publishAll(changed);
    }
  }

  #assignAll(containers: ReadonlyMap<string, ContainerState>): void {
    const assigned = new Set<string>();
    for (const assignment of this.#assignments) {
      assigned.add(assignment.task.id);
      const machine = this.#machines.get(assignment.task.id);
      if (machine !== undefined) machine.assign(assignment);
      else if (!this.#isHostStopping) this.#add(assignment, containers.get(assignment.task.id));
    }
    for (const [taskID, machine] of this.#machines) {
      if (!assigned.has(taskID) && machine.assigned) machine.unassign();
    }
  }

  #add(assignment: TaskAssignment, container: ContainerState | undefined): void {
    const { id } = assignment.task;
    const machine = new TaskMachine(
      {
        ...this.#components,
        engineStop: this.#engineStop,
        interruptions: this.#interruptions,
        onChange: () => this.#publish(id),
        onDone: () => this.#onDone(id),
      },
      assignment,
      container,
    );
    this.#machines.set(id, machine);
    this.#publish(id);
    this.#notify();
    machine.reconsider();
  }

  #onDone(taskID: string): void {
    if (this.#machines.get(taskID)?.assigned !== false) return;
    this.#machines.delete(taskID);
    this.#publish(taskID);
    this.#notify();
  }

  #publish(taskID: string): void {
    if (this.#unpublished === undefined) this.#publishAll([taskID]);
    else this.#unpublished.add(taskID);
  }

  /** Writes the tasks' present states into the table of facts. */
  #publishAll(taskIDs: Iterable<string>): void {
    const { facts } = this.#components;
    const tasks = new Map(facts.now.tasks);
    for (const taskID of taskIDs) {
      const local = this.#machines.get(taskID)?.local;
      if (local === undefined) tasks.delete(taskID);
      else tasks.set(taskID, local);
    }
    facts.set("tasks", tasks);
  }

  /** For tasks that wait for a network or a route. Their containers have not changed and are not inspected. */
  #reconsiderWaiting(): void {
    for (const machine of this.#machines.values()) {
      if (WAITING_STATES.has(machine.status.state)) machine.reconsider();
    }
  }

  // ---- containers without a task ---------------------------------------------------------------

  /** Only after a manager has sent the node's tasks. Before that, a container without a task may still get one. */
  #endOrphans(): void {
    const containers = this.#containers;
    if (containers === undefined || !this.#isCurrent) return;
    for (const container of containers.values()) this.#endOrphan(container);
    // Called for each file: tasks may be assigned meanwhile.
    void this.#components.files.sweep(
      (id) => this.#machines.has(id) || this.#containers?.has(id) === true,
    );
  }

  /** The assignment was removed while no daemon ran. */
  #endOrphan({ taskID, containerID }: ContainerState): void {
    if (this.#machines.has(taskID) || this.#orphans.has(containerID)) return;
    const { engine } = this.#components;
    this.#log.info("a container without an assigned task is removed", { task: taskID });
    const ending = engine
      .stop(containerID)
      .then(() => engine.remove(containerID))
      .catch((error: unknown) => {
        this.#log.warn("a container without a task is not removed yet", { error });
      })
      .finally(() => {
        this.#orphans.delete(containerID);
        this.#notify();
      });
    this.#orphans.set(containerID, ending);
  }

  #isEmpty(): boolean {
    return this.#containers !== undefined && this.#machines.size + this.#orphans.size === 0;
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers<void>();
  }
}
