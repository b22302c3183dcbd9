/** The host's own addresses, and those at which a port is reserved. */
import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { ipv6OfDigits, isWithin } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { INNER_LINK } from "../uplink.ts";

export interface HostAddress {
  /** As sockets write it. A link-local one ends with its link, as in "fe80::1%eth0". */
  readonly address: string;
  readonly link: string;
}

const LINK_SCOPE = 0x20;
/** Not usable: duplicate address detection is running (IFA_F_TENTATIVE) or failed (IFA_F_DADFAILED). */
const UNUSABLE = 0x40 | 0x08;

/** Parses /proc/net/if_inet6. Link-local addresses count only on links to other hosts. */
export function parseAddresses(table: string): readonly HostAddress[] {
  return table.split("\n").flatMap((line) => {
    const [digits, , , scope, flags, link = ""] = line.trim().split(/\s+/);
    if (digits?.length !== 32 || (Number.parseInt(flags ?? "", 16) & UNUSABLE) !== 0) return [];
    if (Number.parseInt(scope ?? "", 16) !== LINK_SCOPE) {
      return [{ address: ipv6OfDigits(digits), link }];
    }
    return INNER_LINK.test(link) ? [] : [{ address: `${ipv6OfDigits(digits)}%${link}`, link }];
  });
}

/** IPv4 addresses cost a listing of all links, so they are read only on request. */
export function readHostAddresses(withIPv4: boolean): readonly HostAddress[] {
  return [...(withIPv4 ? readIPv4() : []), ...parseAddresses(readTable())];
}

function readTable(): string {
  try {
    return readFileSync("/proc/net/if_inet6", "utf8");
  } catch {
    return ""; // this kernel has no IPv6
  }
}

function readIPv4(): readonly HostAddress[] {
  return Object.entries(networkInterfaces()).flatMap(([label, addresses = []]) => {
    // An address may have a label such as eth0:1.
    const [link = label] = label.split(":");
    return addresses.flatMap(({ family, address }) =>
      family === "IPv4" ? [{ address, link }] : [],
    );
  });
}

/** The host's addresses that are on one of these interfaces, or in one of these networks. */
export function addressesIn(
  boundTo: readonly string[],
  host: readonly HostAddress[],
): readonly string[] {
  const networks = boundTo.filter((word) => !isLinkName(word));
  const isNamed = ({ address, link }: HostAddress) =>
    !address.includes("%") &&
    (boundTo.includes(link) || networks.some((network) => isWithin(address, network)));
  // The host has all loopback addresses, although it lists only one.
  const loopback = networks.filter((word) => word.startsWith("127.") && !word.includes("/"));
  return [...new Set([...host.filter(isNamed).map(({ address }) => address), ...loopback])];
}
