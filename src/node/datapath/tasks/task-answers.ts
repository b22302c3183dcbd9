/**
 * Makes a task answer the clients of published ports through the mesh, also if a client's address lies in one of the task's
 * other networks. The route to such a network is more specific than the default route, and would take the answer.
 */
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { addressTypeOf, type Family } from "../../../kernel/nft/family.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { PRIORITY } from "../../../kernel/nft/ruleset.ts";
import type { Batch } from "../../../kernel/routes/batch.ts";
import { execute } from "../../../kernel/routes/execute.ts";
import { listing } from "../../../kernel/routes/listing.ts";
import type { RunTool } from "../../../kernel/system/run.ts";
import { type JsonObject, stringOf } from "../../../kernel/system/tool-json.ts";
import { TASK_GATEWAY, TASK_GATEWAY6 } from "../../../shared/mesh/kernel-names.ts";

export interface AnsweringTask {
  /** Its addresses in the mesh, at most one of each family. */
  readonly addresses: readonly string[];
  /** Whether it publishes a UDP port. */
  readonly hasUDP: boolean;
}

/** The tools, in the container's network namespace. */
export interface ContainerTools {
  readonly run: RunTool;
  readonly nft: Nft;
}

/** Marks UDP answers for the mesh. A mark ends at the container's link. */
export const ANSWER_MARK = 0x77656674;

const ROUTING_TABLE = "9338";
/** Just before the main table, so that the rules of a VPN in the container come first. */
const RULE_PRIORITY = 32_765;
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

/** Changes nothing in a container that an earlier daemon has prepared. */
export async function answerThroughMesh(
  { run, nft }: ContainerTools,
  { addresses, hasUDP }: AnsweringTask,
): Promise<void> {
  const routes = await listing(run, "ip", ["-json", "route", "show", "table", "all"]);
  if (routes.some((route) => stringOf(route, "table") === ROUTING_TABLE)) return;
  const sides = addresses.flatMap((address) => sideOf(address, routes) ?? []);
  if (hasUDP && sides.length > 0) await nft.run(sides.map(rulesFor).join(""));
  await execute(run, sides.map(routingFor));
}

/** Undefined if the container lacks the address, or has no other network of its family. */
function sideOf(address: string, routes: readonly JsonObject[]): MeshSide | undefined {
  const own = routes.find((route) => stringOf(route, "dst") === address);
  const link = own && stringOf(own, "dev");
  const networks = routes
    .filter((route) => route["table"] === undefined && stringOf(route, "dev") !== link)
    .map((route) => stringOf(route, "dst") ?? "")
    .filter((to) => to.includes("/") && !to.startsWith("fe80:"))
    .filter((network) => isOfIPv6(network) === isOfIPv6(address));
  if (link === undefined || networks.length === 0) return undefined;
  return { address, link, networks: [...new Set(networks)] };
}

/** The source of an answer is the mesh's address. The task's own connections have another one, and take the main table. */
function routingFor({ address, link, networks }: MeshSide): Batch {
  const [tool, gateway] = isOfIPv6(address)
    ? (["ip -6", TASK_GATEWAY6] as const)
    : (["ip", TASK_GATEWAY] as const);
  const table = `table ${ROUTING_TABLE}`;
  const routes = networks.map((to) => `route replace ${to} via ${gateway} dev ${link} ${table}`);
  const rules = [`from ${address}`, `fwmark ${ANSWER_MARK}`].map(
    (selector) => `rule add priority ${RULE_PRIORITY} ${selector} ${table}`,
  );
  return { tool, lines: [...routes, ...rules] };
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
