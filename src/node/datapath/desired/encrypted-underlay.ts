/**
 * The network namespace of the encrypted networks' tunnels. Their VXLAN devices are on the host, and send and receive in
 * this namespace, which has no links but WireGuard's. So no packet of an encrypted network can leave the host or arrive
 * unencrypted, whatever the host's rules and routes are, and whether the daemon runs or not.
 */
import { isOfIPv6 } from "../../../base/net/ip-address.ts";

/** As `ip netns` shows it. */
export const KEY_NAMESPACE = "weft-encrypted";
/** The directory of `ip netns`. */
const NAMESPACES = "/run/netns";

/** IP header, UDP header, and WireGuard's header and authentication tag. */
const OVERHEAD = 60;
const OVERHEAD6 = 80;

/** Bytes that encryption adds to a packet, by the family of the hosts' addresses. */
export function encryptionOverhead(address: string): number {
  return isOfIPv6(address) ? OVERHEAD6 : OVERHEAD;
}

/**
 * The source address of a tunnel's packets. No NAT changes those inside WireGuard, so an encrypted tunnel has the address
 * that peers know. `localAddress`: the host's own address behind NAT.
 */
export function tunnelSource(
  tunnelAddress: string,
  localAddress: string | undefined,
  encrypted: true | undefined,
): string {
  return encrypted === true ? tunnelAddress : (localAddress ?? tunnelAddress);
}

export function keyNamespacePath(): string {
  return `${NAMESPACES}/${KEY_NAMESPACE}`;
}

/** The property of a new tunnel whose packets pass the namespace. Empty for an unencrypted tunnel. */
export function underlayOf(encrypted: true | undefined): { readonly underlay?: string } {
  return encrypted === true ? { underlay: keyNamespacePath() } : {};
}
