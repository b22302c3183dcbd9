/** The networks that this host has routes to. Overlay subnets must not overlap them. */
import { existsSync, readFileSync } from "node:fs";
import { isIPv4 } from "node:net";
import { addressOfBytes } from "../../base/net/ip-address.ts";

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
const TABLE6 = "/proc/net/ipv6_route";

/** The second file has the servers that systemd-resolved asks. */
const RESOLVERS = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];

/**
 * CIDRs of the host's IPv4 and IPv6 routes, without default routes, Weft's own devices and lo. They include the DNS
 * servers, which are mostly behind the default route. A subnet that covers one of them would break the host's name
 * resolution.
 */
export function readHostRoutes(): string[] {
  const resolvers = RESOLVERS.flatMap((path) => parseResolvers(readIfThere(path)));
  const ipv4 = parseRouteTable(readFileSync("/proc/net/route", "utf8"));
  // A kernel without IPv6 has no such file.
  return [...new Set([...ipv4, ...parseRouteTable6(readIfThere(TABLE6)), ...resolvers])];
}

/** Whether this host has a default route for IPv4 or IPv6. One of them is enough. */
export function hasDefaultRoute(): boolean {
  return listsDefaultRoute(readFileSync("/proc/net/route", "utf8"), readIfThere(TABLE6));
}

/**
 * Whether one of the kernel's route tables has a default route. A route to lo rejects packets, and the tunnel's route
 * is only for replies.
 */
export function listsDefaultRoute(table: string, table6: string): boolean {
  return (
    /^\S+\t0{8}\t.*\t0{8}\t\d+\t\d+\t\d+\s*$/m.test(table) ||
    /^0{32} 00 .* (?!lo$|weft0$)\S+$/m.test(table6)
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

/**
 * Parses /proc/net/route. Each line has a device, and its destination and mask as hexadecimal words in the host's
 * (little-endian) byte order.
 */
export function parseRouteTable(table: string): string[] {
  return table
    .trimEnd()
    .split("\n")
    .slice(1)
    .flatMap((line) => {
      const [device = "", destination = "", , , , , , mask = ""] = line.split("\t");
      const prefix = bytesOf(mask)
        .map((byte) => byte.toString(2).replaceAll("0", "").length)
        .reduce((sum, bits) => sum + bits, 0);
      if (prefix <= DEFAULT_PREFIX_MAX || OWN_DEVICE.test(device)) return [];
      return [`${bytesOf(destination).join(".")}/${prefix}`];
    });
}

const OWN_DEVICE = /^(weft|wv|lo$)/;
/** The flag of routes to the host's own addresses. The routes of their networks cover them. */
const LOCAL = 0x80000000;
/** Link-local and multicast addresses, which exist on each link. */
const OF_A_LINK = /^(fe[89ab]|ff)/;

/**
 * Parses /proc/net/ipv6_route. Each line has the destination and its prefix length, the source, the next hop, the
 * metric, counters, flags and the device. Numbers are hexadecimal.
 */
export function parseRouteTable6(table: string): string[] {
  const routes = table
    .trim()
    .split("\n")
    .flatMap((line) => {
      const [destination = "", length = "", , , , , , , flags = "", device = ""] = line.split(/ +/);
      const prefix = Number.parseInt(length, 16);
      const isLocal = (Number.parseInt(flags, 16) & LOCAL) !== 0;
      if (!(prefix > DEFAULT_PREFIX6_MAX) || isLocal) return [];
      if (OWN_DEVICE.test(device) || OF_A_LINK.test(destination)) return [];
      return [`${addressOfBytes(Buffer.from(destination, "hex"))}/${prefix}`];
    });
  return [...new Set(routes)];
}

function bytesOf(word: string): number[] {
  return [6, 4, 2, 0].map((start) => Number.parseInt(word.slice(start, start + 2), 16));
}
