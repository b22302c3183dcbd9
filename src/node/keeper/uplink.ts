/** The MTU for tasks: that of the mesh's tunnel, or derived from the uplink's. */
import { isOfIPv6 } from "../../base/net/ip-address.ts";
import { listLinks } from "../../kernel/routes/list-network.ts";
import type { HostRoute, Link } from "../../kernel/routes/network-objects.ts";
import { thisHost } from "../../kernel/routes/this-host.ts";
import { readSysctl } from "../../kernel/system/sysctl.ts";
import { LINK, VXLAN_OVERHEAD } from "../../shared/mesh/kernel-names.ts";

const MTU_DEFAULT = 1500;

/** Links to containers of this host, and the mesh's own. None of them leads to other hosts. */
export const INNER_LINK =
  /^(lo|docker|br-|virbr|veth|weft|wv|wc|vx|w[bx][0-9a-f]{6}$|wo[0-9a-f]{12}$)/;

/** The kernel's setting for the tunnel's MTU, which saves a list of all links. It exists if the tunnel has IPv6. */
const TUNNEL_MTU = `net/ipv6/conf/${LINK}/mtu`;

/** The MTU of the mesh's tunnel, or the one that it will have over IPv4. */
export async function tunnelMTU(): Promise<number> {
  const known = readSysctl(TUNNEL_MTU);
  if (known !== undefined) return Number(known);
  const links = await listLinks();
  const tunnel = links.find(({ name }) => name === LINK);
  if (tunnel !== undefined) return tunnel.mtu;
  return smallestMTU(links, uplinks(thisHost.routes())) - VXLAN_OVERHEAD;
}

/** The links of the IPv4 default routes. Without one, all links to other hosts that have an IPv4 route. */
export function uplinks(routes: readonly HostRoute[]): readonly string[] {
  const ipv4 = routes.filter(({ network }) => !isOfIPv6(network));
  const names = (found: typeof routes) => [...new Set(found.flatMap(({ devices }) => devices))];
  const byDefault = names(ipv4.filter(({ prefixLength }) => prefixLength === 0));
  return byDefault.length > 0 ? byDefault : names(ipv4).filter((name) => !INNER_LINK.test(name));
}

/** The smallest MTU of the links with these names. Ethernet's if there is none. */
export function smallestMTU(
  links: readonly Pick<Link, "name" | "mtu">[],
  names: readonly string[],
): number {
  const found = links.filter(({ name }) => names.includes(name)).map(({ mtu }) => mtu);
  return found.length === 0 ? MTU_DEFAULT : Math.min(...found);
}
