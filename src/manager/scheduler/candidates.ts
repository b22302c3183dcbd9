/**
 * The nodes that can take one service's tasks, sorted, so that placing a task does not compare all nodes. Nodes with
 * the fewest tasks of the service come first, then those with the fewest tasks in total. Nodes where the service keeps
 * failing come last.
 */
import type { Task } from "../../shared/cluster/objects.ts";
import type { NodeInfo } from "./node-info.ts";
import { compareLoads, spreadValuesOf } from "./ranking.ts";

interface Candidate {
  readonly info: NodeInfo;
  /** The node's position in the list, which decides between equal nodes. */
  readonly order: number;
  readonly isFailing: boolean;
}

export interface CandidatesInit {
  readonly infos: readonly NodeInfo[];
  readonly accepts: (info: NodeInfo) => boolean;
  readonly isFailing: (info: NodeInfo) => boolean;
}

export class Candidates {
  readonly #accepts: (info: NodeInfo) => boolean;
  readonly #root: Branch;

  /** `task` can be any of the tasks, since all have the same needs. */
  constructor(task: Task, { infos, accepts, isFailing }: CandidatesInit) {
    this.#accepts = accepts;
    this.#root = new Branch(task.serviceID);
    infos.forEach((info, order) => {
      const path = this.#pathOf(spreadValuesOf(task.spec, info.node));
      for (const branch of path) branch.load += info.tasksOfService(task.serviceID);
      if (!accepts(info)) return;
      for (const branch of path) branch.size += 1;
      path.at(-1)?.nodes.add({ info, order, isFailing: isFailing(info) });
    });
  }

  /** Puts a task on the best node. Undefined if no node is left. */
  place(assign: (info: NodeInfo) => Task): Task | undefined {
    const path = this.#bestPath();
    const leaf = path.at(-1)?.nodes;
    const info = leaf?.best?.info;
    if (leaf === undefined || info === undefined) return undefined;
    const task = assign(info);
    info.add(task);
    for (const branch of path) branch.load += 1;
    const isLeft = this.#accepts(info);
    leaf.update(isLeft);
    if (!isLeft) for (const branch of path) branch.size -= 1;
    return task;
  }

  /** The path of `spread` preferences to a leaf. */
  #pathOf(values: readonly string[]): readonly Branch[] {
    const path = [this.#root];
    for (const value of values) path.push(path.at(-1)?.child(value) as Branch);
    return path;
  }

  /** At each level, chooses the branch with the fewest of the service's tasks among those with a suitable node. */
  #bestPath(): readonly Branch[] {
    const path = [this.#root];
    for (;;) {
      const children = [...(path.at(-1)?.children.values() ?? [])].filter(({ size }) => size > 0);
      const [first, ...others] = children;
      if (first === undefined) return path;
      path.push(others.reduce((best, each) => (each.load < best.load ? each : best), first));
    }
  }
}

/** Nodes with the same values of the `spread` labels. */
class Branch {
  readonly children = new Map<string, Branch>();
  readonly nodes: NodeHeap;
  readonly #serviceID: string;
  /** The service's tasks on all nodes of the branch. */
  load = 0;
  /** The number of suitable nodes. */
  size = 0;

  constructor(serviceID: string) {
    this.#serviceID = serviceID;
    this.nodes = new NodeHeap(serviceID);
  }

  child(value: string): Branch {
    const known = this.children.get(value);
    if (known !== undefined) return known;
    const child = new Branch(this.#serviceID);
    this.children.set(value, child);
    return child;
  }
}

/** A binary heap with the best node at the top. */
class NodeHeap {
  readonly #serviceID: string;
  readonly #heap: Candidate[] = [];

  constructor(serviceID: string) {
    this.#serviceID = serviceID;
  }

  get best(): Candidate | undefined {
    return this.#heap[0];
  }

  add(candidate: Candidate): void {
    let at = this.#heap.push(candidate) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!this.#isBetter(at, parent)) return;
      this.#swap(at, parent);
      at = parent;
    }
  }

  /** Moves the best node to its new position after it has received a task, or removes it. */
  update(isLeft: boolean): void {
    if (!isLeft) {
      const last = this.#heap.pop();
      if (last !== undefined && this.#heap.length > 0) this.#heap[0] = last;
    }
    let at = 0;
    for (;;) {
      let best = at;
      for (const child of [2 * at + 1, 2 * at + 2]) {
        if (child < this.#heap.length && this.#isBetter(child, best)) best = child;
      }
      if (best === at) return;
      this.#swap(at, best);
      at = best;
    }
  }

  #isBetter(at: number, than: number): boolean {
    const [a, b] = [this.#heap[at] as Candidate, this.#heap[than] as Candidate];
    if (a.isFailing !== b.isFailing) return b.isFailing;
    return (compareLoads(this.#serviceID, a.info, b.info) || a.order - b.order) < 0;
  }

  #swap(a: number, b: number): void {
    const [first, second] = [this.#heap[a] as Candidate, this.#heap[b] as Candidate];
    this.#heap[a] = second;
    this.#heap[b] = first;
  }
}
