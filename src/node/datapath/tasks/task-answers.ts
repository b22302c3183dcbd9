/**
 * Makes a task answer the clients of published ports through the mesh, also if a client's address lies in one of the task's
 * other networks. The route to such a network is more specific than the default route, and would take the answer.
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
}

/** Marks UDP answers for the mesh. A mark ends at the container's link. */
export const ANSWER_MARK = 0x77656674;

const ROUTING_TABLE = "9338";
/** Just before the main table, so that the rules of a VPN in the container come first. */
const RULE_PRIORITY = 32_765;
/** RTPROT_BOOT, which `ip` gives to routes. */
const PROTOCOL = 3;
const RULES_TABLE = "weft_answers";
/** A client is remembered for longer than the host's conntrack keeps its flow. Further clients get no answer. */
const CLIENT_BOUNDS = "flags dynamic,timeout; timeout 3m; size 65535";

/** The task's side of the mesh in one address family. */
interface MeshSide {
  readonly address: string;
  readonly link: string;
  /** The networks that the task reaches by other links. */
  readonly networks: readonly string[];
}

/** `namespace`: the file of the container's network namespace. Changes nothing if an earlier daemon has prepared it. */
export async function answerThroughMesh(
  namespace: string,
  { addresses, hasUDP }: AnsweringTask,
): Promise<void> {
  const routes = await listRoutes(namespace);
  if (routes.some(({ table }) => table === ROUTING_TABLE)) return;
  const sides = addresses.flatMap((address) => sideOf(address, routes) ?? []);
  if (hasUDP && sides.length > 0) await nftIn(namespace).run(sides.map(rulesFor).join(""));
  await changeNetwork(sides.flatMap(routingFor), namespace);
}

/** Undefined if the container lacks the address, or has no other network of its family. */
function sideOf(address: string, routes: readonly Route[]): MeshSide | undefined {
  const link = routes.find(({ destination }) => destination === address)?.device;
  const networks = routes
    .filter(({ table, device }) => table === "main" && device !== link)
    .map(({ destination }) => destination)
    .filter((to) => to.includes("/") && to !== "::/0" && !to.startsWith("fe80:"))
    .filter((network) => isOfIPv6(network) === isOfIPv6(address));
  if (link === undefined || networks.length === 0) return undefined;
  return { address, link, networks: [...new Set(networks)] };
}

/** The source of an answer is the mesh's address. The task's own connections have another one, and take the main table. */
function routingFor({ address, link, networks }: MeshSide): readonly NetworkChange[] {
  const [via, any] = isOfIPv6(address) ? [TASK_GATEWAY6, "::/0"] : [TASK_GATEWAY, "0.0.0.0/0"];
  const [table, priority, protocol] = [ROUTING_TABLE, RULE_PRIORITY, PROTOCOL];
  const routes = networks.map((destination) => ({ table, destination, device: link, via }));
  const rules = [
    { priority, from: address, mark: 0, mask: 0, table },
    { priority, from: any, mark: ANSWER_MARK, mask: 0xffffffff, table },
  ];
  return [
    ...routes.map((route) => ({ kind: "route.replace", route, protocol }) as const),
    ...rules.map((rule) => ({ kind: "rule.add", rule, protocol }) as const),
  ];
}

/**
 * A UDP socket without an address takes its source from the main table. So these rules remember the clients, and give answers
 * to them the mark and the mesh's address. Conntrack ignores the requests, or NAT would change the answers' port.
 */
function rulesFor({ address, networks }: MeshSide): string {
  const ip: Family = isOfIPv6(address) ? "ip6" : "ip";
  const table = `table ${ip} ${RULES_TABLE}`;
  const request = `${ip} daddr ${address} meta l4proto udp ${ip} saddr { ${networks.join(", ")} }`;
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
    ${answer} @clients update @clients { ${answer} } meta mark set ${ANSWER_MARK}
  }
  chain postrouting {
    type nat hook postrouting priority ${PRIORITY.srcnat};
    meta mark ${ANSWER_MARK} snat to ${address}
  }
}
`;
}
