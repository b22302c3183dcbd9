/**
 * The labels and availability that a host had in another cluster. `weft import` stores them as a label of the cluster,
 * by hostname, until the host joins. They are applied in the transaction that makes the node ready, so no task is
 * placed before that.
 */

import type { Node, NodeAvailability } from "../../../shared/cluster/objects.ts";
import type { Transaction } from "../store.ts";

const PREFIX = "weft.node.";

export interface ExpectedNode {
  readonly labels: Readonly<Record<string, string>>;
  readonly availability: NodeAvailability;
}

export function expectedNodeLabel(hostname: string, expected: ExpectedNode): [string, string] {
  return [`${PREFIX}${hostname}`, JSON.stringify(expected)];
}

/** The hosts that have not joined yet, from the cluster's labels. */
export function expectedHostnames(labels: object): readonly string[] {
  return Object.keys(labels).flatMap((key) =>
    key.startsWith(PREFIX) ? key.slice(PREFIX.length) : [],
  );
}

/** Applies the labels and availability that are stored for the node's hostname, and deletes them from the cluster. */
export function withExpected(tx: Transaction, node: Node): Node {
  const [cluster] = tx.list("cluster");
  const key = `${PREFIX}${node.description?.hostname}`;
  const text = cluster?.spec.labels[key];
  if (cluster === undefined || text === undefined) return node;
  const { [key]: _, ...labels } = cluster.spec.labels;
  tx.put("cluster", { ...cluster, spec: { ...cluster.spec, labels } });
  const expected = decodeExpected(text);
  if (expected === undefined) return node;
  const spec = { ...node.spec, labels: { ...expected.labels, ...node.spec.labels } };
  return { ...node, spec: { ...spec, availability: expected.availability } };
}

/** Undefined if a user has written another text there. */
function decodeExpected(text: string): ExpectedNode | undefined {
  try {
    const { labels, availability } = JSON.parse(text) as Partial<ExpectedNode>;
    const isPlain = Object.values(labels ?? {}).every((value) => typeof value === "string");
    if (labels === undefined || !isPlain) return undefined;
    return { labels, availability: availability === "pause" ? "pause" : "active" };
  } catch {
    return undefined;
  }
}
