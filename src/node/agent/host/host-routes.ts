/** The networks that this host has routes to. Overlay subnets must not overlap them. */

import { existsSync, readFileSync } from "node:fs";
import { isIPv4 } from "node:net";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { type HostRoute } from "../../../kernel/routes/network-objects.ts";
import { thisHost } from "../../../kernel/routes/this-host.ts";
import { LINK } from "../../../shared/mesh/kernel-names.ts";

/**
 * The longest prefix of a default route. VPNs often add two routes with the prefix length 1, which cover all addresses
 * together.
 */
const DEFAULT_PREFIX_MAX = 1;
/**
 * The same for IPv6. 2000::/3 is the public address space, and fc00::/7 and fd00::/8 are the unique local prefixes of
 * all sites.
 */
const DEFAULT_PREFIX6_MAX = 8;
const OWN_DEVICE = /^(weft|wv|lo$)/;
/** Link-local and multicast addresses, which exist on each link. */
const OF_A_LINK = /^(fe[89ab].|ff..):/;

/** The second file has the servers that systemd-resolved asks. */
const RESOLVERS = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];

/**
 * CIDRs of the host's IPv4 and IPv6 routes, without default routes, Weft's own devices and lo. They include the DNS
 * servers, which are mostly behind the default route. A subnet that covers one of them would break the host's name
 * resolution.
 */
export function readHostRoutes(): string[] {
  const resolvers = RESOLVERS.flatMap((path) => parseResolvers(readIfThere(path)));
  return [...new Set([...networksOf(thisHost.routes()), ...resolvers])];
}

/** An IPv6 route that rejects its packets mostly covers the site's whole prefix, and does not count. */
export function networksOf(routes: readonly HostRoute[]): string[] {
  const isNetwork = ({ network, prefixLength, isUnicast }: HostRoute) =>
    isOfIPv6(network)
      ? prefixLength > DEFAULT_PREFIX6_MAX && isUnicast && !OF_A_LINK.test(network)
      : prefixLength > DEFAULT_PREFIX_MAX;
  return routes
    .filter((route) => isNetwork(route) && !route.devices.some((name) => OWN_DEVICE.test(name)))
    .map(({ network, prefixLength }) => `${network}/${prefixLength}`);
}

/** Whether this host has a default route for IPv4 or IPv6. The tunnel's route is only for replies. */
export function hasDefaultRoute(routes = thisHost.routes()): boolean {
  return routes.some(
    ({ prefixLength, isUnicast, devices }) =>
      prefixLength === 0 && isUnicast && !devices.includes(LINK) && !devices.includes("lo"),
  );
}

function readIfThere(path: string): string {
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}

/**
 * The IPv4 servers in resolv.conf. IPv6 servers are ignored, because the cluster's IPv6 prefixes are random and overlap
 * with no others.
 */
export function parseResolvers(text: string): string[] {
  const addresses = [...text.matchAll(/^[ \t]*nameserver[ \t]+(\S+)/gm)].map(
    ([, address = ""]) => address,
  );
  return addresses.filter(isIPv4).map((address) => `${address}/32`);
}
