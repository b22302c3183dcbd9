/**
 * Adds IPv6 to the mesh when the first member has an IPv6 address that clients can reach. Until then no host needs
 * settings and rules for IPv6, and containers start faster.
 */

import { isOfIPv6 } from "../../base/net/ip-address.ts";
import type { Network } from "../../shared/cluster/objects.ts";
import { uniqueLocalSubnet, withSubnet6 } from "../store/initial-objects.ts";
import { findIngressNetwork } from "../store/queries/finders.ts";
import type { Snapshot } from "../store/store.ts";

/**
 * The ingress network with an IPv6 subnet. Undefined if it has one or needs none. Throws InvalidParameterError if the
 * host's routes leave no room for it.
 */
export function ingressWithIPv6(
  snapshot: Snapshot,
  hostRoutes: () => readonly string[],
): Network | undefined {
  const network = findIngressNetwork(snapshot);
  if (network === undefined || hasSubnet6(network) || !hasMemberIPv6(snapshot)) return undefined;
  return withSubnet6(network, uniqueLocalSubnet(hostRoutes()));
}

function hasSubnet6({ ipam }: Network): boolean {
  return ipam.config.some(({ subnet }) => isOfIPv6(subnet));
}

function hasMemberIPv6(snapshot: Snapshot): boolean {
  return snapshot
    .list("node")
    .some(({ description }) => description?.addresses.some(isOfIPv6) === true);
}
