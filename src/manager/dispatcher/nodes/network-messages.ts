/**
 * Turns the nodes' reports about the network into messages on the nodes with the fault. If two nodes do not reach each
 * other, the fault is with the one that more others do not reach either. Pure.
 */
import type { NetworkProblem } from "../../../shared/cluster/nodes/network-problems.ts";
import type { NetworkProblemKind } from "../../../shared/cluster/objects/node.ts";
import { CLOSED_PORTS } from "../../../shared/mesh/gossip-report.ts";
import type { PeerProblem, PeerProblemKind } from "../../../shared/protocol/assignment.ts";

/** A member. */
export interface DiagnosedNode {
  readonly nodeID: string;
  readonly hostname: string;
  readonly addr: string;
  /** The node counts as down, but its packets may still arrive and not be understood. */
  readonly isDown?: boolean;
  /** The leader's ID, if the node runs and the leader does not reach it. */
  readonly cutOffFrom?: string | undefined;
  /** The end of the node's tunnels, if it differs from `addr`. */
  readonly dataPathAddr?: string;
  /** The addresses on the host's links. Empty or absent until the node has described itself. */
  readonly ownAddresses?: readonly string[];
}

export interface NetworkFacts {
  readonly nodes: readonly DiagnosedNode[];
  /** By the reporting node. */
  readonly reports: ReadonlyMap<string, readonly PeerProblem[]>;
  /** Why a node lacks keys for its encrypted tunnels. */
  readonly keyProblems?: ReadonlyMap<string, string>;
  /** The node's clock minus the manager's, in milliseconds. */
  readonly skews: ReadonlyMap<string, number>;
  /** Addresses of hosts that alternate with one certificate. */
  readonly rivals: ReadonlyMap<string, readonly string[]>;
  readonly dataPathPort: number;
}

/** Tokens, logs and backoffs suffer from larger differences between two clocks. Certificates allow an hour at least. */
export const SKEW_MS_MAX = 30_000;
/** A message names so many peers, and the number of the others. */
const NAMES_MAX = 3;

type PairKind = Exclude<PeerProblemKind, "silent" | "name" | "oneway" | "checksum">;

const PAIR_KINDS: Readonly<Record<PairKind, NetworkProblemKind>> = {
  udp: "other",
  tcp: "other",
  key: "other",
  tunnel: "tunnel",
  mtu: "tunnel",
  loss: "loss",
};

const PAIR_TEXTS: Readonly<Record<PairKind, (others: string, port: number) => string>> = {
  udp: (others) => `7946/udp is closed between it and ${others}`,
  tcp: (others) => `7946/tcp is closed between it and ${others}`,
  key: (others) => `its gossip and that of ${others} are sealed with different keys`,
  tunnel: (others, port) => `${port}/udp is closed between it and ${others}: no tunnel`,
  mtu: (others) =>
    `an MTU black hole between it and ${others}: only small packets pass through the tunnel`,
  loss: (others) => `the network loses packets between it and ${others}`,
};

/** Problems that also a node that is down can have: packets that cannot be decrypted, a second host with its name, or a lossy link. */
const KINDS_OF_DOWN_NODES: ReadonlySet<PeerProblemKind> = new Set(["key", "name", "loss"]);

/** By node. Nodes without a problem are missing. */
export function networkMessages(
  input: NetworkFacts,
): ReadonlyMap<string, readonly NetworkProblem[]> {
  const byID = new Map(input.nodes.map((node) => [node.nodeID, node]));
  const facts = { ...input, reports: relevantReports(input.reports, byID) };
  const up = input.nodes.filter(({ isDown }) => isDown !== true);
  const messages = new Map<string, NetworkProblem[]>();
  const report = (nodeID: string, text: string, kind: NetworkProblemKind = "other") => {
    const known = messages.get(nodeID) ?? [];
    if (!known.some((one) => one.text === text)) messages.set(nodeID, [...known, { kind, text }]);
  };
  for (const [nodeID, text] of input.keyProblems ?? []) report(nodeID, text, "tunnel");
  for (const [reporter, problems] of facts.reports) {
    for (const { kind, peer, detail = "" } of problems) {
      const node = byID.get(peer);
      if (kind === "silent" && peer === reporter) report(peer, `it does not gossip: ${detail}`);
      // Hosts that share a certificate change the address with each session. They have a message of their own.
      const isOther = detail !== node?.addr && !facts.rivals.has(peer);
      if (kind === "name" && node !== undefined && isOther)
        report(peer, sharedCertificateText(node.addr, detail));
    }
  }
  const namesOf = (nodeIDs: readonly string[]) =>
    named(nodeIDs.map((nodeID) => byID.get(nodeID)?.hostname ?? nodeID));
  const directed = directedOf("oneway", facts);
  // One-way tunnels count when the faulty node is searched.
  const closed = [...pairsOf("tunnel", facts), ...pairsOf("oneway", facts)];
  const distinct = [...new Map(closed.map((pair) => [pair.join(), pair])).values()];
  const isOneWay = ([a, b]: Pair) =>
    directed.some(([from, to]) => (from === a && to === b) || (from === b && to === a));
  for (const nodeID of blame(distinct, distinct, byID).keys()) {
    const address = foreignAddress(byID.get(nodeID));
    if (address !== undefined) report(nodeID, foreignText(address, facts.dataPathPort));
  }
  const losses = pairsOf("loss", facts);
  const lossy = blame(losses, losses, byID);
  for (const kind of Object.keys(PAIR_TEXTS) as PairKind[]) {
    const pairs = pairsOf(kind, facts).filter(
      (pair) => !CLOSED_PORTS.has(kind) || !pair.some((nodeID) => lossy.has(nodeID)),
    );
    // A node that receives nothing does not know that the other one does.
    const symmetric = kind === "tunnel" ? pairs.filter((pair) => !isOneWay(pair)) : pairs;
    for (const [blamed, others] of blame(symmetric, kind === "tunnel" ? distinct : pairs, byID)) {
      report(blamed, PAIR_TEXTS[kind](namesOf(others), facts.dataPathPort), PAIR_KINDS[kind]);
    }
  }
  for (const [blamed, others] of blame(directed, distinct, byID)) {
    const isLost = (from: string, to: string) => directed.some(([a, b]) => a === from && b === to);
    const from = others.filter((other) => isLost(other, blamed));
    const to = others.filter((other) => isLost(blamed, other));
    if (from.length > 0)
      report(blamed, oneWayText(namesOf(from), "it", facts.dataPathPort), "tunnel");
    if (to.length > 0) report(blamed, oneWayText("it", namesOf(to), facts.dataPathPort), "tunnel");
  }
  for (const [nodeID, pairs] of Map.groupBy(directedOf("checksum", facts), ([from]) => from)) {
    report(nodeID, checksumText(namesOf(pairs.map(([, to]) => to))), "tunnel");
  }
  for (const { nodeID, cutOffFrom } of input.nodes) {
    if (cutOffFrom !== undefined) report(nodeID, pathText(namesOf([cutOffFrom])), "path");
  }
  for (const { nodeID } of up) {
    const skewMs = facts.skews.get(nodeID) ?? 0;
    if (Math.abs(skewMs) > SKEW_MS_MAX) report(nodeID, skewText(skewMs));
    const [first, second] = facts.rivals.get(nodeID) ?? [];
    if (first !== undefined && second !== undefined)
      report(nodeID, sharedCertificateText(first, second));
  }
  const owners = new Map<string, DiagnosedNode>();
  for (const node of up) {
    for (const addr of new Set([node.addr, node.dataPathAddr ?? node.addr])) {
      const other = owners.get(addr);
      owners.set(addr, node);
      if (other === undefined) continue;
      report(node.nodeID, `its address ${addr} is ${other.hostname}'s too`);
      report(other.nodeID, `its address ${addr} is ${node.hostname}'s too`);
    }
  }
  return messages;
}

/** Reports of members about members. For nodes that are down, only the problems that they can still cause. */
function relevantReports(
  reports: NetworkFacts["reports"],
  byID: ReadonlyMap<string, DiagnosedNode>,
): NetworkFacts["reports"] {
  const isUp = (nodeID: string) => byID.get(nodeID)?.isDown !== true;
  const found = [...reports]
    .filter(([reporter]) => byID.has(reporter) && isUp(reporter))
    .map(([reporter, problems]) => {
      const of = problems.filter(
        ({ kind, peer }) => byID.has(peer) && (isUp(peer) || KINDS_OF_DOWN_NODES.has(kind)),
      );
      return [reporter, of] as const;
    });
  return new Map(found);
}

type Pair = readonly [string, string];

/** From the reporting node to its peer. */
function directedOf(kind: PeerProblemKind, { reports }: NetworkFacts): readonly Pair[] {
  return [...reports].flatMap(([reporter, problems]) =>
    problems
      .filter(({ kind: found, peer }) => found === kind && peer !== reporter)
      .map(({ peer }): Pair => [reporter, peer]),
  );
}

/** Each pair once, whichever node reported it. */
function pairsOf(kind: PairKind | "oneway", { reports }: NetworkFacts): readonly Pair[] {
  const pairs = new Map<string, Pair>();
  for (const [reporter, problems] of reports) {
    for (const { kind: found, peer } of problems) {
      if (found !== kind || peer === reporter) continue;
      const pair: Pair = reporter < peer ? [reporter, peer] : [peer, reporter];
      pairs.set(pair.join(), pair);
    }
  }
  return [...pairs.values()];
}

/**
 * Finds the faulty node of each pair: the one that is down, or occurs in more pairs. Both, if neither does. Returns the
 * peers of each faulty node.
 */
function blame(
  pairs: readonly Pair[],
  all: readonly Pair[],
  byID: ReadonlyMap<string, DiagnosedNode>,
): ReadonlyMap<string, readonly string[]> {
  const counts = new Map<string, number>();
  for (const nodeID of all.flat()) counts.set(nodeID, (counts.get(nodeID) ?? 0) + 1);
  const guilt = (nodeID: string) =>
    byID.get(nodeID)?.isDown === true ? Number.POSITIVE_INFINITY : (counts.get(nodeID) ?? 0);
  const blamed = new Map<string, string[]>();
  for (const [a, b] of pairs) {
    const more = guilt(a) - guilt(b);
    if (more >= 0) blamed.set(a, [...(blamed.get(a) ?? []), b]);
    if (more <= 0) blamed.set(b, [...(blamed.get(b) ?? []), a]);
  }
  return blamed;
}

function named(names: readonly string[]): string {
  const sorted = names.toSorted();
  const shown = sorted.slice(0, NAMES_MAX).join(", ");
  return sorted.length > NAMES_MAX ? `${shown} and ${sorted.length - NAMES_MAX} more` : shown;
}

/** Rounded to ten seconds, so that a slow drift does not change the message each second. */
function skewText(skewMs: number): string {
  const seconds = Math.round(Math.abs(skewMs) / 10_000) * 10;
  return `its clock is ${seconds} s ${skewMs > 0 ? "ahead of" : "behind"} the manager's`;
}

/** The tunnels' address of a node, if its host does not have it. Peers drop its packets unless NAT gives them that source. */
function foreignAddress(node: DiagnosedNode | undefined): string | undefined {
  if (node === undefined) return undefined;
  const { addr, dataPathAddr = addr, ownAddresses = [] } = node;
  return ownAddresses.length === 0 || ownAddresses.includes(dataPathAddr)
    ? undefined
    : dataPathAddr;
}

function foreignText(address: string, port: number): string {
  return `no link of its host has ${address}: the address is mistyped (--advertise-addr, --data-path-addr), or NAT does not translate ${port}/udp to and from it`;
}

function pathText(leader: string): string {
  return `it runs, but the path between it and the leader ${leader} is broken`;
}

function oneWayText(from: string, to: string, port: number): string {
  return `${port}/udp is closed from ${from} to ${to}, and open the other way: a firewall, or asymmetric routes`;
}

function checksumText(others: string): string {
  return `what it sends to ${others} by the tunnel arrives with wrong checksums: switch its link's offload off (ethtool -K DEV tx-checksum-ip-generic off tx-udp_tnl-segmentation off)`;
}

function sharedCertificateText(...addresses: readonly [string, string]): string {
  const [first, second] = addresses.toSorted();
  return `two hosts go by its certificate: ${first} and ${second}; 'weft reset' the copy, not the original`;
}
