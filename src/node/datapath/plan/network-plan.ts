/**
 * Computes the changes between two network states in two parts: additions for before the rules change, and removals for
 * after it.
 */

import { defined } from "../../../base/data/defined.ts";
import { sameFields } from "../../../base/data/every-field.ts";
import type { RoutingRule } from "../../../kernel/routes/network-objects.ts";
import type { NetworkState, TaskLink, VxlanLink } from "../desired/network-state.ts";
import { EMPTY_NETWORK } from "../desired/network-state.ts";
import { differing, surplus } from "./difference.ts";
import type { NetworkCommand } from "./network-command.ts";

export interface NetworkPlan {
  readonly additions: readonly NetworkCommand[];
  readonly removals: readonly NetworkCommand[];
}

export function planNetwork(actual: NetworkState, desired: NetworkState): NetworkPlan {
  const remade = [...desired.links].filter(([name, link]) =>
    mustRemake(actual.links.get(name), link),
  );
  // A deleted link takes its addresses, routes, neighbours and entries along.
  const left =
    remade.length === 0 ? actual : withoutLinks(actual, new Set(remade.map(([name]) => name)));
  const isMoved = [...desired.links].some(([name, link]) => hasMoved(left.links.get(name), link));
  const rest = isMoved ? { ...left, fdb: EMPTY_NETWORK.fdb } : left;
  const links = planLinks(actual, desired);
  const additions = [
    ...remade.map(([name]): NetworkCommand => ({ kind: "link.delete", name })),
    ...links.additions,
    ...sysctls(rest, desired),
    ...ups(rest, desired),
    ...readyTaskLinks(rest, desired),
    ...addAddresses(rest, desired),
    ...addNeighbours(rest, desired),
    ...(isMoved ? removeEntries(left, EMPTY_NETWORK) : []),
    ...addEntries(rest, desired),
    ...addRoutes(rest, desired),
    ...addRules(rest, desired),
  ];
  const removals = [
    ...removeRules(rest, desired),
    ...removeRoutes(rest, desired),
    ...removeNeighbours(rest, desired),
    ...removeEntries(rest, desired),
    ...removeAddresses(rest, desired),
    ...links.removals,
  ];
  return { additions, removals };
}

function mustRemake(actual: VxlanLink | undefined, desired: VxlanLink): boolean {
  if (actual === undefined) return false;
  return (
    actual.vni !== desired.vni ||
    actual.port !== desired.port ||
    actual.learning !== desired.learning ||
    actual.encrypted !== desired.encrypted
  );
}

/**
 * Whether the tunnel's local address has changed. The kernel stores the source address with each forwarding entry. Over
 * IPv6 it keeps using the old one, and peers drop such packets. So the entries are made again.
 */
export function hasMoved(
  actual: { readonly local: string } | undefined,
  desired: { readonly local: string },
): boolean {
  return actual !== undefined && actual.local !== desired.local;
}

function withoutLinks(state: NetworkState, names: ReadonlySet<string>): NetworkState {
  const kept = <T>(entries: ReadonlyMap<string, T>, deviceOf: (key: string, value: T) => string) =>
    new Map([...entries].filter(([key, value]) => !names.has(deviceOf(key, value))));
  return {
    links: kept(state.links, (name) => name),
    taskLinks: state.taskLinks,
    addresses: kept(state.addresses, (key) => key.split(" ")[0] ?? ""),
    routes: kept(state.routes, (_, route) => route.device),
    rules: state.rules,
    neighbours: EMPTY_NETWORK.neighbours,
    fdb: EMPTY_NETWORK.fdb,
    sysctls: kept(state.sysctls, (path) => path.split("/").at(-2) ?? ""),
  };
}

function planLinks(actual: NetworkState, desired: NetworkState): NetworkPlan {
  const additions: NetworkCommand[] = [];
  const removals: NetworkCommand[] = [];
  for (const [name, link] of desired.links) {
    const from = actual.links.get(name);
    if (from === undefined || mustRemake(from, link))
      additions.push({ kind: "link.add", name, link });
    else if (from.mac !== link.mac || from.mtu !== link.mtu || from.local !== link.local) {
      additions.push({ kind: "link.set", name, link, from });
    }
  }
  for (const name of actual.links.keys()) {
    if (!desired.links.has(name)) removals.push({ kind: "link.delete", name });
  }
  return { additions, removals };
}

function ups(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return [...desired.links]
    .filter(([name, link]) => link.up && actual.links.get(name)?.up !== true)
    .map(([name]) => ({ kind: "link.up", name }));
}

/** The keeper owns these links, so there are repairs but no removals. */
function readyTaskLinks(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return [...desired.taskLinks].flatMap(([name, link]): NetworkCommand[] => {
    const from = actual.taskLinks.get(name);
    if (from !== undefined && isReady(from, link)) return [];
    return [{ kind: "task-link.ready", name, link, ...defined({ from }) }];
  });
}

function isReady({ up, gateway, gateway6 }: TaskLink, wanted: TaskLink): boolean {
  return up && gateway && (gateway6 || !wanted.gateway6);
}

/** Settings are repaired but not reverted, because their original value is unknown. */
function sysctls(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return differing(desired.sysctls, actual.sysctls).map(([path, value]) => {
    const from = actual.sysctls.get(path);
    return { kind: "sysctl.set", path, value, ...defined({ from }) };
  });
}

function addAddresses(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return differing(desired.addresses, actual.addresses).map(([key]) => ({
    kind: "address.add",
    key,
  }));
}

function removeAddresses(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return surplus(actual.addresses, desired.addresses).map(([key]) => ({
    kind: "address.delete",
    key,
  }));
}

function addNeighbours(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return differing(desired.neighbours, actual.neighbours).map(([address, mac]) => ({
    kind: "neighbour.replace",
    address,
    mac,
  }));
}

function removeNeighbours(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return surplus(actual.neighbours, desired.neighbours).map(([address]) => ({
    kind: "neighbour.delete",
    address,
  }));
}

function addEntries(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return differing(desired.fdb, actual.fdb).map(([mac, to]) => ({ kind: "fdb.replace", mac, to }));
}

function removeEntries(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return surplus(actual.fdb, desired.fdb).map(([mac, to]) => ({ kind: "fdb.delete", mac, to }));
}

function addRoutes(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  const commands: NetworkCommand[] = [];
  for (const [key, route] of desired.routes) {
    const from = actual.routes.get(key);
    if (from?.device === route.device && from.via === route.via && from.mtu === route.mtu) continue;
    commands.push({ kind: "route.replace", route, ...defined({ from }) });
  }
  return commands;
}

function removeRoutes(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return surplus(actual.routes, desired.routes).map(([, route]) => ({
    kind: "route.delete",
    route,
  }));
}

function addRules(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return [...desired.rules].flatMap(([key, rule]): NetworkCommand[] => {
    const from = actual.rules.get(key);
    if (from !== undefined && sameRule(from, rule)) return [];
    const add = { kind: "rule.add", rule } as const;
    return from === undefined ? [add] : [{ kind: "rule.delete", rule: from }, add];
  });
}

function removeRules(actual: NetworkState, desired: NetworkState): NetworkCommand[] {
  return surplus(actual.rules, desired.rules).map(([, rule]) => ({ kind: "rule.delete", rule }));
}

const sameRule = sameFields<RoutingRule>({
  from: "compared",
  mark: "compared",
  mask: "compared",
  table: "compared",
  othersGoTo: "compared",
  priority: "compared",
});
