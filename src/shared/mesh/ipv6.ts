/**
 * Derives the mesh's IPv6 addresses from the IPv4 ones. Both have the same offset in their subnets, so no separate
 * allocation is needed. Pure.
 */
import { formatIPv6Groups, ipv6Groups, withoutPrefixLength } from "../../base/net/ip-address.ts";

/** The smallest MTU of a link with IPv6 (RFC 8200 §5). */
export const IPV6_MTU_MIN = 1280;

/** The IPv6 address for an IPv4 one, in the kernel's spelling: "fd12:3456:789a::9". */
export function ipv6Of(subnet6: string, subnet: string, address: string): string {
  const offset = numberOf(address) - numberOf(withoutPrefixLength(subnet));
  const prefix = ipv6Groups(withoutPrefixLength(subnet6)).slice(0, -2);
  return formatIPv6Groups([...prefix, offset >>> 16, offset & 0xffff]);
}

function numberOf(address: string): number {
  const [a = 0, b = 0, c = 0, d = 0] = address.split(".").map(Number);
  return ((a * 256 + b) * 256 + c) * 256 + d;
}
