/**
 * Makes a task answer each client by the link of its request. A task sees the client's own address, so another route may take
 * the answer: that of another network of the task, a macvlan's default route, or a VPN in the task.
 */

import { canonicalIPv6, isOfIPv6 } from "../../../base/net/ip-address.ts";
import { changeNetwork, removeFromNetwork } from "../../../kernel/routes/change-network.ts";
import { listLinks, listNetwork, listRoutes } from "../../../kernel/routes/list-network.ts";
import type { NetworkListing, Route, RoutingRule } from "../../../kernel/routes/network-objects.ts";
import { inNetworkNamespace } from "../../../kernel/system/netns.ts";
import { readSysctl, writeSysctl } from "../../../kernel/system/sysctl.ts";
import { type Drift, driftsOf, type Repair } from "../plan/drifts.ts";
import { ANSWER_MARK, markRules } from "./answer-marks.ts";
import { type AnsweringTask, type Side, sidesOf } from "./answer-sides.ts";
import { writeTables } from "./container-tables.ts";

/** The routing tables of the first side. A task that may run a VPN has only `byMark`. */
const TABLES = { bySource: 9338, byMark: 9438 } as const;
/** The priority of the rule for the main table. */
const MAIN_PRIORITY = 32_766;
/** RTPROT_BOOT, which `ip` gives to routes. */
const PROTOCOL = 3;
const RP_FILTER = { strict: 1, loose: 2 } as const;

interface Routing {
  readonly routes: readonly Route[];
  readonly rules: readonly RoutingRule[];
}

/**
 * `namespace`: the file of the container's network namespace. The repair restores what this call has found necessary, and
 * keeps the routing rules before those of a VPN.
 */
export async function routeAnswers(namespace: string, task: AnsweringTask): Promise<Repair> {
  const sides = sidesOf(task, await routesOutsideVPNs(namespace));
  if (sides.length === 0) return async () => [];
  const repairTables = await writeTables(namespace, markRules(sides, task));
  const repairRouting = async () => {
    if (task.mayReroute) await loosenSourceCheck(namespace, sides);
    return await writeRouting(namespace, sides, task);
  };
  await repairRouting();
  return async () => [...(await repairTables()), ...(await repairRouting())];
}

/** A daemon that starts after a VPN must find the same networks as one that starts before it. */
async function routesOutsideVPNs(namespace: string): Promise<readonly Route[]> {
  const links = (await listLinks(namespace)).filter((one) => one.isEthernet && one.kind !== "tun");
  const routes = await listRoutes(namespace);
  return routes.filter(({ device }) => links.some(({ name }) => name === device));
}

/** A strict `rp_filter` drops a request if the route to its client leads into the VPN. The higher of the two values counts. */
async function loosenSourceCheck(namespace: string, sides: readonly Side[]): Promise<void> {
  const pathOf = (link: string) => `net/ipv4/conf/${link}/rp_filter`;
  for (const { device } of sides) {
    const values = inNetworkNamespace(namespace, () =>
      ["all", device].map((link) => Number(readSysctl(pathOf(link)))),
    );
    if (Math.max(...values) === RP_FILTER.strict)
      await writeSysctl(pathOf(device), `${RP_FILTER.loose}`, namespace);
  }
}

/** Returns the routes and routing rules that were missing. A link that goes down loses its routes. */
async function writeRouting(
  namespace: string,
  sides: readonly Side[],
  task: AnsweringTask,
): Promise<readonly Drift[]> {
  const found = await listNetwork(PROTOCOL, namespace);
  const tables = sides.flatMap(({ number }) =>
    Object.values(TABLES).map((first) => first + number),
  );
  const isOwn = ({ table }: Route | RoutingRule) => tables.includes(Number(table));
  const own = { routes: found.routes.filter(isOwn), rules: found.rules.filter(isOwn) };
  const wanted = routingOf(sides, task, {
    links: found.links,
    rules: found.rules.filter((rule) => !isOwn(rule)),
  });
  const [missing, surplus] = [without(wanted, own), without(own, wanted)];
  const additions = [
    ...missing.routes.map((route) => ({ kind: "route.replace", route }) as const),
    ...missing.rules.map((rule) => ({ kind: "rule.add", rule }) as const),
  ];
  const removals = [
    ...surplus.rules.map((rule) => ({ kind: "rule.delete", rule }) as const),
    ...surplus.routes.map((route) => ({ kind: "route.delete", route }) as const),
  ];
  await changeNetwork(
    additions.map((one) => ({ ...one, protocol: PROTOCOL })),
    namespace,
  );
  await removeFromNetwork(
    removals.map((one) => ({ ...one, protocol: PROTOCOL })),
    namespace,
  );
  // A rule that only gets another priority is no damage.
  const repairs = additions.filter(
    (one) =>
      one.kind !== "rule.add" || !surplus.rules.some(({ table }) => table === one.rule.table),
  );
  return driftsOf({ additions: repairs, transaction: [], removals: [] });
}

/**
 * In most tasks, the source address selects the answers, which needs no conntrack. In a task that may run a VPN, only the mark
 * does, because a socket that is bound to that address must stay in the VPN.
 */
function routingOf(
  sides: readonly Side[],
  { mayReroute }: AnsweringTask,
  others: Pick<NetworkListing, "links" | "rules">,
): Routing {
  const links = new Set(others.links.flatMap(({ name, up }) => (up ? name : [])));
  const tableOf = ({ number }: Side) => `${TABLES[mayReroute ? "byMark" : "bySource"] + number}`;
  const priority = priorityBefore(mayReroute ? others.rules : []);
  const rules = sides.flatMap((side) => {
    const { number, address } = side;
    const [own, any] = isOfIPv6(address)
      ? [`${address}/128`, "::/0"]
      : [`${address}/32`, "0.0.0.0/0"];
    const table = tableOf(side);
    const byMark = { priority, from: any, mark: ANSWER_MARK + number, mask: 0xffffffff, table };
    return mayReroute ? [byMark] : [{ priority, from: own, mark: 0, mask: 0, table }, byMark];
  });
  const routes = sides.flatMap((side) =>
    side.routes.map((route) => ({ ...route, table: tableOf(side) })),
  );
  return { rules, routes: routes.filter(({ device }) => links.has(device)) };
}

/**
 * No fixed priority is early enough. The kernel puts a rule without a priority, as those of wg-quick, before all others. Below
 * the priority 1 it would reverse the order of two such rules.
 */
function priorityBefore(rules: readonly RoutingRule[]): number {
  const taken = rules.map(({ priority }) => priority).filter((priority) => priority > 1);
  return Math.min(MAIN_PRIORITY, ...taken) - 1;
}

function without(all: Routing, { routes, rules }: Routing): Routing {
  const known = new Set([...routes.map(routeKey), ...rules.map(ruleKey)]);
  return {
    routes: all.routes.filter((route) => !known.has(routeKey(route))),
    rules: all.rules.filter((rule) => !known.has(ruleKey(rule))),
  };
}

function routeKey({ table, destination, device, via }: Route): string {
  return `${table} ${destination} ${device} ${via && isOfIPv6(via) ? canonicalIPv6(via) : via}`;
}

function ruleKey({ table, priority, from, mark }: RoutingRule): string {
  return `${table} ${priority} ${from} ${mark}`;
}
