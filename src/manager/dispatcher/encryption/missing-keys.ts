/** Explains the dead tunnels that missing keys cause. To the nodes they look like a closed port. Pure. */
import { shortList } from "../../../base/text/short-list.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import type { PeerProblem } from "../../../shared/protocol/assignment.ts";
import { hasEncryption } from "../../store/queries/encryption.ts";
import { findIngressNetwork } from "../../store/queries/finders.ts";
import type { Snapshot } from "../../store/store.ts";

/** By the reporting node. */
type Reports = ReadonlyMap<string, readonly PeerProblem[]>;

export interface MissingKeys {
  /** By the node that lacks keys. */
  readonly keyProblems: ReadonlyMap<string, string>;
  /** The reports that these problems do not explain. */
  readonly reports: Reports;
}

export function missingKeys(snapshot: Snapshot, reports: Reports): MissingKeys {
  const keyProblems = new Map<string, string>();
  const ingress = findIngressNetwork(snapshot);
  if (ingress === undefined || !hasEncryption(ingress)) return { keyProblems, reports };
  for (const node of snapshot.list("node")) {
    const problem = problemOf(node, snapshot, reports);
    if (problem !== undefined) keyProblems.set(node.id, problem);
  }
  const others = Array.from(reports, ([reporter, problems]) => {
    const isExplained = ({ kind, peer }: PeerProblem) =>
      kind === "tunnel" && (keyProblems.has(reporter) || keyProblems.has(peer));
    return [reporter, problems.filter((problem) => !isExplained(problem))] as const;
  });
  return { keyProblems, reports: new Map(others) };
}

function problemOf(node: Node, snapshot: Snapshot, reports: Reports): string | undefined {
  const { kind: state } = nodeStateOf(node);
  const { problem } = node.description?.encryption ?? {};
  if (problem !== undefined && state !== "left")
    return `it ${problem}, and the ingress network is encrypted: no tunnel`;
  if (state !== "daemon away") return undefined;
  const peers = [...reports]
    .filter(([, found]) => found.some(({ kind, peer }) => kind === "tunnel" && peer === node.id))
    .map(([id]) => snapshot.get("node", id)?.description?.hostname ?? id);
  if (peers.length === 0) return undefined;
  return `it has no tunnel to ${shortList(peers.sort())}: a stopped or locked daemon does not learn the key of a host that boots or joins`;
}
