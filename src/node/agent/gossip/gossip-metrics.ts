/** Metrics of a node's gossip, and of its problems with peers. Pure. */
import { counter, gauge, type MetricFamily } from "../../../base/metrics/metrics.ts";
import {
  GOSSIP_PROBLEMS,
  type GossipReport,
  TUNNEL_PROBLEMS,
} from "../../../shared/mesh/gossip-report.ts";
import { MEMBER_STATES } from "../../gossip/messages.ts";

export function gossipFamilies(report: GossipReport): MetricFamily[] {
  const { counters, members, disputed, peerProblems } = report;
  const problems = [...TUNNEL_PROBLEMS, ...GOSSIP_PROBLEMS].map((kind) => ({
    labels: { kind },
    value: peerProblems.filter((problem) => problem.kind === kind).length,
  }));
  const states = MEMBER_STATES.map((state) => ({
    labels: { state },
    value: members.filter((member) => member.state === state).length,
  }));
  const labelled = (label: string, values: Readonly<Record<string, number>>) =>
    Object.entries(values).map(([name, value]) => ({ labels: { [label]: name }, value }));
  const { packetsIn, packetsOut, bytesOut, unsealed, undecodable } = counters;
  const { exchanges, exchangesFailed } = counters;
  const lag = members.reduce((sum, member) => sum + (member.lag ?? 0), 0);
  return [
    gauge("weft_peer_problems", "Peers that this node does not reach, or only in part.", problems),
    gauge("weft_gossip_members", "Members of the gossip as this node sees them.", states),
    gauge("weft_gossip_lag", "Announcements of other nodes that this one lacks.", lag),
    gauge(
      "weft_gossip_disputed",
      "Announcements that are ignored because they contradict the managers' assignments.",
      disputed,
    ),
    counter(
      "weft_gossip_packets_total",
      "Packets of the gossip.",
      labelled("direction", { in: packetsIn, out: packetsOut }),
    ),
    counter("weft_gossip_transmit_bytes_total", "Bytes of packets of the gossip.", bytesOut),
    counter(
      "weft_gossip_refused_total",
      "Packets and streams that were sealed with no key of the ring, or are not gossip.",
      labelled("reason", { unsealed, undecodable }),
    ),
    counter(
      "weft_gossip_exchanges_total",
      "Exchanges of everything with another member.",
      labelled("outcome", { done: exchanges, failed: exchangesFailed }),
    ),
  ];
}
