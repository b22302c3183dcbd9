/**
 * Reserves the ingress subnet for the proxies, at the ports to which they send requests. A task can then trust
 * `X-Forwarded-For` from that subnet, even if it also publishes the port.
 */

import { isLinkName } from "../../../../base/net/link-name.ts";
import { chain } from "../../../../kernel/nft/ruleset.ts";
import { LINK, NOT_A_PROXY } from "../../../../shared/mesh/kernel-names.ts";
import type { Topology } from "../mesh-view.ts";
import type { NamedChain, RulesetInit } from "./chain-parts.ts";

/** It precedes all rules that translate a source. */
export const TO_PROXIED = "ip daddr . tcp dport @proxied jump to_proxied";

const HIDE = `snat ip to ${NOT_A_PROXY}`;

/** Gives another source to each flow that has one in the subnet, or would get one, except the proxy's. */
export function proxySourceChain(
  { subnet }: Topology,
  { proxyUID, innerBridges }: RulesetInit,
): NamedChain {
  // The Engine masquerades its containers later, with the address of the tunnel's link.
  const bridges = new Set(["docker*", ...innerBridges.filter(isLinkName)]);
  const rules = [
    ...[...bridges].map((bridge) => `iifname "${bridge}" ${HIDE}`),
    `oifname "${LINK}" ip saddr . rt ip nexthop @own_hosts ${HIDE}`,
    `ip saddr 127.0.0.0/8 ${HIDE}`,
    `ip saddr != ${subnet} return`,
    `ct status dnat ${HIDE}`,
    // The node that sent it through the tunnel has decided.
    "ct original zone != 0 return",
    ...(proxyUID === undefined ? [] : [`meta skuid ${proxyUID} return`]),
    HIDE,
  ];
  return ["to_proxied", chain(rules)];
}
