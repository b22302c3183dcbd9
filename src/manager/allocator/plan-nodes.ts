/** Plans the numbers and ingress addresses of nodes. */

import { defined } from "../../base/data/defined.ts";
import { isWithin, withoutPrefixLength } from "../../base/net/ip-address.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import { NODE_INDEX_MAX } from "../../shared/mesh/mesh.ts";
import { findIngressNetwork } from "../store/queries/finders.ts";
import type { Snapshot } from "../store/store.ts";
import type { BacklogView } from "./backlog.ts";
import type { NetworkPools } from "./network-pools.ts";
import type { Problems } from "./problems.ts";

const ALL_CURRENT = { nodes: [], mustCheckNodes: false };

/** Returns the changed nodes. `mustCheckNodes` is true if a node lacked its number or address, so the next pass looks again. */
export function planNodes(
  snapshot: Snapshot,
  pools: NetworkPools,
  backlog: BacklogView,
  problems: Problems,
): { readonly nodes: readonly Node[]; readonly mustCheckNodes: boolean } {
  if (!backlog.mustCheckNodes) return ALL_CURRENT;
  const network = findIngressNetwork(snapshot);
  const nodes = snapshot.list("node");
  const subnets = network?.ipam.config.map(({ subnet }) => subnet) ?? [];
  const isCurrent = ({ index, ingressAddress }: Node) =>
    index !== undefined &&
    ingressAddress !== undefined &&
    (network === undefined || subnets.some((subnet) => isWithin(ingressAddress, subnet)));
  if (nodes.every(isCurrent)) return ALL_CURRENT;
  const ingress = network && pools.of(network);
  const taken = new Set(nodes.map(({ index }) => index));
  let next = 1;
  const changed: Node[] = [];
  for (const node of nodes) {
    let { index } = node;
    if (index === undefined) {
      while (taken.has(next)) next++;
      // Conntrack zones and packet marks have no more numbers.
      if (next <= NODE_INDEX_MAX) index = next++;
      else problems.add(`node ${node.id}`, `all of the ${NODE_INDEX_MAX} node numbers are in use`);
    }
    const old = node.ingressAddress;
    // The ingress network may have been replaced by one with another subnet.
    const isStill = old !== undefined && (ingress === undefined || ingress.holds(old));
    const ingressAddress = isStill ? old : ingress?.take("nodes")?.map(withoutPrefixLength)[0];
    if (ingressAddress === undefined && ingress !== undefined) {
      problems.add(`node ${node.id}`, ingress.retention("nodes") ?? ingress.exhausted);
    }
    if (index === node.index && ingressAddress === node.ingressAddress) continue;
    changed.push({
      ...node,
      ...defined({ index, ingressAddress }),
    });
  }
  return { nodes: changed, mustCheckNodes: true };
}
