/** Decides which forgotten UDP flows may still get answers, and enters them in the sets of ../desired/rules/late-answers.ts. */
import { byFamily } from "../../../base/net/ip-address.ts";
import type { Forget } from "../../../kernel/conntrack/conntrack.ts";
import type { Flow } from "../../../kernel/conntrack/listed-flows.ts";
import { type Family, suffixOf } from "../../../kernel/nft/family.ts";
import { TABLE } from "../../../shared/mesh/kernel-names.ts";
import type { KernelState } from "../desired/kernel-state.ts";
import { udpTargets } from "../desired/rules/served-ports.ts";

/** Flows in one change. Late answers of further flows are lost. */
export const LATE_FLOWS_MAX = 10_000;

/** Addresses of tasks that may still answer although their UDP flows are forgotten. */
export function planLateAnswers(
  actual: KernelState,
  desired: KernelState,
  forget: readonly Forget[],
): readonly string[] {
  if (forget.length === 0) return [];
  const addresses = new Set(forget.flatMap((one) => (one.kind === "udp-to" ? one.address : [])));
  const ports = new Set(forget.flatMap((one) => (one.kind === "forwarded-udp" ? one.port : [])));
  const late = [...udpTargets(actual.ruleset).values()].filter(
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
