/**
 * Routes a task's reply through the node that forwarded the request. Each other node has a routing table with a default
 * route to it, and a routing rule selects that table by the reply's mark.
 */

import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { ListedRule, Route, RoutingRule } from "../../../kernel/routes/network-objects.ts";
import { LINK, ROUTE_PROTOCOL } from "../../../shared/mesh/kernel-names.ts";
import { NODE_INDEX_MAX } from "../../../shared/mesh/mesh.ts";
import { type MarkLayout, replyMark } from "./rules/mark.ts";

/**
 * Before the main table and the rules of other programs. Version 0.2.0 has its rule at 1000, so these rules apply as
 * soon as an upgrade adds them.
 */
export const REPLY_RULE_PRIORITY = 999;
/** The protocol "kernel". systemd-networkd deletes foreign routing rules of all other protocols. */
export const REPLY_RULE_PROTOCOL = 2;
/** A node's table has this number plus the node's index. */
const TABLE_BASE = 93_380_000;

/** `nextHop`: the node's address in the mesh, IPv4 or IPv6. */
export function replyRoute(nodeIndex: number, nextHop: string): Route {
  const destination = isOfIPv6(nextHop) ? "::/0" : "default";
  return { table: tableOf(nodeIndex), destination, device: LINK, via: nextHop };
}

/** `subnet`: the addresses of tasks. Other programs may use the same bits of the mark for other packets. */
export function replyRule(nodeIndex: number, subnet: string, mark: MarkLayout): RoutingRule {
  return {
    priority: REPLY_RULE_PRIORITY,
    from: subnet,
    mark: replyMark(mark, nodeIndex),
    mask: mark.mask,
    table: tableOf(nodeIndex),
  };
}

/** Whether a routing rule of the host's listing is Weft's. The rule of version 0.2.0 has the protocol of Weft's routes. */
export function isOwnRule({ protocol, table, priority }: ListedRule): boolean {
  if (protocol === ROUTE_PROTOCOL) return true;
  return isReplyTable(table) && priority === REPLY_RULE_PRIORITY;
}

export function isReplyTable(table: string): boolean {
  const nodeIndex = Number(table) - TABLE_BASE;
  return nodeIndex > 0 && nodeIndex <= NODE_INDEX_MAX;
}

function tableOf(nodeIndex: number): string {
  return `${TABLE_BASE + nodeIndex}`;
}
