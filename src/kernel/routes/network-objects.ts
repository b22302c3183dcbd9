/** The objects of a network namespace that rtnetlink lists and reports. Links are referred to by name. */

export interface Link {
  readonly index: number;
  readonly name: string;
  /** As "bridge" or "veth". Undefined for hardware. */
  readonly kind: string | undefined;
  readonly isEthernet: boolean;
  readonly up: boolean;
  readonly mtu: number;
  readonly mac: string;
  /** The bridge or bond that it belongs to. */
  readonly master: string | undefined;
  /** Whether its peer, or a tunnel's socket, is in another network namespace. */
  readonly crossesNamespaces: boolean;
  readonly vxlan: Vxlan | undefined;
  /** Only for a port of a bridge. */
  readonly port: PortFlags | undefined;
}

export interface AddressedLink extends Link {
  /** With their prefix lengths. */
  readonly addresses: readonly string[];
}

export interface Vxlan {
  readonly vni: number;
  readonly port: number;
  readonly local: string;
  readonly learning: boolean;
  /** Whether the device answers for its neighbours, so that ARP requests do not leave the host. */
  readonly proxy: boolean;
}

export interface PortFlags {
  readonly learning: boolean;
  /** Whether frames for unknown addresses go to this port. */
  readonly flood: boolean;
}

export interface LinkAddress {
  readonly device: string;
  /** With its prefix length. */
  readonly address: string;
}

export interface ListedAddress extends LinkAddress {
  /** The prefix length belongs to the peer, if there is one. */
  readonly peer?: string;
  /** Absent for a wider one. */
  readonly scope?: "link" | "host";
  /** An earlier IPv4 address of the link has the same subnet, or an IPv6 address is temporary. */
  readonly isSecondary: boolean;
  /** It still works, but programs do not choose it as their source (RFC 4862 §5.5.4). */
  readonly isDeprecated: boolean;
  /** It cannot be used, because duplicate address detection is running or has failed. */
  readonly isTentative: boolean;
  /** False if it has a lifetime, as one from a router or from DHCP. */
  readonly isPermanent: boolean;
  /** An IPv4 address may have a name of its own, such as eth0:1. Otherwise this is the link's name. */
  readonly label: string;
}

/** A link that is up and has a carrier. */
export interface RunningLink extends Pick<Link, "index" | "name" | "mac" | "isEthernet"> {
  readonly isLoopback: boolean;
  /** IPv4 comes first, and a primary address before its secondary ones. */
  readonly addresses: readonly ListedAddress[];
}

/** A route of any program and any type. */
export interface HostRoute {
  /** "0.0.0.0" or "::" in a default route. */
  readonly network: string;
  readonly prefixLength: number;
  /** False for a route that drops or rejects its packets. */
  readonly isUnicast: boolean;
  /** The links of its next hops. */
  readonly devices: readonly string[];
}

/** The table with the routes to the host's own addresses. */
export const LOCAL_TABLE = "255";
/** The protocol of the routes that the kernel adds for each address. */
export const RTPROT_KERNEL = 2;

export interface Route {
  /** "main" or a number. */
  readonly table: string;
  /** "10.255.0.9" for a single address, CIDR for a network, and "default" or "::/0" for a default route. */
  readonly destination: string;
  readonly device: string;
  /** The next hop, with the flag onlink. */
  readonly via?: string;
  /** Absent for the device's MTU. */
  readonly mtu?: number;
}

/** A routing rule for packets from one network, with a mark. The mask 0 matches all marks. */
export interface RoutingRule {
  readonly priority: number;
  /** CIDR. */
  readonly from: string;
  readonly mark: number;
  readonly mask: number;
  /** A rule with `NO_TABLE` does nothing, unless it has `othersGoTo`. */
  readonly table: string;
  /** Packets that do not match continue at this priority. The kernel ignores that while no rule has the priority. */
  readonly othersGoTo?: number;
}

export const NO_TABLE = "0";

export interface ListedRule extends RoutingRule {
  readonly protocol: number;
  /** Whether it applies to the packets that do not match. */
  readonly isInverted: boolean;
}

export interface Neighbour {
  readonly device: string;
  readonly address: string;
  /** Undefined while it is not resolved. */
  readonly mac: string | undefined;
  readonly isPermanent: boolean;
}

/** An entry in the forwarding database of a bridge or of a VXLAN device. */
export interface ForwardingEntry {
  readonly device: string;
  readonly mac: string;
  /** The remote address, in an entry of a VXLAN device. */
  readonly to: string | undefined;
  /** The bridge, in an entry of a bridge. */
  readonly master: string | undefined;
  /** False for learned entries, and for the ports' own addresses. */
  readonly isStatic: boolean;
}

export interface NetworkListing {
  readonly links: readonly AddressedLink[];
  /** The routes of one protocol, in all tables. */
  readonly routes: readonly Route[];
  readonly rules: readonly ListedRule[];
  /** Only permanent ones. */
  readonly neighbours: readonly Neighbour[];
  readonly fdb: readonly ForwardingEntry[];
}
