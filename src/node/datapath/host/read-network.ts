/** Finds Weft's network state and the host's properties in a listing. Pure. */

import { defined, present } from "../../../base/data/defined.ts";
import { withoutPrefixLength } from "../../../base/net/ip-address.ts";
import type {
  AddressedLink,
  Link,
  ListedRule,
  NetworkListing,
  Route,
  RoutingRule,
} from "../../../kernel/routes/network-objects.ts";
import {
  LINK,
  TASK_GATEWAY,
  TASK_GATEWAY6,
  TASK_LINK_PREFIX,
} from "../../../shared/mesh/kernel-names.ts";
import { BRIDGE_PREFIX } from "../../../shared/mesh/overlay-links.ts";
import type { NetworkState, TaskLink, VxlanLink } from "../desired/network-state.ts";
import { routeKey, ruleKey, tunnelOf } from "../desired/network-state.ts";
import { isOwnRule, preventsJump, replyPriorityAmong } from "../desired/reply-routes.ts";
import { isEngineBridge } from "../desired/rules/engine-bridges.ts";
import { markRulesOf } from "./mark-rules.ts";

/** The network state without the settings, which are files. */
export type LinkState = Omit<NetworkState, "sysctls">;

export interface NetworkReading {
  readonly state: LinkState;
  readonly links: ReadonlySet<string>;
  /** Links by address. */
  readonly owners: ReadonlyMap<string, OwningLink>;
  /** Addresses by link, without the tasks' links. */
  readonly addresses: ReadonlyMap<string, readonly string[]>;
  /**
   * Ethernet links by which clients may arrive: those with addresses, except Weft's own. The Engine's bridges are left out
   * too, because only the rules recognize a container's forged tunnel packet.
   */
  readonly outer: ReadonlySet<string>;
  readonly bridges: ReadonlySet<string>;
  /**
   * Bridges without a port to a network outside. They belong to containers and virtual machines. Weft's own bridges are
   * left out.
   */
  readonly innerBridges: ReadonlySet<string>;
  /** Priorities of the host's routing rules that depend on a packet's mark. */
  readonly markRules: readonly number[];
  readonly mayJump: boolean;
  readonly replyPriority: number;
  /** The MTU of each task's link. */
  readonly taskMTUs: ReadonlyMap<string, number>;
}

export interface OwningLink {
  readonly link: string;
  readonly mtu: number;
  /** The link only has addresses, and no packet of another host passes it. */
  readonly leadsNowhere?: true;
}

export function decodeNetwork(listing: NetworkListing): NetworkReading {
  const { links, rules } = listing;
  const tasks = links.filter(isTaskLink);
  const others = links.filter((link) => !isTaskLink(link));
  return {
    state: stateOf(listing),
    links: new Set(links.map(({ name }) => name)),
    owners: ownersOf(links),
    addresses: new Map(others.map((link) => [link.name, link.addresses.map(withoutPrefixLength)])),
    outer: new Set(others.filter(isOuter).map(({ name }) => name)),
    bridges: new Set(others.filter(({ kind }) => kind === "bridge").map(({ name }) => name)),
    innerBridges: innerBridgesOf(others),
    markRules: markRulesOf(rules.filter((rule) => !isOwnRule(rule))),
    mayJump: !rules.some(preventsJump),
    replyPriority: replyPriorityAmong(rules),
    taskMTUs: new Map(tasks.map(({ name, mtu }) => [name, mtu])),
  };
}

function stateOf({ links, routes, rules, neighbours, fdb }: NetworkListing): LinkState {
  const tunnel = links.find(({ name }) => name === LINK);
  const isOfTunnel = ({ device }: { readonly device: string }) => device === LINK;
  return {
    links: new Map(tunnel === undefined ? [] : [[LINK, vxlanLink(tunnel)]]),
    taskLinks: new Map(links.filter(isTaskLink).map((link) => [link.name, taskLink(link)])),
    addresses: new Map(givenAddressesOf(tunnel).map((address) => [`${LINK} ${address}`, true])),
    routes: routesByKey(routes),
    rules: new Map(rules.filter(isOwnRule).map((rule) => [ruleKey(rule), routingRule(rule)])),
    neighbours: new Map(
      neighbours.filter(isOfTunnel).map(({ address, mac }) => [address, mac ?? ""]),
    ),
    fdb: new Map(fdb.filter(isOfTunnel).flatMap(({ mac, to }) => (to ? [[mac, to] as const] : []))),
  };
}

/** Kinds of ports for a container or a virtual machine on this host. */
const INNER_KINDS: ReadonlySet<string | undefined> = new Set(["veth", "tun"]);

function innerBridgesOf(links: readonly Link[]): ReadonlySet<string> {
  const bridges = links.filter(
    ({ kind, name }) => kind === "bridge" && !name.startsWith(BRIDGE_PREFIX),
  );
  const outerPorts = links.filter(({ kind }) => !INNER_KINDS.has(kind));
  const connected = new Set(outerPorts.map(({ master }) => master));
  return new Set(bridges.map(({ name }) => name).filter((name) => !connected.has(name)));
}

function isTaskLink({ name }: Link): boolean {
  return name.startsWith(TASK_LINK_PREFIX);
}

function isOuter(link: AddressedLink): boolean {
  return (
    link.isEthernet &&
    link.name !== LINK &&
    !isEngineBridge(link.name) &&
    givenAddressesOf(link).length > 0
  );
}

function taskLink({ up, addresses }: AddressedLink): TaskLink {
  return {
    up,
    gateway: addresses.includes(`${TASK_GATEWAY}/32`),
    gateway6: addresses.includes(`${TASK_GATEWAY6}/64`),
  };
}

export function vxlanLink(link: Link): VxlanLink {
  return { ...tunnelOf(link), mac: link.mac, up: link.up };
}

/** Without link-local addresses, which the kernel adds to every link. */
function givenAddressesOf(link: AddressedLink | undefined): readonly string[] {
  return link?.addresses.filter((address) => !address.startsWith("fe80:")) ?? [];
}

/** Whether it is `lo` or a dummy link. */
export function leadsNowhere({ name, kind }: Link): boolean {
  return name === "lo" || kind === "dummy";
}

function ownersOf(links: readonly AddressedLink[]): Map<string, OwningLink> {
  const masters = new Set(links.map(({ master }) => master));
  return new Map(
    links.flatMap((link) => {
      const { name, kind, mtu, addresses } = link;
      // A bridge without ports serves as a dummy link too.
      const isEnd = leadsNowhere(link) || (kind === "bridge" && !masters.has(name));
      const owner: OwningLink = { link: name, mtu, ...present({ leadsNowhere: isEnd }) };
      return addresses.map((address) => [withoutPrefixLength(address), owner] as const);
    }),
  );
}

/** In a loop, because there is a route for each endpoint. */
function routesByKey(routes: readonly Route[]): Map<string, Route> {
  const byKey = new Map<string, Route>();
  for (const route of routes) byKey.set(routeKey(route), route);
  return byKey;
}

export function routingRule({
  priority,
  from,
  mark,
  mask,
  table,
  othersGoTo,
}: ListedRule): RoutingRule {
  return { priority, from, mark, mask, table, ...defined({ othersGoTo }) };
}
