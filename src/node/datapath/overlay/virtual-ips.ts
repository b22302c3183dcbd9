/**
 * The endpoints of a network's virtual IPs, as one node reaches them. Equal for all local containers of the network,
 * which balance in their own namespaces. Pure.
 */

import { defined } from "../../../base/data/defined.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { addressesOf, type MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import { canonical, type LocalNetwork, type OverlayHost } from "./desired-links.ts";

/** One virtual IP with its endpoints' addresses of the same family. */
export interface VirtualIP {
  readonly address: string;
  /** Endpoints for new connections. */
  readonly live: readonly string[];
  /** Endpoints that keep their connections. */
  readonly draining: readonly string[];
  /** No endpoint is live, and the next task is starting. */
  readonly awaited?: true;
}

/** Empty before the managers have sent the network. */
export function virtualIPsOf(
  host: OverlayHost,
  { network, links }: LocalNetwork,
): readonly VirtualIP[] {
  const here = new Set(links.map(({ address }) => address));
  const isReached = (endpoint: MeshEndpoint) =>
    endpoint.nodeIndex === host.selfIndex
      ? here.has(endpoint.address)
      : host.peers.has(endpoint.nodeIndex);
  return (network?.services ?? []).flatMap(({ virtualIPs = [], endpoints, awaited }) => {
    const reached = endpoints.filter(isReached);
    return virtualIPs.map((address) => ({
      address: canonical(address),
      live: targetsOf(reached, "live", address),
      draining: targetsOf(reached, "draining", address),
      ...defined({ awaited }),
    }));
  });
}

function targetsOf(
  endpoints: readonly MeshEndpoint[],
  state: MeshEndpoint["state"],
  virtualIP: string,
): readonly string[] {
  const isOfFamily = (address: string) => isOfIPv6(address) === isOfIPv6(virtualIP);
  return endpoints
    .filter((endpoint) => endpoint.state === state)
    .flatMap((endpoint) => addressesOf(endpoint).find(isOfFamily) ?? [])
    .map(canonical);
}
