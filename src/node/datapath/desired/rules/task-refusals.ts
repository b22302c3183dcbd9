/** Chains that drop a task's first refusal of a connection, since the task may be about to end. */

import { type Family, suffixOf } from "../../../../kernel/nft/family.ts";
import { chain } from "../../../../kernel/nft/ruleset.ts";
import { beginsWithout } from "../../../../kernel/nft/sctp-chunks.ts";
import { TASK_LINKS } from "../../../../shared/mesh/kernel-names.ts";
import { IS_REFUSAL } from "./balance.ts";
import type { NamedChain } from "./chain-parts.ts";

/** Matches refusals by a task. Managers connect to port 1 to provoke a refusal, which must pass. */
export const TASK_REFUSAL = `${IS_REFUSAL} tcp sport != 1 iifname "${TASK_LINKS}"`;

export function refusalChains(): readonly NamedChain[] {
  return [
    ["first_refusal", chain(firstRefusal())],
    ["first_refusal6", chain(dropFirstRefusal("ip6"))],
    ["sctp_of_task", chain(sctpOfTask())],
    ["sctp_of_task6", chain(dropFirstRefusal("ip6", "sctp"))],
  ];
}

/**
 * When a task ends, its processes are gone before its link, and its kernel refuses new connections. The first refusal
 * of a connection is dropped. The client retransmits within a second and reaches another task by then. A second refusal
 * passes. Refusals of a draining task never pass, because new connections no longer go there.
 */
function firstRefusal(): string[] {
  return ["meta nfproto ipv6 goto first_refusal6", ...dropFirstRefusal("ip")];
}

/**
 * The same for SCTP, whose refusal is an ABORT before the association exists. Only conntrack can tell it from the end of
 * an association, so the rules run after it.
 */
function sctpOfTask(): string[] {
  return [
    `${beginsWithout("abort")} return`,
    "meta nfproto ipv6 goto sctp_of_task6",
    ...dropFirstRefusal("ip", "sctp"),
  ];
}

function dropFirstRefusal(family: Family, protocol: "tcp" | "sctp" = "tcp"): string[] {
  const suffix = suffixOf(family);
  const flow = `${family} saddr . ${protocol} sport . ${family} daddr . ${protocol} dport`;
  return [
    `${family} saddr @draining${suffix} drop`,
    `${flow} @refusals${suffix} accept`,
    `add @refusals${suffix} { ${flow} } drop`,
  ];
}
