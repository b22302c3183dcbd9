/** Connections of one client port in conntrack. Their packets follow the entry and not the present rules. Pure. */

import { withPort } from "../../../base/net/host-port.ts";
import { canonicalAddress } from "../../../base/net/ip-address.ts";
import type { TrackedFlow } from "../../../kernel/conntrack/tracked-flows.ts";
import type { KnownConnection, TraceQuestion } from "../../../shared/mesh/trace-result.ts";

/** `flows`: conntrack's entries of the question's protocol. */
export function knownConnections(
  { source, destination, port, clientPort }: TraceQuestion,
  flows: readonly TrackedFlow[],
): readonly KnownConnection[] {
  const [from, to] = [source, destination].map(canonicalAddress);
  return flows
    .filter(({ client }) => client.address === from && client.port === clientPort)
    .filter(({ server }) => server.address === to && server.port === port)
    .map(({ state, isAnswered, replyFrom }) => ({
      state: state ?? (isAnswered ? "answered" : "unanswered"),
      to: withPort(replyFrom.address, replyFrom.port),
    }));
}
