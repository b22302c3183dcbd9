/** A manager that starts alone may have an old store. Writers that stay then wait for the nodes' reports. */

import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Exemption, Node, Task } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { laterNodeOf } from "./rejoined-hosts.ts";
import { volumePolicyOf } from "./volume-policy.ts";

/** The nodes on which the task's replica may have written the volume without the store's knowledge. */
export function unreportedNodesFor(
  snapshot: Snapshot,
  task: Task,
  volume: string,
): readonly Node[] {
  const { name } = task.serviceAnnotations;
  const isHeldElsewhere = (each: Exemption) =>
    each.volume === volume && (each.service !== name || each.slot === task.slot);
  return snapshot.list("node").filter((node) => {
    if (node.unreported === undefined || isWaived(node, volume)) return false;
    if (!meetsExpressions(task.spec.placement?.constraints, node)) return false;
    const { kind } = nodeStateOf(node);
    if (kind === "left" || laterNodeOf(snapshot, node) !== undefined) return false;
    // The node that holds the replica may have returned to a snapshot together with the store.
    return node.status.state !== "down" || !node.unreported.exemptions.some(isHeldElsewhere);
  });
}

/** The unreported nodes for which the task waits. A dead node must not stop a nightly backup. */
export function awaitedNodesFor(snapshot: Snapshot, task: Task, volume: string): readonly Node[] {
  const { labels } = task.serviceAnnotations;
  const policy = volumePolicyOf(snapshot, labels);
  if (policy === "leave") return [];
  const isEndless = policy === "stay" && !LABELS.schedule.isSet(labels);
  return unreportedNodesFor(snapshot, task, volume).filter(
    (node) => isEndless || nodeStateOf(node).kind === "reconnecting",
  );
}

/** Whether a user has chosen to continue without the node's report on the volume. */
export function isWaived({ unreported }: Node, volume: string): boolean {
  return unreported?.exemptions.some((each) => sameValue(each, { volume })) === true;
}

/** Ends the waits for these nodes, or for all. */
export function exempt(
  tx: Transaction,
  added: readonly Exemption[],
  nodeIDs?: ReadonlySet<string>,
): void {
  for (const node of tx.list("node")) {
    if (node.unreported === undefined || nodeIDs?.has(node.id) === false) continue;
    const known = node.unreported.exemptions;
    const exemptions = [...known, ...added.filter((a) => !known.some((b) => sameValue(a, b)))];
    tx.put("node", { ...node, unreported: { ...node.unreported, exemptions } });
  }
}
