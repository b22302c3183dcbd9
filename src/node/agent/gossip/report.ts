/**
 * The state of this node's gossip for `weft gossip`: the members, how far this node is behind each of them, and what it has
 * refused.
 */
import { createHash } from "node:crypto";
import { plainText } from "../../../base/text/plain-text.ts";
import type { GossipMemberReport, GossipReport } from "../../../shared/mesh/gossip-report.ts";
import { addressText } from "../../gossip/address.ts";
import { type GossipNode, NO_COUNTS } from "../../gossip/gossip-node.ts";
import type { Lag } from "./lag.ts";

/** Hexadecimal digits. They show which keys two nodes share, and reveal nothing of a key. */
const FINGERPRINT_LENGTH = 8;

export function gossipReport(
  node: GossipNode | undefined,
  problem: string,
  lagOf: (nodeID: string) => Lag | undefined,
  now: number,
  disputed: number,
): GossipReport {
  const members = (node?.members() ?? []).map((member): GossipMemberReport => {
    const lag = lagOf(member.node);
    return {
      nodeID: plainText(member.node),
      hostname: plainText(member.meta.toString("utf8")),
      address: addressText(member.address),
      state: member.state,
      ...(lag === undefined
        ? {}
        : { lag: lag.lag, agrees: lag.agrees, answeredMsAgo: Math.round(now - lag.at) }),
    };
  });
  return {
    problem:
      node === undefined && problem === ""
        ? "no manager has sent keys and an address yet"
        : problem,
    keys: (node?.keyring?.keys ?? []).map(fingerprint),
    counters: node?.counters ?? NO_COUNTS,
    disputed,
    peerProblems: node?.peerProblems() ?? [],
    members: members.toSorted((a, b) => (a.nodeID < b.nodeID ? -1 : 1)),
  };
}

function fingerprint(key: Buffer): string {
  return createHash("sha256").update(key).digest("hex").slice(0, FINGERPRINT_LENGTH);
}
