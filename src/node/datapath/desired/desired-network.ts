/** The links, routes, neighbours and settings that this node should have. The rules are in rules/. */

import { defined } from "../../../base/data/defined.ts";
import type { Route, RoutingRule } from "../../../kernel/routes/network-objects.ts";
import { MTU_ETHERNET, MTU_MIN } from "../../../shared/cluster/networks/network-constants.ts";
import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import { LINK, NOWHERE, NOWHERE6, vxlanOverhead } from "../../../shared/mesh/kernel-names.ts";
import { tunnelAddressOf } from "../../../shared/mesh/mesh.ts";
import { macOf } from "../../../shared/mesh/overlay-links.ts";
import { encryptionOverhead, tunnelSource } from "./encrypted-underlay.ts";
import type { HostFacts } from "./host-facts.ts";
import {
  acceptRA,
  disableIPv6,
  SYSCTL_ARP_SENDER,
  SYSCTL_COUNT_FLOWS,
  SYSCTL_IP_FORWARD,
  SYSCTL_IP6_FORWARD,
  SYSCTL_LIBERAL,
  SYSCTL_SCTP_CLOSED,
} from "./host-facts.ts";
import { hasFloatingIPv4, type MeshView } from "./mesh-view.ts";
import type { NetworkState, TaskLink, VxlanLink } from "./network-state.ts";
import { routeKey, ruleKey } from "./network-state.ts";
import type { NextHops } from "./reachable-endpoints.ts";
import { endpointsByAddress } from "./reachable-endpoints.ts";
import {
  JUMP_PEERS_MIN,
  jumpRules,
  REPLY_RULE_PRIORITY,
  replyRoute,
  replyRule,
} from "./reply-routes.ts";
import type { MarkLayout } from "./rules/mark.ts";

export function desiredNetwork(
  view: MeshView,
  hops: NextHops,
  facts: HostFacts,
  mark: MarkLayout,
): NetworkState {
  const links6 = new Set(links6Of(view, facts));
  const gateways = (link: string): TaskLink => ({
    up: true,
    gateway: true,
    gateway6: links6.has(link),
  });
  return {
    links: new Map([[LINK, tunnel(view, facts)]]),
    taskLinks: new Map(linksOf(view, facts).map((link) => [link, gateways(link)])),
    addresses: new Map(ownAddresses(view).map((address) => [`${LINK} ${address}`, true])),
    routes: routes(view, hops, narrowerPeers(view, facts)),
    rules: new Map(replyRules(view, facts, mark).map((rule) => [ruleKey(rule), rule])),
    neighbours: new Map(neighbours(view)),
    fdb: new Map(view.peers.map((peer) => [macOf(peer.overlayAddress), tunnelAddressOf(peer)])),
    sysctls: sysctls(view, facts),
  };
}

/** The MTU of the tunnel and of the tasks' links. */
export function meshMTU(view: MeshView, uplinkMTU: number): number {
  return Math.min(view.mtu ?? Infinity, uplinkMTU - overheadOf(view));
}

/** The uplink's MTU for peers. A task keeps its MTU when the uplink's grows, and peers must not send it longer packets. */
export function reportedMTU(view: MeshView, uplinkMTU: number, taskMTU: number): number {
  return taskMTU < meshMTU(view, uplinkMTU) ? taskMTU + overheadOf(view) : uplinkMTU;
}

function overheadOf({ self, encrypted }: MeshView): number {
  const address = tunnelAddressOf(self);
  return vxlanOverhead(address) + (encrypted === true ? encryptionOverhead(address) : 0);
}

/** By the node's index. */
type PeerMTUs = ReadonlyMap<number, number>;

/**
 * The peers whose tasks have a smaller MTU than this node's tunnel. The routes to these tasks have that MTU, because a client
 * accepts the error about a long packet only from the node that it talks to.
 */
function narrowerPeers(view: MeshView, facts: HostFacts): PeerMTUs {
  const own = meshMTU(view, facts.uplinkMTU);
  const all = view.peers.map(
    ({ index, uplinkMTU = MTU_ETHERNET }) =>
      [index, Math.max(MTU_MIN, meshMTU(view, uplinkMTU))] as const,
  );
  return new Map(all.filter(([, mtu]) => mtu < own));
}

function withMTU(route: Route, mtu: number | undefined): Route {
  return mtu === undefined ? route : { ...route, mtu };
}

function tunnel(view: MeshView, facts: HostFacts): VxlanLink {
  return {
    vni: view.vni,
    port: view.dataPathPort,
    local: tunnelSource(tunnelAddressOf(view.self), facts.localAddress, view.encrypted),
    learning: false,
    mac: macOf(view.self.overlayAddress),
    mtu: meshMTU(view, facts.uplinkMTU),
    up: true,
    ...defined({ encrypted: view.encrypted }),
  };
}

function ownAddresses({ self, subnet, subnet6 }: MeshView): string[] {
  const own = `${self.overlayAddress}/32`;
  return subnet6 === undefined
    ? [own]
    : [own, `${ipv6Of(subnet6, subnet, self.overlayAddress)}/128`];
}

function neighbours({ peers, subnet, subnet6 }: MeshView): [string, string][] {
  const found: [string, string][] = [];
  for (const { overlayAddress } of peers) {
    const mac = macOf(overlayAddress);
    found.push([overlayAddress, mac]);
    if (subnet6 !== undefined) found.push([ipv6Of(subnet6, subnet, overlayAddress), mac]);
  }
  return found;
}

/**
 * Each task is its own next hop, so the kernel takes it to be behind a gateway and sends no ICMP redirect when a task
 * connects to itself. Redirects count against the ICMP rate limit of an address, and the next "port unreachable" would
 * be dropped.
 */
function routes(view: MeshView, hops: NextHops, mtus: PeerMTUs): Map<string, Route> {
  const main = { table: "main", device: LINK };
  const made: Route[] = view.peers.map((peer) => ({ ...main, destination: peer.overlayAddress }));
  for (const endpoint of endpointsByAddress(view).values()) {
    const hop = hops.of(endpoint);
    if (hop?.kind !== "remote") continue;
    const via = hop.via.overlayAddress;
    const route = { table: "main", destination: endpoint.address, device: LINK, via };
    made.push(withMTU(route, mtus.get(hop.via.index)));
  }
  for (const { address } of view.localLinks) {
    const hop = hops.local(address);
    if (hop?.kind !== "local") continue;
    made.push({ table: "main", destination: address, device: hop.link, via: address });
  }
  // Packets for a removed task must reach the rules. Without a matching route the kernel drops them first, on hosts
  // that have no default route.
  made.push({ table: "main", destination: view.subnet, device: NOWHERE });
  for (const peer of view.peers) made.push(replyRoute(peer.index, peer.overlayAddress));
  const all =
    view.subnet6 === undefined ? made : [...made, ...routes6(view, view.subnet6, hops, mtus)];
  const byKey = new Map<string, Route>();
  for (const route of all) byKey.set(routeKey(route), route);
  return byKey;
}

/**
 * Like the IPv4 routes, but tasks are on-link: the kernel refuses an address as its own next hop if the address was on
 * another node before. Tasks that do not serve IPv6 have no route.
 */
function routes6(view: MeshView, subnet6: string, hops: NextHops, mtus: PeerMTUs): Route[] {
  const main = { table: "main", device: LINK };
  const of = (address: string) => ipv6Of(subnet6, view.subnet, address);
  const made: Route[] = view.peers.map((peer) => ({
    ...main,
    destination: of(peer.overlayAddress),
  }));
  for (const endpoint of endpointsByAddress(view).values()) {
    const hop = hops.of(endpoint);
    if (hop?.kind !== "remote" || endpoint.ipv6Ports === undefined) continue;
    const route = { ...main, destination: of(endpoint.address), via: of(hop.via.overlayAddress) };
    made.push(withMTU(route, mtus.get(hop.via.index)));
  }
  for (const { address, address6 } of view.localLinks) {
    const hop = hops.local(address);
    if (hop?.kind !== "local" || address6 === undefined) continue;
    made.push({ table: "main", destination: address6, device: hop.link });
  }
  made.push({ ...main, destination: subnet6, via: NOWHERE6 });
  for (const peer of view.peers) made.push(replyRoute(peer.index, of(peer.overlayAddress)));
  return made;
}

/** A host without tasks needs no routing rule, and the kernel evaluates each rule for every routed packet. */
function replyRules(view: MeshView, facts: HostFacts, mark: MarkLayout): RoutingRule[] {
  if (view.localLinks.length === 0) return [];
  const subnets = [view.subnet, ...(view.subnet6 === undefined ? [] : [view.subnet6])];
  const mayJump = facts.mayJump && facts.replyPriority === REPLY_RULE_PRIORITY;
  const jumps = view.peers.length >= JUMP_PEERS_MIN && mayJump;
  return subnets.flatMap((subnet) => [
    ...(jumps ? jumpRules(subnet) : []),
    ...view.peers.map(({ index }) => replyRule(index, subnet, mark, facts.replyPriority)),
  ]);
}

/** Links of local tasks that exist. */
function linksOf(view: MeshView, facts: HostFacts): string[] {
  return view.localLinks.map(({ link }) => link).filter((link) => facts.links.has(link));
}

/** The links of tasks with an IPv6 address. The others may have an MTU that is too small for IPv6. */
function links6Of(view: MeshView, facts: HostFacts): string[] {
  if (view.subnet6 === undefined) return [];
  const localLinks = view.localLinks.filter(({ address6 }) => address6 !== undefined);
  return linksOf({ ...view, localLinks }, facts);
}

/**
 * Loose reverse-path filtering. The kernel uses the larger value of the link and of `all`, so 0 would have no effect
 * where `all` is 1.
 */
const LOOSE = "2";

/**
 * - rp_filter: a client's packet arrives by the tunnel although the route to the client is another one. Only members
 *   can send through the tunnel, so filtering is off where the host does not filter all links. That saves a route
 *   lookup for each packet.
 * - accept_local: without it the kernel does that lookup as soon as the host has a routing rule.
 * - route_localnet: 127.0.0.1 can be a client.
 * - sctp_timeout_closed: a client that connects again from the same port reaches its last task for so long, also if that
 *   one stops.
 * - arp_announce: without it, the kernel's ARP requests can name a floating address as their sender. A node that returns
 *   from a cut would then draw the clients from the real holder.
 * - accept_ra: a host that forwards IPv6 ignores router advertisements unless this is 2. It must be set before
 *   forwarding, which would remove the default routes.
 */
function sysctls(view: MeshView, facts: HostFacts): Map<string, string> {
  const ports = [...view.services.flatMap(({ ports }) => ports), ...view.hostPorts];
  const hasSCTP = ports.some(({ protocol }) => protocol === "sctp");
  const hasFloating = view.services.some(hasFloatingIPv4);
  const settings: [string, string][] = [
    ...(hasFloating ? [[SYSCTL_ARP_SENDER, "2"] satisfies [string, string]] : []),
    ...(hasSCTP && facts.knowsSCTP ? [[SYSCTL_SCTP_CLOSED, "1"] satisfies [string, string]] : []),
    ...(facts.canCount ? [[SYSCTL_COUNT_FLOWS, "1"] satisfies [string, string]] : []),
    ...(facts.isOffloading ? [[SYSCTL_LIBERAL, "1"] satisfies [string, string]] : []),
    [`net/ipv4/conf/${LINK}/rp_filter`, facts.filtersPaths ? LOOSE : "0"],
    // The host may have no route to the client. The packet's mark then finds the route through the tunnel.
    [`net/ipv4/conf/${LINK}/src_valid_mark`, facts.filtersPaths ? "1" : "0"],
    [`net/ipv4/conf/${LINK}/accept_local`, "1"],
    [`net/ipv4/conf/${LINK}/route_localnet`, "1"],
    ...linksOf(view, facts).flatMap((link): [string, string][] => [
      [`net/ipv4/conf/${link}/rp_filter`, LOOSE],
      [`net/ipv4/conf/${link}/route_localnet`, "1"],
    ]),
  ];
  if (view.subnet6 !== undefined) {
    const links = [LINK, ...links6Of(view, facts)];
    settings.push(...links.map((link): [string, string] => [disableIPv6(link), "0"]));
  }
  if (!facts.forwarding) return new Map(settings);
  const routers = facts.advertised.map((link): [string, string] => [acceptRA(link), "2"]);
  const forwarding6: [string, string][] =
    view.subnet6 === undefined ? [] : [...routers, [SYSCTL_IP6_FORWARD, "1"]];
  const ofLinks = [LINK, ...linksOf(view, facts)].map((link): [string, string] => [
    `net/ipv4/conf/${link}/forwarding`,
    "1",
  ]);
  return new Map([[SYSCTL_IP_FORWARD, "1"], ...ofLinks, ...forwarding6, ...settings]);
}
