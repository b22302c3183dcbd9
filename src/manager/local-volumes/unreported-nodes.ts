/** A manager that starts alone may have an old store. Writers that stay then wait for the nodes' reports. */

import { defined, present } from "../../base/data/defined.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Exemption, Node, Task, VolumeClaim } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { laterNodeOf } from "./rejoined-hosts.ts";
import { claimKeyOf, claimKeysOn, placedClaims } from "./volume-claims.ts";
import { volumePolicyOf } from "./volume-policy.ts";

/**
 * Each start doubts all replicas anew. A node that is down in an old store may have returned and taken one of them. The
 * waits of a restore outlast later starts.
 */
export function awaitReports(tx: Transaction, mayBeOld: boolean): void {
  const replicas = placedClaims(tx).map(({ claim }) => replicaOf(claim));
  for (const node of tx.list("node").filter(({ description }) => description !== undefined)) {
    const known = node.unreported ?? { revision: tx.revision, exemptions: [], only: [] };
    const only = node.status.state === "down" && known.only ? replicas : undefined;
    const exemptions = known.exemptions.filter(({ service }) => service === undefined);
    const isOrdinary =
      !mayBeOld && (node.unreported === undefined || node.unreported.isOrdinary === true);
    const flags = { ...defined({ only }), ...present({ isOrdinary }) };
    tx.put("node", { ...node, unreported: { revision: known.revision, exemptions, ...flags } });
  }
}

/** Turns an ordinary start into a restore, because a report has proved the store old. */
export function distrustStore(tx: Transaction): void {
  for (const node of tx.list("node")) {
    if (node.unreported?.isOrdinary !== true) continue;
    const { isOrdinary: _before, ...unreported } = node.unreported;
    tx.put("node", { ...node, unreported });
  }
}

/** Those of the writers that have their data on the node. */
export function claimedOn(node: Node, writers: readonly VolumeClaim[]): readonly VolumeClaim[] {
  return writers.filter((writer) => claimKeysOn(node).has(claimKeyOf(writer))).map(replicaOf);
}

function replicaOf({ volume, service, slot }: VolumeClaim): VolumeClaim {
  return { volume, service, slot };
}

function without<T>(all: readonly T[], others: readonly T[]): readonly T[] {
  return all.filter((each) => !others.some((other) => sameValue(each, other)));
}

/** The nodes on which the task's replica may have written the volume without the store's knowledge. */
export function unreportedNodesFor(
  snapshot: Snapshot,
  task: Task,
  volume: string,
): readonly Node[] {
  return snapshot.list("node").filter((node) => {
    if (node.unreported === undefined || isWaived(node, volume)) return false;
    const { only } = node.unreported;
    if (only && (!includes(only, task, volume) || isHeld(node, task, volume))) return false;
    if (!meetsExpressions(task.spec.placement?.constraints, node)) return false;
    return nodeStateOf(node).kind !== "left" && laterNodeOf(snapshot, node) === undefined;
  });
}

/** Whether the node is down, and the replica's own node still holds the replica. */
function isHeld({ status, unreported }: Node, task: Task, volume: string): boolean {
  return status.state === "down" && includes(unreported?.exemptions ?? [], task, volume);
}

/** A task follows the replicas of other services that write its volume. */
function includes(replicas: readonly Exemption[], task: Task, volume: string): boolean {
  const { name } = task.serviceAnnotations;
  return replicas.some(
    (each) => each.volume === volume && (each.service !== name || each.slot === task.slot),
  );
}

/**
 * The unreported nodes for which the task waits. After an ordinary start these are the reconnecting ones. After a restore
 * a dead node counts too, but it stops neither a nightly backup nor a replica that its own node still holds.
 */
export function awaitedNodesFor(snapshot: Snapshot, task: Task, volume: string): readonly Node[] {
  const { labels } = task.serviceAnnotations;
  const policy = volumePolicyOf(snapshot, labels);
  if (policy === "leave") return [];
  const isEndless = policy === "stay" && !LABELS.schedule.isSet(labels);
  return unreportedNodesFor(snapshot, task, volume).filter((node) =>
    isEndless && node.unreported?.isOrdinary !== true
      ? !isHeld(node, task, volume)
      : nodeStateOf(node).kind === "reconnecting",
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
    const exemptions = [...known, ...without(added, known)];
    tx.put("node", { ...node, unreported: { ...node.unreported, exemptions } });
  }
}
