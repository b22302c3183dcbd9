/**
 * Derives the mesh's IPv6 addresses from the IPv4 ones. Both have the same offset in their subnets, so no separate
 * allocation is needed. Pure.
 */

import { ipv6EndingIn, withoutPrefixLength } from "../../base/net/ip-address.ts";
import { addressNumber } from "../cluster/networks/cidr.ts";

/** The smallest MTU of a link with IPv6 (RFC 8200 §5). */
export const IPV6_MTU_MIN = 1280;

/** The IPv6 address for an IPv4 one, in the kernel's spelling: "fd12:3456:789a::9". */
export function ipv6Of(subnet6: string, subnet: string, address: string): string {
  return ipv6EndingIn(withoutPrefixLength(subnet6), addressNumber(address) - addressNumber(subnet));
}
