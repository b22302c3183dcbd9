/** The nodes' addresses and public keys for encrypted tunnels, from the store. Pure. */
import { isDeepStrictEqual } from "node:util";
import {
  isDownOrSuspected,
  nodeStateOf,
  servesNothing,
} from "../../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import type { KeyedNode } from "../../../shared/mesh/tunnel-peers.ts";
import type { TunnelKeys } from "../../../shared/protocol/assignment.ts";
import { wantedGeneration } from "../../store/queries/encryption.ts";
import { findCluster } from "../../store/queries/finders.ts";
import { dataPathAddrOf } from "../../store/queries/underlay.ts";
import type { Snapshot } from "../../store/store.ts";

/** Undefined if the cluster never had an encrypted network. Unchanged nodes are the same objects as before. */
export function updateTunnelKeys(
  before: TunnelKeys | undefined,
  snapshot: Snapshot,
): TunnelKeys | undefined {
  const cluster = findCluster(snapshot);
  if (cluster?.tunnelKeys === undefined) return undefined;
  const { dataPathPort: port } = cluster;
  const generation = wantedGeneration(snapshot, cluster);
  const nodes = new Map<string, KeyedNode>();
  const able = snapshot
    .list("node")
    .filter(
      (node) => node.description?.encryption !== undefined && nodeStateOf(node).kind !== "left",
    );
  const owners = ownersOf(able);
  for (const node of generation === 0 ? [] : able) {
    const [known, next] = [before?.nodes.get(node.id), keyedNode(node, owners)];
    nodes.set(node.id, known !== undefined && isDeepStrictEqual(known, next) ? known : next);
  }
  const next = { generation, port, nodes };
  return isDeepStrictEqual(before, next) ? before : next;
}

/**
 * The node of each address: the oldest one that is up. Nodes announce their own addresses. A compromised one must not get
 * the packets of another, and a host that joined again takes its address over when its old node is down.
 */
function ownersOf(nodes: readonly Node[]): ReadonlyMap<string, Node> {
  const owners = new Map<string, Node>();
  for (const node of nodes.toSorted((a, b) => Date.parse(a.createdAt) - Date.parse(b.createdAt))) {
    const address = dataPathAddrOf(node.status);
    const known = owners.get(address);
    if (known === undefined || isDownOrSuspected(known)) owners.set(address, node);
  }
  return owners;
}

function keyedNode(node: Node, owners: ReadonlyMap<string, Node>): KeyedNode {
  const { id, status, description } = node;
  const { keys = [], sendsWith = 0 } = description?.encryption ?? {};
  const address = dataPathAddrOf(status);
  return {
    nodeID: id,
    address,
    keys: new Map(keys.map(({ generation, publicKey }) => [generation, publicKey])),
    sendsWith,
    isDown: servesNothing(nodeStateOf(node)) || owners.get(address)?.id !== id,
  };
}
