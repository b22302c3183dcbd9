/** The MTU for tasks: that of the mesh's tunnel, or derived from the uplink's. */
import { readFile } from "node:fs/promises";
import { listLinks } from "../../kernel/routes/list-network.ts";
import type { Link } from "../../kernel/routes/network-objects.ts";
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
  return smallestMTU(links, uplinks(await readFile("/proc/net/route", "utf8"))) - VXLAN_OVERHEAD;
}

/**
 * The links with the default route in /proc/net/route. Without one, all links to other hosts that have a route.
 */
export function uplinks(routes: string): readonly string[] {
  const rows = routes
    .split("\n")
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
    .filter((row) => row.length >= 8);
  const names = (found: readonly string[][]) => [...new Set(found.map((row) => row[0] ?? ""))];
  const byDefault = rows.filter((row) => row[1] === "00000000" && row[7] === "00000000");
  if (byDefault.length > 0) return names(byDefault);
  return names(rows).filter((name) => !INNER_LINK.test(name));
}

/** The smallest MTU of the links with these names. Ethernet's if there is none. */
export function smallestMTU(
  links: readonly Pick<Link, "name" | "mtu">[],
  names: readonly string[],
): number {
  const found = links.filter(({ name }) => names.includes(name)).map(({ mtu }) => mtu);
  return found.length === 0 ? MTU_DEFAULT : Math.min(...found);
}
