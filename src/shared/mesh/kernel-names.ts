/** Names and numbers of Weft's objects in the kernel. A reset removes exactly the objects with these names. */
import { isOfIPv6 } from "../../base/net/ip-address.ts";

/** The main nftables table, without and with its family. */
export const TABLE_NAME = "weft";
export const TABLE = `inet ${TABLE_NAME}`;
/** The VXLAN device of the ingress network. */
export const LINK = "weft0";
/** Prefix of the host's ends of the tasks' veth pairs. The keeper makes them. */
export const TASK_LINK_PREFIX = "wv";
/** The same as a pattern for `iifname` and `oifname`. */
export const TASK_LINKS = `${TASK_LINK_PREFIX}*`;

/**
 * The gateway of every task. It is an address of the host's end of the task's link, off-link, and equal on all hosts.
 */
export const TASK_GATEWAY = "169.254.1.1";

/** The same for IPv6. The kernel does not use a link-local address as a source on other links. */
export const TASK_GATEWAY6 = "fe80::1";

/** The user of HAProxy's package. The rules recognize the proxy's connections by it. */
export const PROXY_USER = "haproxy";
/**
 * The source of other clients at a host name's port, if theirs would be in the ingress subnet. It is the dummy address of
 * RFC 7600, which no host has.
 */
export const NOT_A_PROXY = "192.0.0.8";

/** Protocol number of Weft's routes, by which they are recognized. It is free in /etc/iproute2/rt_protos. */
export const ROUTE_PROTOCOL = 147;
/** The device for addresses of the mesh without a task. The rules answer such packets. */
export const NOWHERE = "lo";
/**
 * The next hop for IPv6 addresses of the mesh without a task. The kernel refuses packets with an IPv6 route to lo
 * before any rule sees them. No host has this address, and the rules let no packet get there.
 */
export const NOWHERE6 = "fe80::147:2";

/** Bytes that VXLAN adds over IPv4: IPv4 header (20), UDP (8), VXLAN (8) and the inner Ethernet header (14). */
export const VXLAN_OVERHEAD = 50;
/** The IPv6 header has 20 bytes more. */
const VXLAN_OVERHEAD6 = 70;

/** Bytes that the tunnel adds to a packet, by the family of the underlay address. */
export function vxlanOverhead(underlayAddress: string): number {
  return isOfIPv6(underlayAddress) ? VXLAN_OVERHEAD6 : VXLAN_OVERHEAD;
}

export const VXLAN_TTL = 64;

/**
 * Lists the tables with `nft list`, through their chains. For `list tables`, nft 1.0.6 first loads the elements of all
 * sets. With ten thousand services that takes seconds.
 */
export const TABLE_LISTING = "chains";
