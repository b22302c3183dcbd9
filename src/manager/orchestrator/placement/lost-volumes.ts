/** Finds the tasks that cannot keep a cluster volume: a user has drained it, or it was given away in their absence. */

import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task, Volume, VolumeAttachment } from "../../../shared/cluster/objects.ts";
import { isInPhase } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { allowsUse, volumeUseOf } from "../../../shared/cluster/volumes/volume-access.ts";
import type { Snapshot } from "../../store/store.ts";
import { isDirty, type PlacementRules, type ServiceContext } from "../service-context.ts";
import { slotKeyOf } from "../slots/slots.ts";

interface MountingTask {
  readonly task: Task;
  readonly attachment: VolumeAttachment;
}

/** Adds the rule that a task has to stop when it has lost a volume. */
export function withVolumes(
  context: ServiceContext,
  snapshot: Snapshot,
  rules: PlacementRules,
): PlacementRules {
  let users: ReadonlyMap<string, readonly MountingTask[]> | undefined;
  const hasLost = (task: Task, attachment: VolumeAttachment) => {
    const volume = snapshot.get("volume", attachment.id);
    if (volume === undefined) return false;
    if (volume.spec.availability === "drain") return true;
    if (task.orchestration?.wasAway !== true || !usesItsVolumes(context, task)) return false;
    if (wasDetached(task, volume)) return true;
    users ??= usersByVolume(context, snapshot);
    const rivals = (users.get(volume.id) ?? []).filter((user) => isRival(context, task, user.task));
    const uses = rivals.map((rival) => volumeUseOf(rival.task, rival.attachment));
    return !allowsUse(volume.spec.accessMode, volumeUseOf(task, attachment), uses);
  };
  return {
    ...rules,
    mustLeave: (task) =>
      task.volumes?.some((attachment) => hasLost(task, attachment)) === true ||
      rules.mustLeave(task),
  };
}

/** Whether the plugin took the volume from under the running task. Its mount stays broken if the volume comes back. */
function wasDetached(task: Task, { publishStatus = [] }: Volume): boolean {
  const status = publishStatus.find(({ nodeID }) => nodeID === task.nodeID);
  return task.status.state === "running" && status?.state !== "published";
}

/** Whether the other task keeps a volume against the returned one. Its own replacement does so only in an update. */
function isRival(context: ServiceContext, returned: Task, other: Task): boolean {
  if (other.serviceID !== returned.serviceID || slotKeyOf(other) !== slotKeyOf(returned))
    return true;
  return isDirty(context, returned) && !isDirty(context, other);
}

function usersByVolume(context: ServiceContext, snapshot: Snapshot) {
  const users = snapshot
    .list("task")
    .filter((task) => task.volumes !== undefined && usesItsVolumes(context, task))
    .flatMap(
      (task) => task.volumes?.map((attachment): MountingTask => ({ task, attachment })) ?? [],
    );
  return Map.groupBy(users, ({ attachment }) => attachment.id);
}

function usesItsVolumes({ nodes }: ServiceContext, task: Task): boolean {
  return isInPhase(task, "pending", "starting", "running") && presenceIn(nodes, task) !== "absent";
}
