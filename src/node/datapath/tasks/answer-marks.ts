/** The rules in a container that mark its answers, so that a routing rule can select them. Pure. */
import { addressTypeOf } from "../../../kernel/nft/family.ts";
import { baseChain, type Ruleset, setOf, type Table } from "../../../kernel/nft/ruleset.ts";
import { PRIORITY } from "../desired/rules/priorities.ts";
import { type AnsweringTask, familyOf, type Side } from "./answer-sides.ts";

/** Marks answers for the mesh. A mark ends at the container's link. */
export const ANSWER_MARK = 0x77656674;
/** It differs from the answers' mark, because wg-quick copies a connection's mark to its incoming packets. */
const CONNECTION_MARK = 0x77000000;
const ANSWER_ZONE = 9340;
const RULES_TABLE = "weft_answers";
/** A client is remembered for longer than the host's conntrack keeps its flow. Further clients get no answer. */
const CLIENT_BOUNDS = "flags dynamic,timeout; timeout 3m; size 65535";

export function markRules(sides: readonly Side[], { hasUDP, mayReroute }: AnsweringTask): Ruleset {
  const tables = new Map<string, Table>();
  for (const side of sides) {
    // Clients of another network need no published port.
    const mayGetDatagrams = hasUDP || side.number > 0;
    const parts = [
      ...(mayGetDatagrams ? [forDatagrams(side)] : []),
      ...(mayReroute ? [forConnections(side)] : []),
    ];
    if (parts.length === 0) continue;
    tables.set(`${familyOf(side.address)} ${RULES_TABLE}${side.number || ""}`, {
      sets: new Map(parts.flatMap(({ sets }) => [...sets])),
      chains: new Map(parts.flatMap(({ chains }) => [...chains])),
    });
  }
  return tables;
}

/** Marks the answers in connections that have arrived by the side's link. The marks of the task's programs stay. */
function forConnections(side: Side): Table {
  const [ofConnection, ofAnswer] = [CONNECTION_MARK + side.number, ANSWER_MARK + side.number];
  const chains = {
    note_connection: baseChain("filter", "prerouting", PRIORITY.mangle, [
      `ct direction original ct mark 0 ${requestTo(side)} ct mark set ${ofConnection}`,
    ]),
    mark_reply: baseChain("route", "output", PRIORITY.mangle, [
      `ct direction reply ct mark ${ofConnection} meta mark 0 meta mark set ${ofAnswer}`,
    ]),
  };
  return { sets: new Map(), chains: new Map(Object.entries(chains)) };
}

/**
 * A UDP socket without an address takes its source from the task's own routes, so conntrack sees no reply. These rules
 * remember the clients, and give answers to them the side's mark and address. Such answers have their own conntrack zone.
 * Otherwise they would collide with the request's entry, and NAT would change their port.
 */
function forDatagrams(side: Side): Table {
  const { number, address, clients } = side;
  const [ip, mark] = [familyOf(address), ANSWER_MARK + number];
  const answer = `${ip} daddr . udp dport . udp sport`;
  const type = `type ${addressTypeOf(ip)} . inet_service . inet_service; ${CLIENT_BOUNDS}`;
  const chains = {
    note_client: baseChain("filter", "prerouting", PRIORITY.mangle, [
      "ct direction reply accept",
      `meta l4proto udp ${requestTo(side)} ${clients} update @clients { ${ip} saddr . udp sport . udp dport }`,
    ]),
    set_zone: baseChain("filter", "output", PRIORITY.raw, [
      `${ip} saddr != ${address} ${answer} @clients ct zone set ${ANSWER_ZONE}`,
    ]),
    output: baseChain("route", "output", PRIORITY.mangle, [
      `${answer} @clients update @clients { ${answer} } meta mark 0 meta mark set ${mark}`,
    ]),
    postrouting: baseChain("nat", "postrouting", PRIORITY.srcnat, [
      `meta mark ${mark} snat to ${address}`,
    ]),
  };
  return { sets: new Map([["clients", setOf(type, [])]]), chains: new Map(Object.entries(chains)) };
}

/** A peer in the task's VPN may use the same address, and needs its answer through the VPN. */
function requestTo({ address, device }: Side): string {
  return `${familyOf(address)} daddr ${address} iifname "${device}"`;
}
