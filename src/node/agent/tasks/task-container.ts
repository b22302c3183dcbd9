/** One task's container in the Engine. It carries out the steps of the task's machine, and keeps the last inspection. */

import { type Clock, within } from "../../../base/clock.ts";
import { isTemporary, messageOf, SystemError, UnavailableError } from "../../../base/errors.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { TASK_ERRORS } from "../../../shared/cluster/stored-texts.ts";
import { logFieldsOf } from "../../../shared/cluster/tasks/task-names.ts";
import type { TaskAssignment } from "../../../shared/protocol/assignment.ts";
import { type ContainerState, type Engine, IncompleteContainerError } from "../../engine/engine.ts";
import type { KeeperClient } from "../../keeper/protocol.ts";
import type { CopyRecorder } from "../copy-recorder.ts";
import type { NodePorts } from "../mesh/node-ports.ts";
import {
  ContainerPreparation,
  type ContainerPreparationComponents,
} from "./container-preparation.ts";
import type { StopCause } from "./end-step.ts";
import type { LocalStatus } from "./local-status.ts";
import { withLocalImage } from "./task-status.ts";
import type { TaskWatches } from "./task-watches.ts";
import type { TrafficWatch } from "./traffic-watch.ts";
import { outdatedVolumeOf, requireVolumes } from "./volume-checks.ts";

/** The first pause before a restarted container gets its stop signal again. Each further one is twice as long. */
const SIGNAL_AGAIN_MS = 1_000;

export interface TaskContainerComponents extends ContainerPreparationComponents {
  readonly ports: NodePorts;
  readonly copies: Pick<CopyRecorder, "record" | "requireFiles" | "creating">;
  readonly keeper: Pick<KeeperClient, "expectStop">;
  readonly traffic: TrafficWatch;
  readonly clock: Clock;
}

interface TaskContainerInit {
  readonly machine: {
    readonly assignment: TaskAssignment;
    readonly task: Task;
    readonly mustStop: boolean;
  };
  readonly status: LocalStatus;
  readonly watches: Pick<TaskWatches, "wait" | "noteStart">;
  /** The container in the Engine's last list. */
  readonly listed: ContainerState | undefined;
}

export class TaskContainer {
  readonly #components: TaskContainerComponents;
  readonly #engine: Engine;
  readonly #machine: TaskContainerInit["machine"];
  readonly #status: LocalStatus;
  readonly #watches: TaskContainerInit["watches"];
  readonly #preparation: ContainerPreparation;
  #id: string | undefined;
  #seen: ContainerState | undefined;
  #isStale = true;
  /** The container's first process at the task's start. */
  #pid: number | undefined;
  #preparingKernel: Promise<void> | undefined;
  #preparing = new AbortController();

  constructor(components: TaskContainerComponents, init: TaskContainerInit) {
    const { machine, status, watches, listed } = init;
    this.#components = components;
    this.#engine = components.engine;
    this.#machine = machine;
    this.#status = status;
    this.#watches = watches;
    this.#preparation = new ContainerPreparation(components, {
      onPullFailed: (reason) => status.set(withLocalImage(status.now, reason)),
      onStep: (step) => watches.wait.begin(step),
      onCopy: (imageCopy) => status.setFindings({ imageCopy }),
    });
    const { state, containerStatus } = status.now;
    this.#pid = containerStatus?.pid;
    this.#id = listed?.containerID;
    // The list lacks a renamed container if only managers have recorded its ID.
    if (state === "running") this.#id ??= containerStatus?.containerID;
    // After a boot, the session's first report has to include the task's end.
    if (state === "running" && listed?.phase === "exited" && listed.exitCode !== undefined) {
      this.#seen = listed;
      this.#isStale = false;
    }
  }

  get id(): string | undefined {
    return this.#id;
  }

  /** The container at the last inspection. */
  get seen(): ContainerState | undefined {
    return this.#seen;
  }

  /** The container may have changed since the last inspection. */
  get isStale(): boolean {
    return this.#isStale;
  }

  /** The container has another first process than at the task's start. */
  get isRestarted(): boolean {
    return this.#seen?.pid !== undefined && this.#seen.pid !== this.#pid;
  }

  get isPreparationAborted(): boolean {
    return this.#preparing.signal.aborted;
  }

  /** Resolves when the kernel is prepared for the connections of the running container. */
  get kernelPrepared(): Promise<void> | undefined {
    return this.#preparingKernel;
  }

  markStale(): void {
    this.#isStale = true;
  }

  /** Notes the container in the Engine's list, and returns whether it differs from the last inspection. */
  noteListed(listed: ContainerState | undefined): boolean {
    this.#id ??= listed?.containerID;
    const fields = ["phase", "health", "exitCode", "isPaused"] as const;
    return fields.some((field) => listed?.[field] !== this.#seen?.[field]);
  }

  /** Ends a preparation that has become useless, such as a pull for a task that must stop. */
  abortPreparation(): void {
    this.#preparing.abort();
  }

  async prepare(): Promise<void> {
    this.#preparing = new AbortController();
    const { signal } = this.#preparing;
    await this.#requireVolumes();
    const config = await this.#preparation.prepare(this.#machine.assignment, signal);
    signal.throwIfAborted();
    this.#watches.wait.begin("container");
    const outdatedVolume = await outdatedVolumeOf(this.#engine, config.mounts);
    this.#status.setFindings({ outdatedVolume });
    // The volume may have vanished during the pull.
    await this.#requireVolumes();
    // A container whose network was pruned is removed only now: a starting task without a container counts as failed.
    await this.remove();
    const { copies } = this.#components;
    this.#id = await copies.creating(this.#machine.task, () => this.#engine.create(config));
  }

  async #requireVolumes(): Promise<void> {
    const { task } = this.#machine;
    const { requiredVolumes, requiredFiles, requiredShares, requiredBinds } = task;
    this.#preparation.requireEndOfRestores(task);
    if ((requiredVolumes ?? requiredFiles ?? requiredShares ?? requiredBinds) === undefined) return;
    this.#watches.wait.begin("container");
    await requireVolumes(this.#engine, task);
    await this.#components.copies.requireFiles(task);
  }

  async start(): Promise<void> {
    const containerID = this.#id;
    if (containerID === undefined) return;
    const { ports } = this.#components;
    await this.#requireVolumes();
    this.#watches.wait.begin("files");
    // The files are gone if the host was switched off after the container was created.
    await this.#preparation.provideFiles(this.#machine.task);
    this.#watches.wait.begin("ports");
    const claimed = await ports.claim(this.#machine.task, this.#status.now.portStatus?.ports ?? []);
    // Stored before the start, so that a daemon that crashes in between finds the same ports again.
    if (claimed.length > 0) this.#status.setPorts(claimed);
    // The files that a task of `weft run` leaves count as a user's, so they can replace lost ones.
    if (!this.#machine.mustStop && this.#machine.task.oneOff === undefined)
      await this.#components.copies.record(this.#machine.task);
    if (!this.#machine.mustStop) await this.#preparation.copyProjectFiles(this.#machine.task);
    if (this.#machine.mustStop) return;
    this.#watches.noteStart();
    this.#watches.wait.begin("start");
    try {
      await this.#engine.start(containerID);
    } catch (error) {
      if (isTemporary(error)) throw error;
      // The task got its order to stop meanwhile, so the failure does not matter.
      if (this.#machine.mustStop) return;
      if (error instanceof IncompleteContainerError) {
        await this.prepare();
        throw new UnavailableError("its container had lost its network before it started", {
          cause: error,
        });
      }
      throw new SystemError(`${TASK_ERRORS.startFailed}${messageOf(error)}`, { cause: error });
    }
  }

  async stop(stopGraceMs: number, cause: StopCause | undefined): Promise<void> {
    const containerID = this.#id;
    if (containerID === undefined) return;
    await this.#announceStop();
    const stopped = this.#engine.stop(containerID, { stopGraceMs });
    // A program that has just started may not handle its signal yet. It would run until it is killed.
    for (let ms = SIGNAL_AGAIN_MS; cause === "restart" && ms < stopGraceMs; ms *= 2) {
      if (await within(this.#components.clock, ms, stopped)) break;
      void this.#engine.stop(containerID, { stopGraceMs }).catch(() => {});
    }
    await stopped;
    if ((await this.inspect())?.phase === "running") {
      throw new UnavailableError(`container ${containerID} was stopped and still runs`);
    }
  }

  /**
   * Tells the keeper that the task stops. The task has left the mesh, so it may keep its links for its last bytes. It also
   * stops if the keeper refuses that.
   */
  async #announceStop(): Promise<void> {
    const sandboxKey = this.#seen?.sandboxKey;
    if (sandboxKey === undefined || !this.#machine.mustStop) return;
    await this.#components.keeper.expectStop(sandboxKey).catch((error: unknown) => {
      this.#components.log.debug("cannot announce a task's stop to the keeper", {
        ...logFieldsOf(this.#machine.task),
        error,
      });
    });
  }

  async remove(): Promise<void> {
    if (this.#id !== undefined) await this.#engine.remove(this.#id);
    this.#id = undefined;
  }

  async inspect(): Promise<ContainerState | undefined> {
    const id = this.#id;
    this.#isStale = false;
    this.#seen = id === undefined ? undefined : await this.#engine.inspect(id);
    this.#pid ??= this.#seen?.pid;
    this.#prepareKernel(this.#seen?.pid);
    return this.#seen;
  }

  /** Prepares the kernel for the task's connections, once. The program begins to listen meanwhile. */
  #prepareKernel(pid: number | undefined): void {
    if (pid === undefined || this.#machine.task.networksAttachments.length === 0) return;
    this.#preparingKernel ??= this.#components.traffic.observe(
      pid,
      this.#machine.task,
      this.#seen?.gateways,
    );
  }
}
