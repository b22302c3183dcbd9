/** Matches that several chains use, and what all chains depend on. */

import { isOfIPv6 } from "../../../../base/net/ip-address.ts";
import type { Family } from "../../../../kernel/nft/family.ts";
import type { Chain } from "../../../../kernel/nft/ruleset.ts";
import { beginsWithout } from "../../../../kernel/nft/sctp-chunks.ts";
import { LINK, TASK_LINKS } from "../../../../shared/mesh/kernel-names.ts";
import type { Topology } from "../mesh-view.ts";
import type { MarkLayout } from "./mark.ts";

export interface RulesetInit {
  readonly mark: MarkLayout;
  /** Whether the host forwards IPv4 packets outside the mesh. */
  readonly isRouter: boolean;
  /** The same for IPv6. */
  readonly isRouter6: boolean;
  /** Bridges of containers and virtual machines. */
  readonly innerBridges: readonly string[];
  /** Undefined on a host without HAProxy. */
  readonly proxyUID: number | undefined;
  /** Whether the kernel filters IPv4 packets by reverse path. */
  readonly filtersPaths: boolean;
  /** Whether the host's firewall does it for IPv6. */
  readonly filtersPaths6: boolean;
  /** Whether the host's firewall must recognize clients that the keeper relays. */
  readonly dropsInput6: boolean;
  /** The MTU of the tunnel and of the tasks' links. Undefined if the host has a link with a smaller one. */
  readonly mtu?: number;
  /** The only address at which tunnel packets arrive. Undefined behind NAT, where the router chooses it. */
  readonly tunnelAddress: string | undefined;
  /** Whether a reader exists for logged packets. */
  readonly keepsUnanswered: boolean;
}

export type NamedChain = readonly [name: string, chain: Chain];

/** Matches most packets. A flow's first packet has passed all checks. */
export const KNOWN = "ct state established,related accept";

/** Matches the tunnel's own packets. Other programs may use other VNIs on the same port. */
export function ofTunnel({ dataPathPort, vni }: Topology): string {
  return `udp dport ${dataPathPort} @th,96,24 ${vni}`;
}

/**
 * Matches packets at the tunnels' port that lack the flag for a valid VNI (RFC 7348 §5), such as WireGuard's messages. The
 * kernel's VXLAN drops them, so they need no rule that guards a tunnel.
 */
export function withoutVNI({ dataPathPort }: Pick<Topology, "dataPathPort">): string {
  return `udp dport ${dataPathPort} @th,64,8 & 8 == 0`;
}

/** The kernel's VXLAN also takes packets from broadcasts and groups. */
export const FOR_THIS_HOST = "fib daddr type { local, broadcast, multicast, anycast }";

/**
 * Drops tunnel packets for the host's other addresses. Containers leave a member with that member's address, and their
 * node keeps them only from the tunnels' addresses.
 */
export function onlyAtTunnel(address: string | undefined): string[] {
  if (address === undefined) return [];
  return [`${isOfIPv6(address) ? "ip6" : "ip"} daddr != ${address} ${FOR_THIS_HOST} drop`];
}

/** Matches the packets of all Weft's tunnels. Lower VNIs belong to other programs. */
export function ofAnyTunnel({ dataPathPort }: Topology): string {
  return `udp dport ${dataPathPort} @th,96,24 >= ${VNI_FIRST}`;
}

const VNI_FIRST = 4_096;

/**
 * route_localnet admits 127.0.0.0/8 on these links (CVE-2020-8558). Only conntrack may produce such addresses. So no
 * new flow may have one, and packets without a flow reach no process.
 */
export const NO_LOOPBACK = ["daddr", "saddr"].map(
  (end) => `ip ${end} 127.0.0.0/8 jump no_loopback`,
);

export function limited(ports: string): string {
  return `meta l4proto . th dport @${ports}`;
}

/**
 * Matches packets whose address is in none of the port's networks. The protocol is read from the IP header: for a set
 * with intervals, nftables 1.0.6 converts the byte order of `meta l4proto`, which Linux 6.12.117 refuses. So a packet
 * with IPv6 extension headers counts as outside.
 */
export function outside(family: Family, address: "saddr" | "daddr", networks: string): string {
  return `${portAndAddress(family, address)} != @${networks}`;
}

/** The key of a set of ports with networks. */
export function portAndAddress(family: Family, address: "saddr" | "daddr"): string {
  return `${family === "ip" ? "ip protocol" : "ip6 nexthdr"} . th dport . ${family} ${address}`;
}

/** Answers like a port that no process has. */
export const REFUSAL: readonly string[] = [
  "meta l4proto tcp reject with tcp reset",
  "reject with icmpx type port-unreachable",
];

/**
 * Accepts packets for a limited port at the host's other addresses, where another process may listen. A packet with IPv6
 * extension headers only seems to be one.
 */
export function besidePublished({ reservesTooWidely }: Topology): string[] {
  if (reservesTooWidely === true) return [];
  return [
    `meta nfproto ipv4 ${limited("bound")} ${outside("ip", "daddr", "bound_to")} accept`,
    `meta nfproto ipv6 ${limited("bound")} ip6 nexthdr { tcp, udp, sctp } ${outside("ip6", "daddr", "bound_to6")} accept`,
  ];
}

/** Matches packets for tasks. */
export function toTasks({ subnet, subnet6 }: Topology): string[] {
  return [`ip daddr ${subnet}`, ...(subnet6 === undefined ? [] : [`ip6 daddr ${subnet6}`])];
}

/** Matches packets that have a source in the ingress network. */
export function fromTasks(view: Topology): string[] {
  return toTasks(view).map((match) => match.replace("daddr", "saddr"));
}

export function leavesMesh(): string {
  return `oifname != "${LINK}" oifname != "${TASK_LINKS}"`;
}

/** One rule for each kind of the mesh's links. */
export function intoEither(statement: string): string[] {
  return [LINK, TASK_LINKS].map((name) => `oifname "${name}" ${statement}`);
}

/** The group of all log rules of Weft. Each network namespace has its own groups. */
export const LOG_GROUP = 9338;
/** Rules that log packets of waiting clients. They exclude packets of old connections. */
export const LOG_UNANSWERED: readonly string[] = [
  "tcp flags & (fin | syn | rst | ack) != syn drop",
  `${beginsWithout("init")} drop`,
  `log group ${LOG_GROUP}`,
];
