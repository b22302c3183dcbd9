/**
 * Recognizes the kernel's kills for lack of memory in a task, also when the Engine's event is missing.
 *
 * The Engine's event and flag come from containerd, which watches the container's cgroup. That watch may begin after the
 * program's start (containerd/containerd#12405), and a stopped daemon misses the event. The cgroup's own count covers these
 * cases while the container runs.
 *
 * On cgroup v2 the event may also follow the exit, or be lost when the cgroup is removed first (containerd/containerd#8893).
 * The host's count of such kills covers that case.
 */
import type { Task } from "../../../../shared/cluster/objects.ts";
import type { ContainerState } from "../../../engine/engine.ts";
import type { TaskProcessReader } from "../processes.ts";

/** 128 + SIGKILL. */
const KILLED = 137;

export interface MemoryKillsComponents {
  readonly machine: { readonly task: Task };
  readonly processes: Pick<TaskProcessReader, "memoryKills" | "hadMemoryKill">;
}

export class MemoryKills {
  readonly #components: MemoryKillsComponents;
  /** The host's count when the task was last known to be alive. */
  #count: number | undefined;
  #checked: ContainerState | undefined;

  constructor(components: MemoryKillsComponents) {
    this.#components = components;
  }

  /** Whether a new inspection finds such a kill. The cgroup is read once for each inspection. */
  check(container: ContainerState | undefined): boolean {
    if (container === undefined || container === this.#checked) return false;
    this.#checked = container;
    const { oomKilled, pid, containerID } = container;
    if (oomKilled === true) return true;
    return pid !== undefined && this.#components.processes.hadMemoryKill(pid, containerID);
  }

  /** The task runs or is about to start, so earlier kills have not ended it. */
  noteAlive(): void {
    const { machine, processes } = this.#components;
    if (machine.task.spec.resources?.limits?.memoryBytes) this.#count = processes.memoryKills();
  }

  /** Whether such a kill explains the container's end. `wasSignalled`: the Engine has sent it a signal. */
  explains(container: ContainerState | undefined, wasSignalled: boolean): boolean {
    if (container?.exitCode !== KILLED || wasSignalled || this.#count === undefined) return false;
    return (this.#components.processes.memoryKills() ?? 0) > this.#count;
  }
}
