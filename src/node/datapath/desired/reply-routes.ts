/**
 * Routes a task's reply through the node that forwarded the request. Each other node has a routing table with a default
 * route to it, and a routing rule selects that table by the reply's mark.
 */

import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import {
  type ListedRule,
  NO_TABLE,
  type Route,
  type RoutingRule,
} from "../../../kernel/routes/network-objects.ts";
import { LINK, ROUTE_PROTOCOL } from "../../../shared/mesh/kernel-names.ts";
import { NODE_INDEX_MAX } from "../../../shared/mesh/mesh.ts";
import { type MarkLayout, replyMark } from "./rules/mark.ts";

/** Before the main table and the rules of other programs. */
export const REPLY_RULE_PRIORITY = 999;
/** The protocol "kernel". systemd-networkd deletes foreign routing rules of all other protocols. */
const REPLY_RULE_PROTOCOL = 2;
const JUMP_PRIORITY = REPLY_RULE_PRIORITY - 1;
const LANDING_PRIORITY = REPLY_RULE_PRIORITY + 1;
/** The rules for fewer nodes cost a packet too little to measure. */
export const JUMP_PEERS_MIN = 16;
/** A node's table has this number plus the node's index. */
const TABLE_BASE = 93_380_000;

/** `nextHop`: the node's address in the mesh, IPv4 or IPv6. */
export function replyRoute(nodeIndex: number, nextHop: string): Route {
  const destination = isOfIPv6(nextHop) ? "::/0" : "default";
  return { table: tableOf(nodeIndex), destination, device: LINK, via: nextHop };
}

/** `subnet`: the addresses of tasks. Other programs may use the same bits of the mark for other packets. */
export function replyRule(
  nodeIndex: number,
  subnet: string,
  mark: MarkLayout,
  priority: number,
): RoutingRule {
  return {
    priority,
    from: subnet,
    mark: replyMark(mark, nodeIndex),
    mask: mark.mask,
    table: tableOf(nodeIndex),
  };
}

/**
 * wg-quick sends all packets without its own mark into the VPN. Its rules name no priority, so the kernel puts them before
 * all others, and the replies' rules must then move ahead. Below the priority 1 the kernel would reverse two such rules.
 */
export function replyPriorityAmong(rules: readonly ListedRule[]): number {
  const early = rules.filter((rule) => isEarlyRule(rule) && rule.priority > 1);
  if (!early.some(({ isInverted, mask }) => isInverted && mask !== 0)) return REPLY_RULE_PRIORITY;
  return Math.min(...early.map(({ priority }) => priority)) - 1;
}

/** Whether this rule of another program may decide before the replies' rules do. */
export function isEarlyRule(rule: ListedRule): boolean {
  return rule.priority <= REPLY_RULE_PRIORITY && !isOwnRule(rule);
}

/** A rule that has moved ahead has the protocol of Weft's routes. Its priority does not show that it is Weft's. */
export function protocolOf({ priority, table }: RoutingRule): number {
  const hasMoved = table !== NO_TABLE && priority < REPLY_RULE_PRIORITY;
  return hasMoved ? ROUTE_PROTOCOL : REPLY_RULE_PROTOCOL;
}

/** Lets all packets but those of tasks skip the nodes' rules. */
export function jumpRules(subnet: string): readonly RoutingRule[] {
  const ofTasks = { from: subnet, mark: 0, mask: 0, table: NO_TABLE };
  return [
    { ...ofTasks, priority: LANDING_PRIORITY },
    { ...ofTasks, priority: JUMP_PRIORITY, othersGoTo: LANDING_PRIORITY },
  ];
}

/** Whether the jump could skip this rule of another program. */
export function preventsJump(rule: ListedRule): boolean {
  return rule.priority >= JUMP_PRIORITY && isEarlyRule(rule);
}

/** The kernel's own rule for VRFs has the same priority and protocol, and no source. */
function isOfJump({ priority, protocol, table, from }: ListedRule): boolean {
  const isAtEnd = priority === JUMP_PRIORITY || priority === LANDING_PRIORITY;
  return isAtEnd && protocol === REPLY_RULE_PROTOCOL && table === NO_TABLE && !from.endsWith("/0");
}

/** Whether a routing rule of the host's listing is Weft's. */
export function isOwnRule(rule: ListedRule): boolean {
  if (rule.protocol === ROUTE_PROTOCOL) return true;
  return isOfJump(rule) || (isReplyTable(rule.table) && rule.priority === REPLY_RULE_PRIORITY);
}

export function isReplyTable(table: string): boolean {
  const nodeIndex = Number(table) - TABLE_BASE;
  return nodeIndex > 0 && nodeIndex <= NODE_INDEX_MAX;
}

function tableOf(nodeIndex: number): string {
  return `${TABLE_BASE + nodeIndex}`;
}
