/**
 * Judges the moves of one service's tasks with the scheduler's filters and ranking. A move is an improvement if the
 * scheduler would strictly prefer the other node, were the task not running.
 *
 * Such a move lowers a sum of squares: that of the service's tasks in each `spread` group, or else on each node, or else
 * that of all tasks on each node. It leaves the sums before that one as they are. So moves cannot go in a circle.
 */
import type { Service, Task } from "../../shared/cluster/objects.ts";
import { unavailability } from "../scheduler/filters.ts";
import { type NodeInfo, reservationsOf } from "../scheduler/node-info.ts";
import { Pipeline } from "../scheduler/pipeline.ts";
import { compareLoads, spreadValuesOf } from "../scheduler/ranking.ts";
import { VolumeUses } from "../scheduler/volume-uses.ts";
import type { Snapshot } from "../store/store.ts";

/** Nodes with the same values of the `spread` labels up to one level. */
interface Group {
  /** The service's tasks on these nodes. */
  load: number;
}

/** `service`: the service's own spread improves. `nodes`: only the nodes' totals do. */
export type Gain = "service" | "nodes";

export class ServiceSpread {
  readonly service: Service;
  readonly #infos: ReadonlyMap<string, NodeInfo>;
  readonly #pipeline: Pipeline;
  /** Each node's groups, from the first preference to the last. Empty without preferences. */
  readonly #groups = new Map<NodeInfo, readonly Group[]>();

  /** All services of a plan share `infos`. `task` can be any task of the service that is up to date. */
  constructor(
    snapshot: Snapshot,
    infos: ReadonlyMap<string, NodeInfo>,
    service: Service,
    task: Task,
  ) {
    this.service = service;
    this.#infos = infos;
    // A task keeps an earlier placement while its node meets the present one.
    const spec = service.spec.taskTemplate;
    this.#pipeline = new Pipeline({ ...task, spec }, snapshot, new VolumeUses(snapshot));
    if ((spec.placement?.preferences ?? []).length === 0) return;
    const known = new Map<string, Group>();
    for (const info of infos.values()) {
      const groups = spreadValuesOf(spec, info.node).map((_value, level, values) => {
        const key = JSON.stringify(values.slice(0, level + 1));
        const group = known.get(key) ?? { load: 0 };
        group.load += info.tasksOfService(service.id);
        known.set(key, group);
        return group;
      });
      this.#groups.set(info, groups);
    }
  }

  /** The fullest of these nodes in each group, the fullest first. If it cannot give up a task, the others cannot. */
  fullestOf(infos: Iterable<NodeInfo>): readonly NodeInfo[] {
    const sorted = [...infos].sort((a, b) => this.#compare(b, a));
    const byGroup = Map.groupBy(sorted, (info) => this.#groupsOf(info).at(-1));
    return [...byGroup.values()].flatMap((group) => group.slice(0, 1));
  }

  /** The best of `targets` for the task, if it is better than the task's own node. */
  improvement(
    task: Task,
    targets: readonly NodeInfo[],
  ): { readonly to: NodeInfo; readonly gain: Gain } | undefined {
    return this.#without(task, (from) => {
      let to = from;
      for (const info of targets) {
        if (this.#compare(info, to) < 0 && this.#pipeline.accepts(info)) to = info;
      }
      if (to === from) return undefined;
      const { id } = this.service;
      const own = this.#compareGroups(to, from) || to.tasksOfService(id) - from.tasksOfService(id);
      return { to, gain: own < 0 ? "service" : "nodes" };
    });
  }

  /** The scheduler's text on why the better ones of `targets` refuse the task. Undefined if none does. */
  refusal(task: Task, targets: readonly NodeInfo[]): string | undefined {
    return this.#without(task, (from) => {
      const refusing = targets.filter(
        (info) =>
          this.#compare(info, from) < 0 &&
          unavailability(info.node) === undefined &&
          !this.#pipeline.accepts(info),
      );
      return refusing.length === 0 ? undefined : this.#pipeline.explain(refusing);
    });
  }

  /** Counts the task on another node from here on. Returns it as it would be there. */
  move(task: Task, to: NodeInfo): Task {
    const assignedGenericResources = to.genericResourcesFor(reservationsOf(task)) ?? [];
    const successor = { ...task, nodeID: to.node.id, assignedGenericResources };
    this.#remove(task);
    this.#add(successor);
    return successor;
  }

  #without<T>(task: Task, examine: (from: NodeInfo) => T): T {
    this.#remove(task);
    const result = examine(this.#infoOf(task));
    this.#add(task);
    return result;
  }

  #add(task: Task): void {
    const info = this.#infoOf(task);
    info.add(task);
    for (const group of this.#groupsOf(info)) group.load += 1;
  }

  #remove(task: Task): void {
    const info = this.#infoOf(task);
    info.remove(task);
    for (const group of this.#groupsOf(info)) group.load -= 1;
  }

  #compare(a: NodeInfo, b: NodeInfo): number {
    return this.#compareGroups(a, b) || compareLoads(this.service.id, a, b);
  }

  #compareGroups(a: NodeInfo, b: NodeInfo): number {
    const others = this.#groupsOf(b);
    for (const [level, { load }] of this.#groupsOf(a).entries()) {
      const difference = load - (others[level]?.load ?? 0);
      if (difference !== 0) return difference;
    }
    return 0;
  }

  #groupsOf(info: NodeInfo): readonly Group[] {
    return this.#groups.get(info) ?? NO_GROUPS;
  }

  #infoOf({ nodeID }: Task): NodeInfo {
    return this.#infos.get(nodeID ?? "") as NodeInfo;
  }
}

const NO_GROUPS: readonly Group[] = [];
