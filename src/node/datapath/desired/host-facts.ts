import type { InterfaceAddresses } from "./publish-interfaces.ts";

/** Properties of the host that the desired state depends on beside the view. */
export interface HostFacts {
  /** The address from which the tunnels send. Absent unless the node is behind NAT. */
  readonly localAddress?: string;
  /** The smallest MTU of the routes to the peers. */
  readonly uplinkMTU: number;
  /** The smallest MTU of the host's links with addresses. */
  readonly narrowestMTU: number;
  /** Names of existing links. Contains at least those of the view's local tasks. */
  readonly links: ReadonlySet<string>;
  /** Whether the host's `all` setting turns reverse-path filtering on. */
  readonly filtersPaths: boolean;
  /** Whether IPv4 forwarding should be on. */
  readonly forwarding: boolean;
  /** Whether the mesh's links can have IPv6. The host must have it, and the tunnel's MTU must be large enough. */
  readonly ipv6: boolean;
  /** Links that must accept router advertisements although the host forwards, because they did before. */
  readonly advertised: readonly string[];
  /** Whether Weft turned IPv6 forwarding on. Then only packets of the mesh and of containers are forwarded. */
  readonly isOurForwarding6: boolean;
  /** The same for IPv4. False if the Engine's rules drop other forwarded packets. */
  readonly isOurForwarding4: boolean;
  /** Bridges of containers and virtual machines on this host. Their packets are always forwarded. */
  readonly innerBridges: readonly string[];
  /** Whether a jump over Weft's routing rules would skip no rule of another program. */
  readonly mayJump: boolean;
  /** The priority of the routing rules for replies, which must precede those of wg-quick. */
  readonly replyPriority: number;
  /** The user of the proxy's connections. Undefined on a host without HAProxy. */
  readonly proxyUID: number | undefined;
  /** Whether the host's firewall filters IPv6 packets by reverse path, as firewalld's IPv6_rpfilter does. */
  readonly filtersPaths6: boolean;
  /** Whether the host's firewall drops incoming IPv6 packets that no rule accepts. */
  readonly dropsInput6: boolean;
  /** Addresses of the interfaces that the view names. */
  readonly interfaces: InterfaceAddresses;
  /** Whether the kernel can count the traffic of flows. It needs conntrack. */
  readonly canCount: boolean;
  /** Whether conntrack's timeouts for SCTP can be set. */
  readonly knowsSCTP: boolean;
  /** Whether established connections are forwarded past the rules. */
  readonly isOffloading: boolean;
  /** Whether packets of clients that wait for a task are kept. */
  readonly keepsUnanswered: boolean;
}

export const SYSCTL_FILTER_ALL = "net/ipv4/conf/all/rp_filter";
export const SYSCTL_IP_FORWARD = "net/ipv4/ip_forward";
export const SYSCTL_IP6_FORWARD = "net/ipv6/conf/all/forwarding";
/** Counts packets and bytes of each flow, for the metrics. */
export const SYSCTL_COUNT_FLOWS = "net/netfilter/nf_conntrack_acct";

/** Makes conntrack accept TCP packets outside the window that it has seen. */
export const SYSCTL_LIBERAL = "net/netfilter/nf_conntrack_tcp_be_liberal";

/** Seconds for which conntrack keeps a closed SCTP association. */
export const SYSCTL_SCTP_CLOSED = "net/netfilter/nf_conntrack_sctp_timeout_closed";

/** Selects the sender's address in the kernel's ARP requests. */
export const SYSCTL_ARP_SENDER = "net/ipv4/conf/all/arp_announce";

export function disableIPv6(link: string): string {
  return `net/ipv6/conf/${link}/disable_ipv6`;
}

export function acceptRA(link: string): string {
  return `net/ipv6/conf/${link}/accept_ra`;
}

/** The link of an `accept_ra` setting. Undefined for other settings. */
export function linkOfAcceptRA(path: string): string | undefined {
  return /^net\/ipv6\/conf\/([^/]+)\/accept_ra$/.exec(path)?.[1];
}
