/**
 * The state of this node's gossip for `weft gossip`: the members, how far this node is behind each of them, and what it has
 * refused.
 */
import { createHash } from "node:crypto";
import { plainText } from "../../../base/text/plain-text.ts";
import { addressText } from "../../gossip/address.ts";
import { type GossipCounters, type GossipNode, NO_COUNTS } from "../../gossip/gossip-node.ts";
import type { MemberState } from "../../gossip/messages.ts";
import type { GossipProblem } from "../../gossip/peer-problems.ts";
import type { TunnelProblem } from "../tunnel/watch.ts";
import type { Lag } from "./lag.ts";

export interface GossipReport {
  /** Why the node does not take part. Empty if it does. */
  readonly fault: string;
  /** Fingerprints. The first key encrypts, all decrypt. */
  readonly keys: readonly string[];
  readonly counters: GossipCounters;
  readonly members: readonly GossipMemberReport[];
  /** Ignored announcements that contradict the managers' mesh. */
  readonly disputed: number;
  /** Problems between this node and other hosts, unknown ones and the tunnel's included. */
  readonly peerProblems: readonly ObservedProblem[];
}

/** Found by the gossip or by the tunnel's watch. */
export type ObservedProblem =
  | GossipProblem
  | { readonly kind: TunnelProblem; readonly host: string };

export interface GossipMemberReport {
  readonly nodeID: string;
  readonly hostname: string;
  readonly address: string;
  readonly state: MemberState;
  /** Announcements of the member that have not arrived here. Absent for this node, and before the first answer. */
  readonly lag?: number;
  /** Whether both nodes know the same announcements. */
  readonly agrees?: boolean;
  readonly answeredMsAgo?: number;
}

/** Hexadecimal digits. They show which keys two nodes share, and reveal nothing of a key. */
const FINGERPRINT_LENGTH = 8;

export function gossipReport(
  node: GossipNode | undefined,
  fault: string,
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
    fault:
      node === undefined && fault === "" ? "no manager has sent keys and an address yet" : fault,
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
