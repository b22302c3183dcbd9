/** Rules for a connection that its task refuses. The task may be about to end, and another one may serve. */

import { PROBE_PORT } from "../../../../base/net/endpoint-probe.ts";
import { type Family, suffixOf } from "../../../../kernel/nft/family.ts";
import { baseChain, chain } from "../../../../kernel/nft/ruleset.ts";
import { beginsWithout } from "../../../../kernel/nft/sctp-chunks.ts";
import { LINK, TASK_LINKS } from "../../../../shared/mesh/kernel-names.ts";
import { IS_REFUSAL } from "./balance.ts";
import type { NamedChain } from "./chain-parts.ts";
import { PRIORITY } from "./priorities.ts";

/**
 * The rule for the entry node, after conntrack. Conntrack has then deleted the refused entry, so the client's next SYN is
 * balanced again. Probes provoke a refusal at the ports 0 and 1, which must pass.
 */
const TO_FIRST_REFUSAL = `${IS_REFUSAL} tcp sport > ${PROBE_PORT} ct direction reply ct original zone 0 jump first_refusal`;

export function refusalChains(): readonly NamedChain[] {
  return [
    ["refusal_prerouting", baseChain("filter", "prerouting", PRIORITY.mangle, [TO_FIRST_REFUSAL])],
    ["first_refusal", chain(firstRefusal())],
    ["first_refusal6", chain(dropFirstReset("ip6"))],
    ["sctp_of_task", chain(sctpOfTask())],
    ["sctp_of_task6", chain(dropFirstAbort("ip6"))],
  ];
}

/** Matches a SYN whose predecessor a task has refused. */
export function afterRefusal(ip: Family): string {
  return `${ip} saddr . tcp sport . ${ip} daddr . tcp dport @refusals${suffixOf(ip)}`;
}

/**
 * When a task ends, its processes are gone before its link, and its kernel refuses new connections. The first refusal
 * of a connection is dropped. The client retransmits within a second and reaches another task. A second refusal
 * passes. Refusals of a draining task never pass, because new connections no longer go there.
 */
function firstRefusal(): string[] {
  return [
    `iifname != "${LINK}" iifname != "${TASK_LINKS}" return`,
    "meta nfproto ipv6 goto first_refusal6",
    ...dropFirstReset("ip"),
  ];
}

/** The connection is remembered as its client has sent it, because the second refusal may come from another task. */
function dropFirstReset(ip: Family): string[] {
  const flow = [`${ip} saddr`, "proto-src", `${ip} daddr`, "proto-dst"]
    .map((part) => `ct original ${part}`)
    .join(" . ");
  return [
    // Another node's own refusal.
    `${ip} saddr . ${ip} saddr @own_hosts${suffixOf(ip)} return`,
    ...dropFirstRefusal(ip, flow).map((rule) => `meta l4proto tcp ${rule}`),
  ];
}

/**
 * The same for SCTP at the task's node. Its refusal is an ABORT before the association exists. Only conntrack can tell it
 * from the end of an association, so the rules run after it.
 */
function sctpOfTask(): string[] {
  return [
    `${beginsWithout("abort")} return`,
    "meta nfproto ipv6 goto sctp_of_task6",
    ...dropFirstAbort("ip"),
  ];
}

function dropFirstAbort(ip: Family): string[] {
  return dropFirstRefusal(ip, `${ip} saddr . sctp sport . ${ip} daddr . sctp dport`);
}

function dropFirstRefusal(family: Family, flow: string): string[] {
  const suffix = suffixOf(family);
  return [
    `${family} saddr @draining${suffix} drop`,
    `${flow} @refusals${suffix} accept`,
    `add @refusals${suffix} { ${flow} } drop`,
  ];
}
