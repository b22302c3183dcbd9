/**
 * The nftables table of a handover, one for each address. Its rules act only through set elements with a timeout, so a
 * table that a killed daemon leaves behind becomes harmless. Pure.
 */
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { addressTypeOf, type Family } from "../../../kernel/nft/family.ts";
import { bytesOf } from "../../../kernel/packets/raw-packet.ts";
import { LINK, TASK_LINKS } from "../../../shared/mesh/kernel-names.ts";
import { FLOWS_MAX, type MovingFlow } from "./messages.ts";

/** A handover's rules end after this time. It includes the time of the user's program in a cloud. */
export const MOVE_S = 120;
/**
 * After a planned move, the old holder's requests skip conntrack this long. That holder forwards late packets for 15 s.
 * The time must not outlast a UDP flow's entry, or the flow's answers would be dropped if the address came back.
 */
export const LATE_PACKETS_S = 30;
/** The element of `guarded` for TCP. */
export const GUARD_TCP = `tcp timeout ${MOVE_S}s`;
/** Elements in one transaction. In a user namespace, a longer one would not fit into the socket's buffer. */
const ELEMENTS_MAX = 1_000;

/** The datapath gives a packet the zone of its sender's MAC address, and a zone would undo `notrack`. */
const NO_NODE = "02:00:00:00:00:00";

const TABLE_NAME = / weft_(?:move|delay)_(?:[\da-f]{8}|[\da-f]{32})$/;

export function tableOf(address: string, kind: "move" | "delay" = "move"): string {
  return `${familyOf(address)} weft_${kind}_${bytesOf(address).toString("hex")}`;
}

/** Whether `tableOf` has made this name. */
export function isHandoverTable(table: string): boolean {
  return TABLE_NAME.test(table);
}

/** Works if the table does not exist, too. */
export function deletion(table: string): string {
  return `add table ${table}\ndelete table ${table}\n`;
}

/**
 * A flow's packets may arrive before or after its entry. Conntrack would take them for a new flow, which ends in a reset.
 *
 * - `flows`: moving flows as this node's tasks see them. Their requests skip conntrack, so they may come from either holder.
 * - `sent`: moving TCP connections as the holders send them. Their requests are dropped if conntrack has no entry.
 * - `senders`: the MAC addresses of the holders in the tunnel.
 * - `dead`: the MAC address of a dead holder. The flows through that node's own IP address move too. If the node returns,
 *   its datagrams pass conntrack and begin new flows.
 * - `guarded`: protocols whose unknown flows to the address are dropped. A SYN passes, unless it meets the open entry of
 *   a forwarded connection. The handover would take that new connection for the earlier one.
 * - `closed`: protocols whose unknown flows to the address are dropped, SYNs included. It applies only while the host has
 *   the address. Afterwards the host's containers are clients of the new holder.
 *
 * A task's reset removes its connection from the sets. The client's next packet is then tracked, so the next reset
 * returns through the client's entry node. The clients of a dead holder's own address would hang otherwise.
 */
export function handoverTable(address: string): string {
  const ip = familyOf(address);
  const table = tableOf(address);
  const end = `${addressTypeOf(ip)} . inet_service`;
  const request = `meta l4proto . ${ip} saddr . th sport . ${ip} daddr . th dport`;
  const reply = `meta l4proto . ${ip} daddr . th dport . ${ip} saddr . th sport`;
  const ofFlows = `type inet_proto . ${end} . ${end}; flags dynamic,timeout; timeout ${MOVE_S}s; size ${2 * FLOWS_MAX};`;
  const fromHolder = `iifname "${LINK}" ether saddr @senders`;
  return `${deletion(table)}table ${table} {
    set flows { ${ofFlows} }
    set sent { ${ofFlows} }
    set senders { type ether_addr; flags timeout; timeout ${MOVE_S}s; }
    set dead { type ether_addr; flags timeout; timeout ${MOVE_S}s; }
    set guarded { type inet_proto; flags timeout; }
    set closed { type inet_proto; flags timeout; }
    chain before_conntrack {
      type filter hook prerouting priority -310;
      iifname "${LINK}" ether saddr @dead meta l4proto udp accept
      tcp flags & rst == rst iifname "${TASK_LINKS}" delete @flows { ${reply} } delete @sent { ${reply} }
      ${fromHolder} tcp flags & (syn | ack) == syn delete @flows { ${request} } accept
      ${fromHolder} ${request} @flows ether saddr set ${NO_NODE} notrack
    }
    chain after_conntrack {
      type filter hook prerouting priority -160;
      ${ip} daddr ${address} tcp flags & (syn | ack) == syn meta l4proto @guarded ct state established ct status dnat drop
      ct state established,related,untracked accept
      iifname "${TASK_LINKS}" ${reply} @flows drop
      ${ip} daddr ${address} meta l4proto @closed fib daddr type local drop
      tcp flags & (syn | ack) == syn accept
      ${ip} daddr ${address} meta l4proto @guarded drop
      ${fromHolder} ${request} @sent drop
    }
  }`;
}

export type FlowSet = "flows" | "sent";
export type FlowEnds = Pick<MovingFlow, "protocol" | "source" | "target">;

/** Transactions that add flows to a set. */
export function flowAdditions(address: string, set: FlowSet, flows: readonly FlowEnds[]): string[] {
  const elements = flows.map(
    ({ protocol, source, target }) =>
      `${protocol} . ${source.address} . ${source.port} . ${target.address} . ${target.port}`,
  );
  return additions(`${tableOf(address)} ${set}`, elements);
}

export type SmallSet = "senders" | "dead" | "guarded" | "closed";

/** Replaces the elements of a small set of the handover's table. */
export function assignment(address: string, set: SmallSet, elements: readonly string[]): string {
  const name = `${tableOf(address)} ${set}`;
  return [`flush set ${name}`, ...additions(name, elements)].join("\n");
}

function additions(set: string, elements: readonly string[]): string[] {
  return Array.from({ length: Math.ceil(elements.length / ELEMENTS_MAX) }, (_, index) => {
    const part = elements.slice(index * ELEMENTS_MAX, (index + 1) * ELEMENTS_MAX);
    return `add element ${set} { ${part.join(", ")} }`;
  });
}

export function familyOf(address: string): Family {
  return isOfIPv6(address) ? "ip6" : "ip";
}
