/**
 * When a UDP flow is forgotten to move its client to another task, the old task's answer may still be on its way, and
 * conntrack cannot restore its source. For a few seconds, set elements with the flow's addresses do it instead. Such
 * answers skip conntrack, which may have given the client's port to a new flow.
 */

import { byFamily } from "../../../../base/net/ip-address.ts";
import { type Forget } from "../../../../kernel/conntrack/conntrack.ts";
import type { Flow } from "../../../../kernel/conntrack/listed-flows.ts";
import { addressTypeOf, FAMILIES, type Family, suffixOf } from "../../../../kernel/nft/family.ts";
import { type ElementSet, mapOf, setOf } from "../../../../kernel/nft/ruleset.ts";
import { TABLE } from "../../../../shared/mesh/kernel-names.ts";
import { type KernelState } from "../kernel-state.ts";
import { udpWays } from "./served-ports.ts";

/** Flows in one change. Late answers of further flows are lost. */
export const LATE_FLOWS_MAX = 10_000;

/**
 * Longer than the timeouts of DNS resolvers. A full set accepts no more elements. The kernel walks all buckets of
 * these sets every second, also while they are empty. Their number grows with the size.
 */
const BOUNDS = "flags timeout; timeout 5s; size 12288";

function answerOf(family: Family): string {
  return `${family} saddr . udp sport . ${family} daddr . udp dport`;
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
      [`late${suffixOf(family)}`, setOf(`${key}; ${BOUNDS}`, [])],
      [`late_port${suffixOf(family)}`, mapOf(`${key} : inet_service; ${BOUNDS}`, [])],
      [`late_address${suffixOf(family)}`, mapOf(`${key} : ${address}; ${BOUNDS}`, [])],
    ];
  },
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

/** Addresses of tasks that may still answer although their UDP flows are forgotten. */
export function planLateAnswers(
  actual: KernelState,
  desired: KernelState,
  forget: readonly Forget[],
): readonly string[] {
  if (forget.length === 0) return [];
  const addresses = new Set(forget.flatMap((one) => (one.kind === "udp-to" ? one.address : [])));
  const ports = new Set(forget.flatMap((one) => (one.kind === "forwarded-udp" ? one.port : [])));
  const late = [...udpWays(actual.ruleset).values()].filter(
    ({ port, address }) =>
      desired.endpoints.has(address) && (addresses.has(address) || ports.has(port)),
  );
  return [...new Set(late.map(({ address }) => address))];
}

/**
 * A transaction with the elements of these flows. Empty for none. Flows whose task saw this node as the client are left
 * out: only conntrack could restore the client's address.
 */
export function lateAnswersTransaction(flows: readonly Flow[]): string {
  const isDirect = ({ client, replyTo }: Flow) =>
    replyTo.address === client.address && replyTo.port === client.port;
  const named = new Map<string, Flow>();
  for (const flow of flows.filter(isDirect)) {
    if (named.size === LATE_FLOWS_MAX) break;
    named.set(`${flow.target.address} . ${flow.target.port} . ${whereTo(flow)}`, flow);
  }
  const { ipv4, ipv6 } = byFamily([...named], ([, { target }]) => target.address);
  return add(ipv4, "ip") + add(ipv6, "ip6");
}

function whereTo({ client }: Flow): string {
  return `${client.address} . ${client.port}`;
}

function add(flows: readonly (readonly [answer: string, flow: Flow])[], family: Family): string {
  if (flows.length === 0) return "";
  const answers = flows.map(([answer]) => answer);
  const ports = flows.map(([answer, { server }]) => `${answer} : ${server.port}`);
  const addresses = flows.map(
    ([, flow]) =>
      `${flow.target.address} . ${flow.server.port} . ${whereTo(flow)} : ${flow.server.address}`,
  );
  const element = (set: string, list: readonly string[]) =>
    `add element ${TABLE} ${set}${suffixOf(family)} { ${[...new Set(list)].join(", ")} }\n`;
  return (
    element("late", answers) + element("late_port", ports) + element("late_address", addresses)
  );
}
