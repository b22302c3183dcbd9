/** In an encrypted cluster, no kernel has a plain tunnel to a peer, and all nodes get each other's keys. */
import type { Cluster } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { haveTunnel } from "../packets.ts";
import { type Check, Violation } from "./check.ts";

export function tunnels(cluster: Cluster): Check {
  return {
    name: "encrypted tunnels",
    always() {
      const plain = cluster.isEncrypted && cluster.nodes.find(hasPlainTunnel);
      if (plain) throw new Violation(`${plain.name} has an unencrypted tunnel`);
    },
    settled: () => missingTunnel(cluster.nodes),
  };
}

/** Undefined if each of these nodes has a tunnel to all others. */
export function missingTunnel(nodes: readonly SimNode[]): string | undefined {
  for (const node of nodes) {
    const other = nodes.find((each) => !haveTunnel(node, each));
    if (other !== undefined) return `${node.name} and ${other.name} lack each other's keys`;
  }
  return undefined;
}

function hasPlainTunnel({ kernel: { view } }: SimNode): boolean {
  if (view === undefined || view.peers.length === 0) return false;
  return [view, ...(view.networks ?? [])].some(({ encrypted }) => encrypted !== true);
}
