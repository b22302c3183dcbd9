/**
 * Makes a task answer the clients of published ports through the mesh, also if a client's address lies in one of the task's
 * other networks. The route to such a network is more specific than the default route, and would take the answer.
 *
 * A task in a network with its own gateway, such as a macvlan, has only one default route. So it also answers that network's
 * clients through their gateway.
 */

import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { addressTypeOf, type Family } from "../../../kernel/nft/family.ts";
import { nftIn } from "../../../kernel/nft/open-nft.ts";
import { changeNetwork } from "../../../kernel/routes/change-network.ts";
import { listRoutes } from "../../../kernel/routes/list-network.ts";
import type { NetworkChange } from "../../../kernel/routes/network-change.ts";
import type { Route } from "../../../kernel/routes/network-objects.ts";
import { TASK_GATEWAY, TASK_GATEWAY6 } from "../../../shared/mesh/kernel-names.ts";
import { PRIORITY } from "../desired/rules/priorities.ts";

export interface AnsweringTask {
  /** Its addresses in the mesh, at most one of each family. */
  readonly addresses: readonly string[];
  /** Whether it publishes a UDP port. */
  readonly hasUDP: boolean;
  /** The gateway of each of its addresses that has one. */
  readonly gateways: Readonly<Record<string, string>>;
}

/** Marks UDP answers for the mesh. A mark ends at the container's link. */
export const ANSWER_MARK = 0x77656674;

const ROUTING_TABLE = 9338;
/** Just before the main table, so that the rules of a VPN in the container come first. */
const RULE_PRIORITY = 32_765;
/** RTPROT_BOOT, which `ip` gives to routes. */
const PROTOCOL = 3;
const RULES_TABLE = "weft_answers";
/** A client is remembered for longer than the host's conntrack keeps its flow. Further clients get no answer. */
const CLIENT_BOUNDS = "flags dynamic,timeout; timeout 3m; size 65535";

/** An address of the task whose answers the main table would send to another link. */
interface Side {
  /** 0 for the mesh. It is added to the routing table's number and to the mark. */
  readonly number: number;
  readonly address: string;
  readonly routes: readonly Omit<Route, "table">[];
  /** Matches the requests of the clients that need these routes. */
  readonly clients: string;
}

/** `namespace`: the file of the container's network namespace. Changes nothing that an earlier daemon has prepared. */
export async function routeAnswers(namespace: string, task: AnsweringTask): Promise<void> {
  const routes = await listRoutes(namespace);
  const tables = new Set(routes.map(({ table }) => table));
  const sides = sidesOf(task, routes).filter((side) => !tables.has(tableOf(side)));
  // Clients of another network need no published port.
  const withUDP = sides.filter(({ number }) => task.hasUDP || number > 0);
  if (withUDP.length > 0) await nftIn(namespace).run(withUDP.map(rulesFor).join(""));
  await changeNetwork(sides.flatMap(routingFor), namespace);
}

function sidesOf(
  { addresses, gateways }: AnsweringTask,
  routes: readonly Route[],
): readonly Side[] {
  const others = Object.entries(gateways).filter(([address]) => !addresses.includes(address));
  const hasDefault = (address: string) =>
    defaultRouteOf(address, routes)?.device === linkOf(address, routes);
  const ofMesh = addresses.flatMap((address) => {
    const exit = { number: 0, address, via: isOfIPv6(address) ? TASK_GATEWAY6 : TASK_GATEWAY };
    // The Engine gives the default route to the first network by name.
    const isSecond = others.some(
      ([other]) => familyOf(other) === familyOf(address) && hasDefault(other),
    );
    return isSecond ? forDistantClients(exit, routes) : forClientsInOtherNetworks(exit, routes);
  });
  const ofOthers = others.flatMap(([address, via], at) =>
    hasDefault(address) ? [] : forDistantClients({ number: at + 1, address, via }, routes),
  );
  return [...ofMesh, ...ofOthers];
}

/** An address of the task with its gateway. */
interface Exit extends Pick<Side, "number" | "address"> {
  readonly via: string;
}

/** For the link with the default route. Empty if the container lacks the address, or has no other network of its family. */
function forClientsInOtherNetworks({ number, address, via }: Exit, all: readonly Route[]): Side[] {
  const device = linkOf(address, all);
  const networks = networksOf(
    address,
    all.filter((route) => route.device !== device),
  );
  if (device === undefined || networks.length === 0) return [];
  const routes = networks.map((destination) => ({ destination, device, via }));
  return [
    { number, address, routes, clients: `${familyOf(address)} saddr { ${networks.join(", ")} }` },
  ];
}

/** For a link without the default route. Empty if the container lacks the address. */
function forDistantClients({ number, address, via }: Exit, all: readonly Route[]): Side[] {
  const device = linkOf(address, all);
  if (device === undefined) return [];
  const own = all.filter((route) => route.device === device);
  const near = networksOf(address, own);
  const kept = own.filter(
    ({ table, destination }) => table === "main" && near.includes(destination),
  );
  const routes = [...kept, { destination: defaultOf(address), device, via }];
  const clients = near.map((network) => `${familyOf(address)} saddr != ${network}`).join(" ");
  return [{ number, address, routes, clients }];
}

/** The networks of the address' family in the main table. */
function networksOf(address: string, routes: readonly Route[]): readonly string[] {
  const networks = routes
    .filter(({ table }) => table === "main")
    .map(({ destination }) => destination)
    .filter((to) => to.includes("/") && to !== "::/0" && !to.startsWith("fe80:"))
    .filter((network) => isOfIPv6(network) === isOfIPv6(address));
  return [...new Set(networks)];
}

function linkOf(address: string, routes: readonly Route[]): string | undefined {
  return routes.find(({ destination }) => destination === address)?.device;
}

function defaultRouteOf(address: string, routes: readonly Route[]): Route | undefined {
  return routes.find(
    ({ table, destination }) => table === "main" && destination === defaultOf(address),
  );
}

function defaultOf(address: string): string {
  return isOfIPv6(address) ? "::/0" : "default";
}

function familyOf(address: string): Family {
  return isOfIPv6(address) ? "ip6" : "ip";
}

function tableOf({ number }: Side): string {
  return `${ROUTING_TABLE + number}`;
}

/** The source of an answer is the side's address. The task's own connections have none yet, and take the main table. */
function routingFor(side: Side): readonly NetworkChange[] {
  const { number, address, routes } = side;
  const any = isOfIPv6(address) ? "::/0" : "0.0.0.0/0";
  const [table, priority, protocol] = [tableOf(side), RULE_PRIORITY, PROTOCOL];
  const rules = [
    { priority, from: address, mark: 0, mask: 0, table },
    { priority, from: any, mark: ANSWER_MARK + number, mask: 0xffffffff, table },
  ];
  return [
    ...routes.map(
      (route) => ({ kind: "route.replace", route: { ...route, table }, protocol }) as const,
    ),
    ...rules.map((rule) => ({ kind: "rule.add", rule, protocol }) as const),
  ];
}

/**
 * A UDP socket without an address takes its source from the main table. So these rules remember the clients, and give answers
 * to them the side's mark and address. Conntrack ignores the requests, or NAT would change the answers' port.
 */
function rulesFor({ number, address, clients }: Side): string {
  const [ip, mark] = [familyOf(address), ANSWER_MARK + number];
  const table = `table ${ip} ${RULES_TABLE}${number === 0 ? "" : number}`;
  const request = `${ip} daddr ${address} meta l4proto udp ${clients}`;
  const answer = `${ip} daddr . udp dport . udp sport`;
  return `add ${table}
delete ${table}
${table} {
  set clients { type ${addressTypeOf(ip)} . inet_service . inet_service; ${CLIENT_BOUNDS}; }
  chain prerouting {
    type filter hook prerouting priority ${PRIORITY.raw};
    ${request} update @clients { ${ip} saddr . udp sport . udp dport } notrack
  }
  chain output {
    type route hook output priority ${PRIORITY.mangle};
    ${answer} @clients update @clients { ${answer} } meta mark set ${mark}
  }
  chain postrouting {
    type nat hook postrouting priority ${PRIORITY.srcnat};
    meta mark ${mark} snat to ${address}
  }
}
`;
}
