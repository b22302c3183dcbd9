/** Says why a task was given up. The task keeps the sentence, because its node's state changes when the node returns. */
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { isDrainedOrGone, nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import { patienceMsOf } from "../../../shared/cluster/nodes/patience.ts";
import type { Node, Task } from "../../../shared/cluster/objects.ts";
import { failoverOf } from "../../../shared/cluster/tasks/failover.ts";
import { findCluster } from "../../store/queries/finders.ts";
import type { Snapshot } from "../../store/store.ts";

export function absenceText(snapshot: Snapshot, task: Task, node: Node): string {
  const name = node.spec.name ?? node.description?.hostname ?? node.id;
  if (node.description?.isShuttingDown === true) return `${name} was shut down`;
  const { kind } = nodeStateOf(node);
  if (kind === "daemon away") return `the task and the daemon of ${name} did not answer`;
  if (kind !== "unreachable") return `the Docker Engine of ${name} did not answer`;
  // The user has ended the wait.
  if (isDrainedOrGone(node)) return `${name} did not answer, and was drained`;
  const wait = failoverOf(task, node);
  if (LABELS.failover.isSet(task.serviceAnnotations.labels))
    return `${name} did not answer (${LABELS.failover.name}=${wait.text})`;
  const waitMs = Math.max(wait.ms, patienceMsOf(findCluster(snapshot)?.spec));
  return `${name} did not answer for ${Math.round(waitMs / 1_000)} s`;
}
