/** Decodes Weft's network state and the host's properties from the listings of `ip` and `bridge`. */

import { LazyMap } from "../../../base/data/lazy-map.ts";
import { isOfIPv6, withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { type HostListing, listHost } from "../../../kernel/routes/host-listing.ts";
import { isUp, kindOf, nameOf, vxlanOf } from "../../../kernel/routes/listing.ts";
import type { RunTool } from "../../../kernel/system/run.ts";
import type { JsonObject } from "../../../kernel/system/tool-json.ts";
import { numberOf, objectsOf, stringOf } from "../../../kernel/system/tool-json.ts";
import {
  LINK,
  TASK_GATEWAY,
  TASK_GATEWAY6,
  TASK_LINK_PREFIX,
} from "../../../shared/mesh/kernel-names.ts";
import { BRIDGE_PREFIX } from "../../../shared/mesh/overlay-links.ts";
import type {
  NetworkState,
  Route,
  RoutingRule,
  TaskLink,
  VxlanLink,
} from "../desired/network-state.ts";
import { routeKey, ruleKey } from "../desired/network-state.ts";
import { isOwnRule } from "../desired/reply-routes.ts";
import { markRulesOf } from "../host/mark-rules.ts";

/** The network state without the settings, which are files. */
export type LinkState = Omit<NetworkState, "sysctls">;

export interface NetworkReading {
  readonly state: LinkState;
  readonly links: ReadonlySet<string>;
  /** Links by address. */
  readonly holders: ReadonlyMap<string, AddressHolder>;
  /** Addresses by link, without the tasks' links. */
  readonly addresses: ReadonlyMap<string, readonly string[]>;
  /** Ethernet links by which clients may arrive: those with addresses, except Weft's own. */
  readonly outer: ReadonlySet<string>;
  readonly bridges: ReadonlySet<string>;
  /**
   * Bridges without a port to a network outside. They belong to containers and virtual machines. Weft's own bridges are
   * left out.
   */
  readonly innerBridges: ReadonlySet<string>;
  /** Priorities of the host's routing rules that depend on a packet's mark. */
  readonly markRules: readonly number[];
  /** The smallest MTU of the tasks' links. Infinity without tasks. */
  readonly taskMTU: number;
}

export interface AddressHolder {
  readonly link: string;
  readonly mtu: number;
}

export async function readNetwork(run: RunTool): Promise<NetworkReading> {
  return decodeNetwork(await listHost(run));
}

export function decodeNetwork(listing: HostListing): NetworkReading {
  const { links, routes, rules } = listing;
  const tunnel = links.find((link) => stringOf(link, "ifname") === LINK);
  const neighbours = listing.neighbours.filter((one) => stringOf(one, "dev") === LINK);
  const fdb = listing.fdb.filter((entry) => stringOf(entry, "ifname") === LINK);
  const state: LinkState = {
    links: new Map(tunnel === undefined ? [] : [[LINK, decodeLink(tunnel)]]),
    taskLinks: new Map(links.filter(isTaskLink).map((link) => [nameOf(link), taskLink(link)])),
    addresses: new Map(givenAddressesOf(tunnel).map((address) => [`${LINK} ${address}`, true])),
    routes: new LazyMap(() => routesByKey(routes)),
    rules: new Map(
      rules
        .filter(isOwnRule)
        .map(decodeRule)
        .map((rule) => [ruleKey(rule), rule]),
    ),
    neighbours: new Map(neighbours.map(decodeNeighbour)),
    fdb: new Map(fdb.filter((entry) => stringOf(entry, "dst") !== undefined).map(decodeEntry)),
  };
  const others = links.filter((link) => !isTaskLink(link));
  return {
    state,
    links: new Set(links.map(nameOf)),
    holders: holdersOf(links),
    addresses: new Map(others.map((link) => [nameOf(link), bareAddressesOf(link)])),
    outer: new Set(others.filter(isOuter).map(nameOf)),
    bridges: new Set(others.filter((link) => kindOf(link) === "bridge").map(nameOf)),
    innerBridges: innerBridgesOf(others),
    markRules: markRulesOf(rules.filter((rule) => !isOwnRule(rule))),
    taskMTU: Math.min(...links.filter(isTaskLink).map((link) => numberOf(link, "mtu") ?? Infinity)),
  };
}

/** Kinds of ports for a container or a virtual machine on this host. */
const INNER_KINDS: ReadonlySet<string> = new Set(["veth", "tun"]);

function innerBridgesOf(links: readonly JsonObject[]): ReadonlySet<string> {
  const bridges = links.filter(
    (link) => kindOf(link) === "bridge" && !nameOf(link).startsWith(BRIDGE_PREFIX),
  );
  const outerPorts = links.filter((link) => !INNER_KINDS.has(kindOf(link) ?? ""));
  const connected = new Set(outerPorts.map((link) => stringOf(link, "master")));
  return new Set(bridges.map(nameOf).filter((name) => !connected.has(name)));
}

function isTaskLink(link: JsonObject): boolean {
  return nameOf(link).startsWith(TASK_LINK_PREFIX);
}

function isOuter(link: JsonObject): boolean {
  const isEthernet = stringOf(link, "link_type") === "ether";
  return isEthernet && nameOf(link) !== LINK && givenAddressesOf(link).length > 0;
}

function taskLink(link: JsonObject): TaskLink {
  const addresses = addressesOf(link);
  return {
    up: isUp(link),
    gateway: addresses.includes(`${TASK_GATEWAY}/32`),
    gateway6: addresses.includes(`${TASK_GATEWAY6}/64`),
  };
}

function decodeLink(link: JsonObject): VxlanLink {
  return { ...vxlanOf(link), mac: stringOf(link, "address") ?? "", up: isUp(link) };
}

/** Addresses with their prefix length. */
function addressesOf(link: JsonObject | undefined): string[] {
  const addresses = objectsOf(link?.["addr_info"] ?? [], "a link's addresses");
  return addresses.map((one) => `${stringOf(one, "local")}/${numberOf(one, "prefixlen")}`);
}

function bareAddressesOf(link: JsonObject): string[] {
  return addressesOf(link).map(withoutPrefixLength);
}

/** Without link-local addresses, which the kernel adds to every link. */
function givenAddressesOf(link: JsonObject | undefined): string[] {
  return addressesOf(link).filter((address) => !address.startsWith("fe80:"));
}

function holdersOf(links: readonly JsonObject[]): Map<string, AddressHolder> {
  return new Map(
    links.flatMap((link) =>
      bareAddressesOf(link).map((address): [string, AddressHolder] => [
        address,
        { link: nameOf(link), mtu: numberOf(link, "mtu") ?? 0 },
      ]),
    ),
  );
}

/** In a loop, because there is a route for each endpoint. */
function routesByKey(lists: Iterable<Iterable<Route>>): Map<string, Route> {
  const byKey = new Map<string, Route>();
  for (const routes of lists) for (const route of routes) byKey.set(routeKey(route), route);
  return byKey;
}

function decodeRule(rule: JsonObject): RoutingRule {
  return {
    priority: numberOf(rule, "priority") ?? 0,
    from: prefixOf(stringOf(rule, "src") ?? "", numberOf(rule, "srclen")),
    mark: Number(stringOf(rule, "fwmark") ?? 0),
    mask: Number(stringOf(rule, "fwmask") ?? 0xffffffff),
    table: stringOf(rule, "table") ?? "",
  };
}

/** The length is missing for a single address. */
function prefixOf(address: string, length: number | undefined): string {
  return `${address}/${length ?? (isOfIPv6(address) ? 128 : 32)}`;
}

function decodeNeighbour(neighbour: JsonObject): [string, string] {
  return [stringOf(neighbour, "dst") ?? "", stringOf(neighbour, "lladdr") ?? ""];
}

function decodeEntry(entry: JsonObject): [string, string] {
  return [stringOf(entry, "mac") ?? "", stringOf(entry, "dst") ?? ""];
}
