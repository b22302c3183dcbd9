/** Watches one task's program: whether it serves, and the findings that explain why it does not. */

import { present } from "../../../base/data/defined.ts";
import type { TaskState } from "../../../shared/cluster/objects.ts";
import type { ContainerState } from "../../engine/engine.ts";
import {
  type DisconnectionSources,
  disconnectedNetworks,
} from "./findings/disconnected-networks.ts";
import { imageVolumeFindings } from "./findings/image-volumes.ts";
import { ListenerWatch, type ListenerWatchComponents } from "./findings/listener-watch.ts";
import { MemoryKills, type MemoryKillsComponents } from "./findings/memory-kills.ts";
import { OutputWatch, type OutputWatchComponents } from "./findings/output-watch.ts";
import { ProblemWatch, type ProblemWatchComponents } from "./findings/problem-watch.ts";
import { StrandedFiles, type StrandedFilesComponents } from "./findings/stranded-files.ts";
import { WaitWatch } from "./findings/wait-watch.ts";
import { WorkerWatch } from "./findings/worker-watch.ts";
import { IPv6Discovery, type IPv6DiscoveryComponents } from "./ipv6-discovery.ts";
import { ListeningWait, type ListeningWaitComponents } from "./listening-wait.ts";
import type { TaskView } from "./step.ts";
import type { FindingsChange } from "./task-status.ts";

type TaskWatchesComponents = ListeningWaitComponents &
  IPv6DiscoveryComponents &
  ListenerWatchComponents &
  OutputWatchComponents &
  MemoryKillsComponents &
  StrandedFilesComponents &
  Omit<ProblemWatchComponents, "output"> &
  DisconnectionSources;

export class TaskWatches {
  readonly wait: WaitWatch;
  readonly problems: ProblemWatch;
  readonly #components: TaskWatchesComponents;
  readonly #listening: ListeningWait;
  readonly #ipv6: IPv6Discovery;
  readonly #listeners: ListenerWatch;
  readonly #worker: WorkerWatch;
  readonly #output: OutputWatch;
  readonly #memoryKills: MemoryKills;
  readonly #stranded: StrandedFiles;

  constructor(components: TaskWatchesComponents) {
    this.#components = components;
    this.#listening = new ListeningWait(components);
    this.#ipv6 = new IPv6Discovery(components);
    this.#listeners = new ListenerWatch(components);
    this.#worker = new WorkerWatch(components);
    this.#output = new OutputWatch(components);
    this.#memoryKills = new MemoryKills(components);
    this.#stranded = new StrandedFiles(components);
    this.problems = new ProblemWatch({ ...components, output: this.#output });
    this.wait = new WaitWatch(components);
  }

  get hasListened(): boolean {
    return this.#listening.isDone;
  }

  /** Begins the watches that are due. */
  check(container: ContainerState | undefined): Pick<TaskView, "serving"> {
    const { machine, setFindings } = this.#components;
    const serving = this.#listeners.check(container, this.#listening.check(container));
    this.#ipv6.check(container);
    this.#worker.check(container);
    this.#output.check(container);
    this.#stranded.check(container);
    this.problems.check(container);
    this.checkNetworks();
    if (this.#memoryKills.check(container)) this.noteOutOfMemory();
    setFindings({
      paused: container?.isPaused,
      ...(container &&
        !container.isOutline &&
        imageVolumeFindings(container.imageVolumes ?? [], machine.task.spec)),
    });
    return { serving };
  }

  /** Reports the networks that the container has left or joined again. */
  checkNetworks(): void {
    const { machine, setFindings } = this.#components;
    setFindings({ disconnected: disconnectedNetworks(machine, this.#components) });
  }

  checkNewPorts(): void {
    this.#ipv6.repeat();
    this.#listeners.repeat();
  }

  noteStart(): void {
    this.noteAlive();
    this.#listeners.noteStart();
  }

  noteAlive(): void {
    this.#memoryKills.noteAlive();
  }

  /** The kernel has killed a process of the task for lack of memory. */
  noteOutOfMemory(): void {
    this.#components.setFindings({ outOfMemory: true });
  }

  /** Returns the findings for the report of a new state. A failed task's last lines follow later. */
  noteState(
    state: TaskState,
    container: ContainerState | undefined,
    wasSignalled: boolean,
  ): FindingsChange {
    if (state === "running")
      return { ...this.#listeners.findings, ...this.#worker.findingsAtStart(container) };
    if (state !== "failed") return {};
    this.#output.noteFailure(container);
    const outOfMemory = this.#memoryKills.explains(container, wasSignalled);
    return { ...this.problems.findings, ...present({ outOfMemory }) };
  }
}
