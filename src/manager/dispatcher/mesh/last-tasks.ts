/**
 * Tasks that still get new connections although they must stop. With the order stop-first, no task serves between the
 * end of the old ones and the start of the new ones. An old task stops only when its connections are done, which may
 * take long. So the last serving tasks keep accepting clients meanwhile (docs/internals/decisions/0020). Pure.
 */

import { presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { isInPhase, isWanted, phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { Snapshot } from "../../store/store.ts";
import { guarded, type OnDamage } from "../damaged-objects.ts";
import type { EndpointEvidence, LastTasks } from "./endpoint-state.ts";
import type { MeshChange } from "./mesh-change.ts";

/** The fields that decide whether a task serves. */
export interface ServingFacts extends Pick<EndpointEvidence, "lost"> {
  readonly onDamage?: OnDamage;
}

export function updateLast(
  before: LastTasks,
  snapshot: Snapshot,
  facts: ServingFacts,
  change: MeshChange,
): LastTasks {
  const serviceIDs =
    change === "all"
      ? new Set(snapshot.list("task").map(({ serviceID }) => serviceID))
      : change.serviceIDs;
  const kept = [...before.values()].filter(
    ({ serviceID }) => change !== "all" && !serviceIDs.has(serviceID),
  );
  const found = Array.from(serviceIDs, (id) =>
    guarded(facts.onDamage, `service ${id}`, [], () => lastOfService(snapshot, id, facts)),
  ).flat();
  return new Map([...kept, ...found].map((task) => [task.id, task]));
}

/** Nodes with a task in only one of the two sets. */
export function nodesBetween(a: LastTasks, b: LastTasks): readonly string[] {
  const only = (one: LastTasks, other: LastTasks) =>
    [...one.values()].filter(({ id }) => !other.has(id));
  return [...only(a, b), ...only(b, a)].flatMap(({ nodeID = [] }) => nodeID);
}

/** None if no successor is planned, as when the service is removed. */
function lastOfService(
  snapshot: Snapshot,
  serviceID: string,
  { lost }: ServingFacts,
): readonly Task[] {
  const tasks = snapshot.tasksOfService(serviceID);
  // The usual case.
  if (tasks.every((task) => phaseOf(task) !== "stopping")) return [];
  const nodeOf = ({ nodeID }: Task) => snapshot.get("node", nodeID ?? "");
  const serving = tasks.filter((task) => {
    const { state, unhealthy } = task.status;
    const isDown = presenceOf(task, nodeOf(task)) !== "present";
    return state === "running" && unhealthy !== true && !lost.has(task.id) && !isDown;
  });
  // A successor without a node may get one when this task has made room.
  const hasSuccessor = tasks.some((task) => isInPhase(task, "pending", "starting", "running"));
  if (serving.some(isWanted) || !hasSuccessor) return [];
  return serving.filter(
    (task) =>
      // The mesh has no connections for a task without a network. On the host's network it would wait for the host's own
      // connections.
      task.networksAttachments.length > 0 &&
      task.status.renewed !== true &&
      task.isReleased !== true,
  );
}
