/** The host's own addresses, and those at which a port is reserved. */
import { isOfIPv6, isWithin, withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { type ListedAddress } from "../../../kernel/routes/network-objects.ts";
import { thisHost } from "../../../kernel/routes/this-host.ts";
import { INNER_LINK } from "../uplink.ts";

export interface HostAddress {
  /** As sockets write it. A link-local one ends with its link, as in "fe80::1%eth0". */
  readonly address: string;
  readonly link: string;
}

/** The addresses that clients can use. Link-local IPv6 addresses count only on links to other hosts. */
export function usableAddresses(listed: readonly ListedAddress[]): readonly HostAddress[] {
  return listed.flatMap(({ device: link, address: cidr, scope, isTentative }) => {
    const address = withoutPrefixLength(cidr);
    if (isTentative) return [];
    if (scope !== "link" || !isOfIPv6(address)) return [{ address, link }];
    return INNER_LINK.test(link) ? [] : [{ address: `${address}%${link}`, link }];
  });
}

/** IPv4 addresses cost a listing of all links, so they are read only on request. */
export function readHostAddresses(withIPv4: boolean): readonly HostAddress[] {
  const running = withIPv4 ? thisHost.links().flatMap(({ addresses }) => addresses) : [];
  const ipv4 = running.filter(({ address }) => !isOfIPv6(address));
  return usableAddresses([...ipv4, ...thisHost.addresses("IPv6")]);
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
