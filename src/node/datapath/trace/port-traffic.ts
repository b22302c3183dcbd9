/** Traffic of published ports by endpoint: sums by address, with the names from the view. Pure. */

import { flowKey } from "../../../kernel/conntrack/flow-counts.ts";
import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import type { MeshPort } from "../../../shared/mesh/mesh.ts";
import type { FlowTotals } from "../conntrack/flow-ledger.ts";
import type { MeshView } from "../desired/mesh-view.ts";

export interface PortTraffic {
  readonly ports: readonly EndpointTraffic[];
  /** How often the kernel reported more than could be read. Some flows are missing then. */
  readonly losses: number;
}

/** Traffic between this node's clients and one endpoint of a port. */
export interface EndpointTraffic extends Pick<MeshPort, "protocol" | "publishedPort" | "sharer"> {
  /** Undefined for host-mode ports. */
  readonly serviceName?: string;
  readonly taskID: string;
  readonly totals: FlowTotals;
}

/** Leaves out endpoints without traffic. */
export function portTraffic(
  view: MeshView,
  totals: ReadonlyMap<string, FlowTotals>,
): readonly EndpointTraffic[] {
  const found: EndpointTraffic[] = [];
  const add = (
    { protocol, publishedPort, sharer = 0 }: MeshPort,
    { taskID, address }: { readonly taskID: string; readonly address: string },
    named: { readonly serviceName?: string } = {},
  ) => {
    const sums = addressesOf(view, address).flatMap(
      (one) => totals.get(flowKey(protocol, publishedPort, one)) ?? [],
    );
    const [first, ...others] = sums;
    if (first === undefined) return;
    const port = { protocol, publishedPort, ...(sharer === 0 ? {} : { sharer }) };
    found.push({ ...port, ...named, taskID, totals: others.reduce(sum, first) });
  };
  for (const port of view.hostPorts) add(port, port);
  for (const { serviceName, ports, endpoints } of view.services) {
    for (const port of ports) {
      for (const endpoint of endpoints) add(port, endpoint, { serviceName });
    }
  }
  return found;
}

function addressesOf({ subnet, subnet6 }: MeshView, address: string): readonly string[] {
  return subnet6 === undefined ? [address] : [address, ipv6Of(subnet6, subnet, address)];
}

function sum(a: FlowTotals, b: FlowTotals): FlowTotals {
  return {
    connections: a.connections + b.connections,
    receivedPackets: a.receivedPackets + b.receivedPackets,
    receivedBytes: a.receivedBytes + b.receivedBytes,
    sentPackets: a.sentPackets + b.sentPackets,
    sentBytes: a.sentBytes + b.sentBytes,
  };
}
