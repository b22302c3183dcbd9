/** The MTU for tasks: that of the mesh's tunnel, or derived from the uplink's. */
import { readFile } from "node:fs/promises";
import { LINK, VXLAN_OVERHEAD } from "../../shared/mesh/kernel-names.ts";
import { ip } from "./ip.ts";

const MTU_DEFAULT = 1500;

/** Links to containers of this host, and the mesh's own. None of them leads to other hosts. */
export const INNER_LINK =
  /^(lo|docker|br-|virbr|veth|weft|wv|wc|vx|w[bx][0-9a-f]{6}$|wo[0-9a-f]{12}$)/;

/** The kernel's file for the tunnel's MTU, which saves a run of `ip`. It exists if the tunnel has IPv6. */
const TUNNEL_MTU = `/proc/sys/net/ipv6/conf/${LINK}/mtu`;

/** The MTU of the mesh's tunnel, or the one that it will have over IPv4. */
export async function tunnelMTU(): Promise<number> {
  const known = Number(await readFile(TUNNEL_MTU, "utf8").catch(() => 0));
  if (known > 0) return known;
  const shown = await ip(["-json", "link", "show"]);
  const [tunnel] = mtusOf(shown, [LINK]);
  if (tunnel !== undefined) return tunnel;
  return smallestMTU(shown, uplinks(await readFile("/proc/net/route", "utf8"))) - VXLAN_OVERHEAD;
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

/**
 * The smallest MTU of these links in the output of `ip -json link show`. Ethernet's if none of them is listed.
 */
export function smallestMTU(output: string, links: readonly string[]): number {
  const found = mtusOf(output, links);
  return found.length === 0 ? MTU_DEFAULT : Math.min(...found);
}

function mtusOf(output: string, links: readonly string[]): readonly number[] {
  const entries: unknown = JSON.parse(output);
  if (!Array.isArray(entries)) return [];
  return entries.flatMap((entry: { ifname?: unknown; mtu?: unknown }) =>
    typeof entry.ifname === "string" && links.includes(entry.ifname) ? [Number(entry.mtu)] : [],
  );
}
