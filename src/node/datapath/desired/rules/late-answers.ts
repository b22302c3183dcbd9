/**
 * When a UDP flow is forgotten to move its client to another task, the old task's answer may still be on its way, and
 * conntrack cannot restore its source. For a few seconds, set elements with the flow's addresses do it instead. Such
 * answers skip conntrack, which may have given the client's port to a new flow.
 */

import { addressTypeOf, FAMILIES, type Family, suffixOf } from "../../../../kernel/nft/family.ts";
import { type ElementSet, mapOf, setOf } from "../../../../kernel/nft/ruleset.ts";

/**
 * Longer than the timeouts of DNS resolvers. A full set accepts no more elements. The kernel walks all buckets of
 * these sets every second, also while they are empty. Their number grows with the size.
 */
const BOUNDS = "timeout 5s; size 12288";

function answerOf(family: Family): string {
  return `${family} saddr . udp sport . ${family} daddr . udp dport`;
}

/** The same key, read from a request. */
function answerTo(family: Family): string {
  return `${family} daddr . udp dport . ${family} saddr . udp sport`;
}

/**
 * Keyed by the answer's addresses and ports: a set of late answers, a map to the published port, and a map to the
 * host's address. The set is separate, because Linux before 6.5 cannot match a map.
 */
export const LATE_ANSWER_SETS = FAMILIES.flatMap(
  (family): readonly [name: string, set: ElementSet][] => {
    const address = addressTypeOf(family);
    const key = `type ${address} . inet_service . ${address} . inet_service`;
    return [
      [`late${suffixOf(family)}`, setOf(`${key}; flags dynamic,timeout; ${BOUNDS}`, [])],
      [
        `late_port${suffixOf(family)}`,
        mapOf(`${key} : inet_service; flags timeout; ${BOUNDS}`, []),
      ],
      [
        `late_address${suffixOf(family)}`,
        mapOf(`${key} : ${address}; flags timeout; ${BOUNDS}`, []),
      ],
    ];
  },
);

/**
 * A rule for a flow's first packet, when its destination is the task. The flow may reuse a forgotten flow's client port
 * with another server address or port. Its answers would then count as late, and get the wrong source.
 */
export function endLateAnswers(family: Family, set: string): string {
  return `meta l4proto udp delete @${set} { ${answerTo(family)} }`;
}

/** The maps keep their elements, which apply only to untracked packets. nftables 1.0.6 aborts on a rule that deletes them. */
export const END_LATE_ANSWERS = FAMILIES.map((family) =>
  endLateAnswers(family, `late${suffixOf(family)}`),
);

/** Exempts late answers of tasks from conntrack. */
export const PASS_BY = FAMILIES.map(
  (family) => `meta l4proto udp ${answerOf(family)} @late${suffixOf(family)} notrack accept`,
);
/**
 * Jumps to the translation where a packet leaves the host or reaches a process. The protocol comes first, since it
 * excludes most packets.
 */
export const TO_LATE_ANSWER = "meta l4proto udp ct state untracked jump late_answer";
export const LATE_ANSWER = FAMILIES.flatMap((family) => [
  `udp sport set ${answerOf(family)} map @late_port${suffixOf(family)}`,
  `${family} saddr set ${answerOf(family)} map @late_address${suffixOf(family)}`,
]);
