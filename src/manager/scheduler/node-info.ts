/** The scheduler's view of a node: its resources and ports, and their use by tasks. */
import { onceForEach } from "../../base/data/memo.ts";
import { isOnHostNetwork } from "../../shared/cluster/networks/predefined-networks.ts";
import { claimResources } from "../../shared/cluster/nodes/generic-resources.ts";
import type {
  GenericResource,
  Node,
  PortConfig,
  Resources,
  Task,
} from "../../shared/cluster/objects.ts";
import { isInPhase, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";

/** The resources that a node's tasks use. */
interface OwnUsage {
  readonly hostPorts: Set<string>;
  /** Wanted tasks by service. */
  readonly byService: Map<string, number>;
  wanted: number;
  cpus: number;
  memory: number;
  /** Generic resources that are assigned to the tasks. */
  generic: readonly GenericResource[];
}

type Usage = Readonly<Omit<OwnUsage, "hostPorts" | "byService">> & {
  readonly hostPorts: ReadonlySet<string>;
  readonly byService: ReadonlyMap<string, number>;
};

/** A node during one pass, with the tasks placed in it. */
export class NodeInfo {
  readonly node: Node;
  /** Wanted tasks that stop before a pending task of their slot starts. The usage counts them as stopping. */
  readonly leaving: readonly Task[];
  #usage: Usage;
  /**
   * This pass's own copy of `#usage`, made when the first task is placed. Until then the usage is shared with other
   * passes.
   */
  #own: OwnUsage | undefined;

  /** `usage` is that of the node's existing tasks. */
  constructor(node: Node, usage: Usage, leaving: readonly Task[] = []) {
    this.node = node;
    this.leaving = leaving;
    this.#usage = usage;
  }

  add(task: Task): void {
    addTask(this.#ownUsage(), task);
  }

  /** Undoes `add` for a task that is wanted and running. */
  remove(task: Task): void {
    const usage = this.#ownUsage();
    const { nanoCPUs = 0, memoryBytes = 0 } = reservationsOf(task);
    const { assignedGenericResources: assigned = [] } = task;
    usage.cpus -= nanoCPUs;
    usage.memory -= memoryBytes;
    for (const one of assigned)
      usage.generic = usage.generic.toSpliced(usage.generic.indexOf(one), 1);
    for (const port of fixedHostPortsOf(task)) usage.hostPorts.delete(hostPortKey(port));
    usage.wanted -= 1;
    usage.byService.set(task.serviceID, this.tasksOfService(task.serviceID) - 1);
  }

  #ownUsage(): OwnUsage {
    this.#own ??= copyOf(this.#usage);
    this.#usage = this.#own;
    return this.#own;
  }

  /** Wanted tasks of all services. */
  get tasks(): number {
    return this.#usage.wanted;
  }

  tasksOfService(serviceID: string): number {
    return this.#usage.byService.get(serviceID) ?? 0;
  }

  /** The tasks of its service beside which the task would run. Only its own predecessor is sure to stop first. */
  tasksBeside(task: Task): number {
    const others = this.leaving.filter(
      (other) => other.serviceID === task.serviceID && slotIDOf(other) !== slotIDOf(task),
    );
    return this.tasksOfService(task.serviceID) + others.length;
  }

  hasRoomFor(wanted: Resources): boolean {
    const { nanoCPUs = 0, memoryBytes = 0 } = wanted;
    return (
      !this.lacks("nanoCPUs", nanoCPUs) &&
      !this.lacks("memoryBytes", memoryBytes) &&
      this.genericResourcesFor(wanted) !== undefined
    );
  }

  /** Whether less than this amount is unreserved. */
  lacks(resource: "nanoCPUs" | "memoryBytes", amount: number): boolean {
    const reserved = resource === "nanoCPUs" ? this.#usage.cpus : this.#usage.memory;
    return amount > (this.node.description?.resources[resource] ?? 0) - reserved;
  }

  /** The node's free generic resources that a task with these reservations gets. Undefined if they are not enough. */
  genericResourcesFor({
    genericResources = [],
  }: Resources): readonly GenericResource[] | undefined {
    if (genericResources.length === 0) return [];
    const { genericResources: offered = [] } = this.node.description?.resources ?? {};
    return claimResources(offered, this.#usage.generic, genericResources);
  }

  hasHostPort(port: PortConfig): boolean {
    return this.#usage.hostPorts.has(hostPortKey(port));
  }
}

/** Computed once for each list, since most nodes have the same tasks as in the previous pass. */
export const usageOf = onceForEach((tasks: readonly Task[]): Usage => {
  const usage = { hostPorts: new Set<string>(), byService: new Map<string, number>() };
  const own: OwnUsage = { ...usage, wanted: 0, cpus: 0, memory: 0, generic: [] };
  for (const task of tasks) addTask(own, task);
  return own;
});

function copyOf({ hostPorts, byService, ...rest }: Usage): OwnUsage {
  return { ...rest, hostPorts: new Set(hostPorts), byService: new Map(byService) };
}

/** A stopping task uses its resources until it has stopped. */
function addTask(usage: OwnUsage, task: Task): void {
  if (!isInPhase(task, "starting", "running", "stopping")) return;
  const { nanoCPUs = 0, memoryBytes = 0 } = reservationsOf(task);
  usage.cpus += nanoCPUs;
  usage.memory += memoryBytes;
  const { assignedGenericResources: assigned = [] } = task;
  if (assigned.length > 0) usage.generic = [...usage.generic, ...assigned];
  for (const port of fixedHostPortsOf(task)) usage.hostPorts.add(hostPortKey(port));
  if (!isWanted(task)) return;
  usage.wanted += 1;
  usage.byService.set(task.serviceID, (usage.byService.get(task.serviceID) ?? 0) + 1);
}

/** Whether the task has its room on a node, and is meant to keep it. */
export function holdsRoom(task: Task): boolean {
  return isInPhase(task, "starting", "running");
}

/** Names a slot among those of all services. */
export function slotIDOf({ serviceID, slot, nodeID }: Task): string {
  return `${serviceID} ${slot ?? nodeID}`;
}

export function reservationsOf(task: Task): Resources {
  return task.spec.resources?.reservations ?? {};
}

/** Host-mode ports with a fixed number. Without one, each task gets a random port. */
export function fixedHostPortsOf(task: Task): readonly PortConfig[] {
  const { endpoint, spec } = task;
  // A task on its host's own network gets no allocated ports. It uses the ports in its service's spec.
  const ports = (isOnHostNetwork(spec) ? endpoint?.spec.ports : endpoint?.ports) ?? [];
  return ports.filter((port) => port.publishMode === "host" && port.publishedPort !== undefined);
}

function hostPortKey({ protocol, publishedPort }: PortConfig): string {
  return `${protocol}/${publishedPort ?? ""}`;
}
