/** Decides which changes in the store matter to the orchestrator. */

import { onceForEach } from "../../base/data/memo.ts";
import {
  isExpectedBack,
  nodeStateOf,
  servesNothing,
} from "../../shared/cluster/nodes/node-state.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type ServiceMode,
  type Task,
  type Volume,
} from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { hasEnded, isPrepared } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { mayChangeTwins } from "../../shared/cluster/volumes/twin-tasks.ts";
import { begunMove } from "../store/queries/rebalancing.ts";
import { changesRestores } from "../store/records/snapshot-records.ts";
import type { Change, Snapshot } from "../store/store.ts";
import { servicesWriting } from "./placement/databases.ts";
import { isStoppingWriter, mayAwaitWriter } from "./placement/volume-guard.ts";
import { isRefused } from "./updates/missing-room.ts";

/** The services to plan again after a change. */
export function servicesConcernedBy(change: Change, snapshot: Snapshot): readonly string[] {
  switch (change.kind) {
    case "service":
      return [change.object.id];
    case "task":
      return change.action === "update" && !changesPlan(change.object, change.old)
        ? []
        : [
            change.object.serviceID,
            ...releasedBy(change, snapshot),
            ...otherWritersOf(change.object, snapshot),
          ];
    case "node": {
      // From here on a refused task counts as hopeless, whichever service it belongs to.
      const before = change.action === "update" ? change.old : change.object;
      if (isExpectedBack(before) && !snapshot.list("node").some(isExpectedBack))
        return snapshot.list("service").map(({ id }) => id);
      if (change.action === "update" && isSameToTasks(change.object, change.old)) return [];
      const here = snapshot.tasksOfNode(change.object.id).map(({ serviceID }) => serviceID);
      const global = snapshot.list("service").filter(({ spec }) => isOnEveryNode(spec.mode));
      return [...here, ...global.map(({ id }) => id)];
    }
    case "cluster": {
      const clusters = change.action === "update" ? [change.old, change.object] : [];
      const frozen = (change.object.volumeMoves ?? [])
        .filter(({ phase }) => phase === "stopping")
        .flatMap(({ from }) => snapshot.tasksOfNode(from.nodeID).map(({ serviceID }) => serviceID));
      return [...clusters.flatMap((cluster) => begunMove(cluster)?.serviceID ?? []), ...frozen];
    }
    case "secret":
      return changesRestores(change) ? snapshot.list("service").map(({ id }) => id) : [];
    case "network":
    case "config":
    case "attachment":
      return [];
    case "volume":
      // A drained volume's tasks have to leave it.
      return change.object.spec.availability === "drain" ? usersOf(change.object, snapshot) : [];
  }
}

/** The services that may have waited for the task to stop writing. */
function releasedBy(change: Change & { kind: "task" }, snapshot: Snapshot): readonly string[] {
  if (change.action !== "update" || !hasEnded(change.object) || !isStoppingWriter(change.old))
    return [];
  return awaitingWriters(snapshot.list("task"));
}

/** The services that write to the task's mounts. The task may be their twin, or decide whether they are databases. */
function otherWritersOf({ spec }: Task, snapshot: Snapshot): readonly string[] {
  return servicesWriting(snapshot, spec)
    .filter(
      ({ id, declaredMounts }) =>
        declaredMounts || snapshot.tasksOfService(id).some(mayAwaitWriter),
    )
    .map(({ id }) => id);
}

const awaitingWriters = onceForEach((tasks: readonly Task[]) => [
  ...new Set(tasks.filter(mayAwaitWriter).map(({ serviceID }) => serviceID)),
]);

function usersOf({ id, publishStatus = [] }: Volume, snapshot: Snapshot): readonly string[] {
  return publishStatus
    .flatMap(({ nodeID }) => snapshot.tasksOfNode(nodeID))
    .filter(({ volumes = [] }) => volumes.some((volume) => volume.id === id))
    .map(({ serviceID }) => serviceID);
}

function isOnEveryNode({ global, globalJob }: ServiceMode): boolean {
  return global !== undefined || globalJob !== undefined;
}

/**
 * Whether the change matters to the orchestrator. Other components handle the steps before a task runs, except where
 * its predecessor waits for it.
 */
export function changesPlan(task: Task, old: Task): boolean {
  if (task.desiredState !== old.desiredState) return true;
  if (task.orchestration?.isDismissed !== old.orchestration?.isDismissed) return true;
  if (isRefused(task) !== isRefused(old) || isPrepared(task) !== isPrepared(old)) return true;
  const { state, unhealthy, fullNetworks, findings } = task.status;
  if (!sameValue(fullNetworks, old.status.fullNetworks)) return true;
  if (unhealthy !== old.status.unhealthy) return true;
  if (mayChangeTwins(task, old)) return true;
  const isAwaited = task.orchestration?.awaitedPorts !== undefined;
  if (isAwaited && !sameValue(findings?.listening, old.status.findings?.listening)) return true;
  return state !== old.status.state && isTaskStateAtLeast(state, "running");
}

/** Whether the waits for the node continue. They do when a suspected node is down, or fails in another way. */
export function isAsReachable(node: Node, old: Node): boolean {
  const [isLost, wasLost] = [node, old].map((each) => servesNothing(nodeStateOf(each)));
  if (isLost || wasLost) return isLost === wasLost;
  return (
    node.status.state === old.status.state && sameValue(node.status.lostTasks, old.status.lostTasks)
  );
}

/** Whether a node's change matters to no task. */
export function isSameToTasks(node: Node, old: Node): boolean {
  return (
    isAsReachable(node, old) &&
    nodeStateOf(node).kind === nodeStateOf(old).kind &&
    node.status.addr === old.status.addr &&
    node.status.state === old.status.state &&
    sameValue(node.spec, old.spec) &&
    sameValue(node.description, old.description)
  );
}
