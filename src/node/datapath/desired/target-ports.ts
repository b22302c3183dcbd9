/** The ports at which the mesh and the proxies reach each endpoint. Pure. */

import { targetFor } from "../../../shared/cluster/routes/route-targets.ts";
import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import { targetPortOf } from "../../../shared/mesh/mesh.ts";
import type { MeshView } from "./mesh-view.ts";

export interface TargetPorts {
  /** As "10.255.0.9 . tcp . 80", IPv4 and IPv6. Without host-mode ports, which only their own node forwards. */
  readonly targets: readonly string[];
  /** Those of host names, as "10.255.0.9 . 80". */
  readonly proxied: readonly string[];
}

/** In loops, because there may be a hundred thousand endpoints. */
export function targetPorts({ services, subnet, subnet6 }: MeshView): TargetPorts {
  const targets = new Set<string>();
  const proxied = new Set<string>();
  for (const { ports, endpoints, routes = [] } of services) {
    for (const endpoint of endpoints) {
      const { address, ipv6Ports } = endpoint;
      const address6 = subnet6 && ipv6Ports && ipv6Of(subnet6, subnet, address);
      for (const port of ports) {
        const target = targetPortOf(endpoint, port);
        if (target === undefined) continue;
        targets.add(`${address} . ${port.protocol} . ${target}`);
        if (address6) targets.add(`${address6} . ${port.protocol} . ${target}`);
      }
      for (const route of routes) {
        const target = targetFor(route, endpoint);
        if (target === undefined) continue;
        targets.add(`${address} . tcp . ${target.port}`);
        proxied.add(`${address} . ${target.port}`);
      }
    }
  }
  return { targets: [...targets], proxied: [...proxied] };
}
