/**
 * Names and settings of the links of users' overlay networks. The keeper creates a bridge for its first container, and
 * the datapath keeps it as it should be.
 */

/** A network's bridge. Linux allows 15 characters, and a VNI has 24 bits. */
export function bridgeName(vni: number): string {
  return `${BRIDGE_PREFIX}${hexOf(vni)}`;
}

/** A network's VXLAN device, a port of its bridge. */
export function tunnelName(vni: number): string {
  return `${TUNNEL_PREFIX}${hexOf(vni)}`;
}

export const BRIDGE_PREFIX = "wb";
export const TUNNEL_PREFIX = "wx";
/** The prefix of the host's ends of veth pairs on such a bridge. */
export const PORT_PREFIX = "wo";

const NETWORK_LINK = new RegExp(`^(?:${BRIDGE_PREFIX}|${TUNNEL_PREFIX})([0-9a-f]{6})$`);

/** The VNI of a bridge or VXLAN device with this name. Undefined for other links. */
export function vniOfLink(name: string): number | undefined {
  const digits = NETWORK_LINK.exec(name)?.[1];
  return digits === undefined ? undefined : Number.parseInt(digits, 16);
}

/** Whether the link belongs to an overlay network: a bridge, a VXLAN device or the host's end of a veth pair. */
export function isOverlayLink(name: string): boolean {
  return [BRIDGE_PREFIX, TUNNEL_PREFIX, PORT_PREFIX].some((prefix) => name.startsWith(prefix));
}

/** Docker's scheme: 02:42 and the four bytes of the IPv4 address. */
export function macOf(address: string): string {
  const bytes = address.split(".").map((part) => Number(part).toString(16).padStart(2, "0"));
  return ["02", "42", ...bytes].join(":");
}

/** A path below /proc/sys with its value. A link without IPv6 has no settings for IPv6, and needs none. */
export type LinkSetting = readonly [path: string, value: string];

/** The host does not route from the bridge and does not answer on it, not even for its own addresses. */
export function bridgeSettings(name: string): readonly LinkSetting[] {
  return [
    [`net/ipv4/conf/${name}/forwarding`, "0"],
    [`net/ipv4/conf/${name}/arp_ignore`, "8"],
    [`net/ipv6/conf/${name}/disable_ipv6`, "1"],
  ];
}

/** Keeps a port of a bridge from getting a link-local IPv6 address. */
export function noLinkLocal(port: string): LinkSetting {
  return [`net/ipv6/conf/${port}/addr_gen_mode`, "1"];
}

function hexOf(vni: number): string {
  return vni.toString(16).padStart(6, "0");
}
