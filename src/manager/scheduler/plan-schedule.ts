/** Chooses nodes for pending tasks, from a snapshot. */

import { present } from "../../base/data/defined.ts";
import { onceForEach } from "../../base/data/memo.ts";
import { messageOf } from "../../base/errors.ts";
import { OBJECTS_PER_PASS_MIN } from "../../base/time-budget.ts";
import type { Node, Task } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { isStopFirst } from "../../shared/cluster/services/update-config.ts";
import { TASK_ERRORS } from "../../shared/cluster/stored-texts.ts";
import {
  isDeferred,
  isWanted,
  replacesServingTask,
} from "../../shared/cluster/tasks/task-lifecycle.ts";
import { followedVolumesOf } from "../../shared/cluster/volumes/local-volumes.ts";
import { awaitsLooks } from "../local-volumes/awaited-directories.ts";
import { withRequiredVolumes } from "../local-volumes/closed-copies.ts";
import { NewUsers } from "../local-volumes/copy-ranking.ts";
import { withTurn } from "../local-volumes/stored-records.ts";
import { placeOf, type TaskPlace } from "../local-volumes/task-place.ts";
import { hasClaimOn } from "../local-volumes/volume-claims.ts";
import type { Snapshot } from "../store/store.ts";
import { Candidates } from "./candidates.ts";
import { awaitsDeviceReports } from "./device-reports.ts";
import type { HomeWaits } from "./home-waits.ts";
import { holdsRoom, NodeInfo, reservationsOf, slotIDOf, usageOf } from "./node-info.ts";
import { Pipeline } from "./pipeline.ts";
import { FAILURES_MAX, type RecentFailures } from "./recent-failures.ts";
import { needsVolumes, VolumeUses } from "./volume-uses.ts";

const PENDING_MESSAGE = "pending task scheduling";
const AWAITS_COPY = {
  missing: "waiting for its missing volume",
  unreported: "waiting for a node that may have its volume",
  former: "waiting for the files of its former volume",
};
/** A first task is placed without the answers that nodes have not given in this time. */
const LOOKS_MS_MAX = 5_000;

export interface SchedulePlan {
  /** Tasks with a new node or a new reason why they have none. */
  readonly tasks: readonly Task[];
  /** How many pending tasks were examined. */
  readonly examined: number;
}

export interface ScheduleInit {
  readonly failures: RecentFailures;
  readonly waits: HomeWaits;
  /** The waits for the nodes' looks into a first task's directories. */
  readonly lookWaits: HomeWaits;
  readonly nowMs: number;
  readonly monotonicMs: number;
  /** Ends the plan early. The other tasks follow in the next one. */
  readonly isOutOfTime: () => boolean;
  readonly onFailure: (task: Task, error: unknown) => void;
}

/**
 * Tasks for one particular node come first. An update's replacements follow, so that no other task takes the room of their
 * predecessors. Then come the longest waiting ones. A service's tasks are adjacent.
 */
export function inOrder(pending: readonly Task[]): readonly Task[] {
  return pending.toSorted(
    (a, b) =>
      Number(a.nodeID === undefined) - Number(b.nodeID === undefined) ||
      Number(replacesServingTask(b)) - Number(replacesServingTask(a)) ||
      compare(a.createdAt, b.createdAt) ||
      compare(a.serviceID, b.serviceID) ||
      (a.slot ?? 0) - (b.slot ?? 0),
  );
}

export function isPending(task: Task): boolean {
  return task.status.state === "pending" && isWanted(task) && !isDeferred(task);
}

/** A task that cannot be planned gets the error as its reason, and the others continue. */
export function planSchedule(
  snapshot: Snapshot,
  pending: readonly Task[],
  init: ScheduleInit,
): SchedulePlan {
  const now = new Date(init.nowMs).toISOString();
  const infos = nodeInfosOf(snapshot, pending);
  const volumes = new VolumeUses(snapshot);
  const newUsers = new NewUsers();
  const leftSlots = new Set([...infos.values()].flatMap(({ leaving }) => leaving.map(slotIDOf)));
  const isLimitedSuccessor = (task: Task) =>
    Boolean(task.spec.placement?.maxReplicas) && leftSlots.has(slotIDOf(task));
  const changed: Task[] = [];
  let group: ServiceGroup | undefined;
  let examined = 0;
  for (const task of pending) {
    if (examined >= OBJECTS_PER_PASS_MIN && init.isOutOfTime()) break;
    examined += 1;
    let placed: Task;
    try {
      if (group?.includes(task) !== true)
        group = new ServiceGroup(task, infos, {
          ...init,
          snapshot,
          volumes,
          newUsers,
          isLimitedSuccessor,
        });
      placed = group.place(task, now);
    } catch (error) {
      init.onFailure(task, error);
      group = undefined;
      placed = refused(task, `cannot be scheduled: ${messageOf(error)}`, now);
    }
    if (placed !== task) changed.push(placed);
  }
  return { tasks: changed, examined };
}

interface GroupInit extends ScheduleInit {
  readonly snapshot: Snapshot;
  readonly volumes: VolumeUses;
  readonly newUsers: NewUsers;
  readonly isLimitedSuccessor: (task: Task) => boolean;
}

/** Adjacent tasks of one service with the same needs. */
class ServiceGroup {
  readonly #first: Task;
  readonly #infos: ReadonlyMap<string, NodeInfo>;
  readonly #pipeline: Pipeline;
  readonly #init: GroupInit;
  readonly #isFailing: (info: NodeInfo) => boolean;
  readonly #lacksDevice: (info: NodeInfo) => boolean;
  readonly #awaitsReports: boolean;
  #candidates: Candidates | undefined;
  /** Nodes where a task has lacked a device. They are tried again only if no other node is left. */
  #lastCandidates: Candidates | undefined;
  /** Why no node is left. It applies to the rest of the group. */
  #refusal: string | undefined;

  constructor(task: Task, infos: ReadonlyMap<string, NodeInfo>, init: GroupInit) {
    const { failures, monotonicMs, snapshot, volumes } = init;
    this.#first = task;
    this.#infos = infos;
    this.#init = init;
    this.#pipeline = new Pipeline(task, snapshot, volumes);
    this.#isFailing = ({ node }) => failures.count(task, node.id, monotonicMs) >= FAILURES_MAX;
    this.#lacksDevice = ({ node }) => failures.lacksDevice(task, node.id);
    this.#awaitsReports = awaitsDeviceReports(task, snapshot);
  }

  includes(task: Task): boolean {
    const first = this.#first;
    // A volume on one node can rule out all others for the next task.
    if (needsVolumes(first) || followedVolumesOf(first).length > 0) return task === first;
    // The limit for each node depends on the slot whose task leaves.
    if ([first, task].some(this.#init.isLimitedSuccessor)) return task === first;
    return (
      first.serviceID === task.serviceID &&
      (first.nodeID === undefined) === (task.nodeID === undefined) &&
      first.specVersion.index === task.specVersion.index &&
      sameValue(first.endpoint, task.endpoint) &&
      sameValue(first.spec, task.spec)
    );
  }

  place(task: Task, now: string): Task {
    // A refusal would begin the wait after which a task starts elsewhere.
    if (this.#awaitsReports || this.#awaitsLooks(task)) return task;
    const place = placeOf(this.#init.snapshot, task, this.#init.newUsers);
    if (place.kind === "wait")
      return place.reason === "move" ? task : refused(task, AWAITS_COPY[place.reason], now);
    if (task.nodeID !== undefined) return this.#confirm(task, task.nodeID, now);
    const assign = (info: NodeInfo) => this.#assigned(task, info, now);
    const atHome = place.kind === "run" ? this.#placeAtHome(task, place, now) : undefined;
    if (atHome !== undefined) return atHome;
    this.#candidates ??= this.#candidatesAmong((info) => !this.#lacksDevice(info));
    const placed = this.#candidates.place(assign);
    if (placed !== undefined) return placed;
    this.#lastCandidates ??= this.#candidatesAmong(this.#lacksDevice);
    const retried = this.#lastCandidates.place(assign);
    if (retried !== undefined) return retried;
    this.#refusal ??= this.#pipeline.explain([...this.#infos.values()]);
    return refused(task, this.#refusal, now);
  }

  #awaitsLooks(task: Task): boolean {
    const { snapshot, lookWaits, monotonicMs } = this.#init;
    return awaitsLooks(snapshot, task) && !lookWaits.isOver(task.id, LOOKS_MS_MAX, monotonicMs);
  }

  /** Puts the task on a node with its local volumes, or lets it wait for one. Undefined if any node will do. */
  #placeAtHome(task: Task, place: TaskPlace & { kind: "run" }, now: string): Task | undefined {
    const { waits, monotonicMs } = this.#init;
    const assign = (info: NodeInfo) => this.#assigned(task, info, now);
    for (const [rank, nodes] of [place.nodes, ...place.fallbacks].entries()) {
      const infos = new Set(nodes.flatMap(({ id }) => this.#infos.get(id) ?? []));
      // A task that has lacked a device there has left an empty volume.
      const isUseful = (info: NodeInfo) => !this.#lacksDevice(info) || hasClaimOn(info.node, task);
      if (![...infos].some(isUseful)) continue;
      const placed = this.#candidatesAmong((info) => infos.has(info) && isUseful(info)).place(
        assign,
      );
      if (placed !== undefined) return placed;
      if (rank > 0 || waits.isOver(task.id, place.waitMs, monotonicMs)) continue;
      const reason = this.#pipeline.explain([...infos]);
      return refused(task, `${TASK_ERRORS.awaitsHome}: ${reason}`, now);
    }
    return undefined;
  }

  #candidatesAmong(isAmong: (info: NodeInfo) => boolean): Candidates {
    return new Candidates(this.#first, {
      infos: [...this.#infos.values()],
      accepts: (info) => isAmong(info) && this.#pipeline.accepts(info),
      isFailing: this.#isFailing,
    });
  }

  /** A global service's task already has its node, which still has to accept it. */
  #confirm(task: Task, nodeID: string, now: string): Task {
    const info = this.#infos.get(nodeID);
    if (info === undefined || !this.#pipeline.accepts(info)) {
      return refused(task, this.#pipeline.explain(info === undefined ? [] : [info]), now);
    }
    const placed = this.#assigned(task, info, now);
    info.add(placed);
    return placed;
  }

  #assigned(task: Task, info: NodeInfo, now: string): Task {
    const { snapshot } = this.#init;
    const inTurn = withTurn(snapshot, assigned(task, info, now), info.node);
    const placed = withRequiredVolumes(snapshot, inTurn, info.node);
    this.#init.newUsers.add(placed);
    const volumes = this.#init.volumes.choose(task, info.node) ?? [];
    if (volumes.length === 0) return placed;
    const withVolumes = { ...placed, volumes };
    this.#init.volumes.add(withVolumes);
    return withVolumes;
  }
}

/** Sorted once for each list, which stays the same while no node changes. */
const byAge = onceForEach((nodes: readonly Node[]) =>
  nodes.toSorted((a, b) => compare(a.createdAt, b.createdAt) || compare(a.id, b.id)),
);

/** By node ID, in the order in which the nodes joined, so that equal nodes are filled in a stable order. */
export function nodeInfosOf(
  snapshot: Snapshot,
  pending: readonly Task[],
): ReadonlyMap<string, NodeInfo> {
  const leaving = leavingTasks(snapshot, pending);
  const nodes = byAge(snapshot.list("node"));
  return new Map(
    nodes.map((node) => {
      const tasks = snapshot.tasksOfNode(node.id);
      const own = leaving.size === 0 ? [] : tasks.filter((task) => leaving.has(task));
      const staying =
        own.length === 0
          ? tasks
          : tasks.map(
              (task): Task => (leaving.has(task) ? { ...task, desiredState: "shutdown" } : task),
            );
      return [node.id, new NodeInfo(node, usageOf(staying), own)];
    }),
  );
}

/** Tasks that stop before a pending task of their slot starts. They do not count for the balance between nodes. */
function leavingTasks(snapshot: Snapshot, pending: readonly Task[]): ReadonlySet<Task> {
  const waiting = pending.filter(({ desiredState }) => desiredState === "ready");
  const leaving = new Set<Task>();
  for (const [serviceID, tasks] of Map.groupBy(waiting, (task) => task.serviceID)) {
    const service = snapshot.get("service", serviceID);
    if (service !== undefined && !isStopFirst(service)) continue;
    const slots = new Set(tasks.map(({ slot, nodeID }) => slot ?? nodeID));
    for (const task of snapshot.tasksOfService(serviceID)) {
      if (slots.has(task.slot ?? task.nodeID) && holdsRoom(task)) leaving.add(task);
    }
  }
  return leaving;
}

function assigned(task: Task, info: NodeInfo, timestamp: string): Task {
  const { node } = info;
  const generic = info.genericResourcesFor(reservationsOf(task)) ?? [];
  const message =
    task.nodeID === undefined
      ? "scheduler assigned task to node"
      : "scheduler confirmed task can run on preassigned node";
  return {
    ...task,
    nodeID: node.id,
    ...present({ assignedGenericResources: generic }),
    status: { timestamp, state: "assigned", message },
  };
}

/** Returns the same task if it already has this reason, since a task may wait for days. */
function refused(task: Task, err: string, timestamp: string): Task {
  if (task.status.err === err && task.status.message === PENDING_MESSAGE) return task;
  return { ...task, status: { timestamp, state: "pending", message: PENDING_MESSAGE, err } };
}

function compare(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}
