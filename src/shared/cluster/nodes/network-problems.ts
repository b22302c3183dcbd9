/** Reads and writes a node's network problems together with their kinds. */
import type { NetworkProblemKind, Node } from "../objects/node.ts";

export interface NetworkProblem {
  readonly kind: NetworkProblemKind;
  readonly text: string;
}

export function networkProblemsOf(node: Node): readonly NetworkProblem[] {
  const { networkProblems = [], networkProblemKinds = {} } = node;
  return networkProblems.map((text) => ({
    kind: networkProblemKinds[text] ?? "other",
    text,
  }));
}

export function withNetworkProblems(node: Node, problems: readonly NetworkProblem[]): Node {
  const { networkProblems: _texts, networkProblemKinds: _kinds, ...rest } = node;
  if (problems.length === 0) return rest;
  return {
    ...rest,
    networkProblems: problems.map(({ text }) => text),
    networkProblemKinds: Object.fromEntries(problems.map(({ text, kind }) => [text, kind])),
  };
}

/** Whether the node runs although the leader does not reach it. Other nodes may still use its tasks. */
export function hasBrokenPath(node: Node): boolean {
  return networkProblemsOf(node).some(({ kind }) => kind === "path");
}
