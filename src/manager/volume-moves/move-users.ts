/** Finds the tasks and services that a move of local volumes concerns. Pure. */

import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Service,
  type Task,
} from "../../shared/cluster/objects.ts";
import { hasEnded, isInPhase } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { isBoundPath } from "../../shared/cluster/volumes/copy-records.ts";
import {
  followedVolumesOf,
  followsVolumes,
  hasVolume,
  isLocalVolume,
} from "../../shared/cluster/volumes/local-volumes.ts";
import { isCopier, mountsAny } from "../local-volumes/move-marks.ts";
import { claimantOf, serviceOf } from "../local-volumes/volume-claims.ts";
import type { Snapshot } from "../store/store.ts";

/** The node's tasks that mount one of the volumes and have not ended, stopping ones included. */
export function usersOn(
  snapshot: Snapshot,
  nodeID: string,
  volumes: readonly string[],
): readonly Task[] {
  return snapshot
    .tasksOfNode(nodeID)
    .filter((task) => !hasEnded(task) && mountsAny(task, { volumes }) && !isCopier(snapshot, task));
}

/** The services that use the node's copies, or would with their next task. */
export function servicesOn(
  snapshot: Snapshot,
  node: Node,
  volumes: readonly string[],
): readonly Service[] {
  const users = usersOn(snapshot, node.id, volumes);
  const claims = (node.volumeClaims ?? []).filter(({ volume }) => volumes.includes(volume));
  return snapshot.list("service").filter(({ id, spec }) => {
    if (isCopier(snapshot, { serviceID: id })) return false;
    if (users.some(({ serviceID }) => serviceID === id)) return true;
    if (claims.some(({ service }) => service === spec.name)) return true;
    if (
      snapshot.tasksOfService(id).some((task) => isInPhase(task, "pending", "starting", "running"))
    )
      return false;
    const { containerSpec, placement } = spec.taskTemplate;
    const mounts = (containerSpec.mounts ?? []).filter(isLocalVolume);
    return (
      mounts.some(({ source = "" }) => volumes.includes(source)) &&
      meetsExpressions(placement?.constraints, node)
    );
  });
}

/** The node's named volumes that tasks follow, in the groups that have to move together. */
export function volumeGroupsOn(snapshot: Snapshot, node: Node): readonly (readonly string[])[] {
  const ofTasks = snapshot
    .tasksOfNode(node.id)
    .filter((task) => isInPhase(task, "pending", "starting", "running"))
    .map((task) => followedVolumesOf(task).map(({ name }) => name));
  // A service that has become a cache still has its claims.
  const followed = (node.volumeClaims ?? []).filter((claim) =>
    followsVolumes(serviceOf(snapshot, claim)?.spec.labels ?? {}),
  );
  const ofClaims = Array.from(Map.groupBy(followed, claimantOf).values(), (claims) =>
    claims.map(({ volume }) => volume),
  );
  let groups: readonly (readonly string[])[] = [];
  for (const all of [...ofTasks, ...ofClaims]) {
    const names = all.filter((name) => !isBoundPath(name));
    const joined = groups.filter((group) => names.some((name) => group.includes(name)));
    const others = groups.filter((group) => !joined.includes(group));
    groups = [...others, [...new Set([...names, ...joined.flat()])].sort()];
  }
  // A task's volume that the node does not list has a plugin or a network address.
  return groups
    .map((group) => group.filter((name) => hasVolume(node, name) !== false))
    .filter(({ length }) => length > 0);
}

/** Whether the task's node has received it. */
export function isPlaced({ status }: Task): boolean {
  return isTaskStateAtLeast(status.state, "assigned");
}
