/** The causes of a node as one of several managers. */
import { command } from "../../../base/text/shell-command.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { type Cause, cause } from "../cause.ts";
import { nodeName } from "../words.ts";

/** The node's tasks may run well, but the next loss of a manager may end the quorum. */
export function unreachableManager(node: Node): readonly Cause[] {
  const { id, spec, status, managerStatus } = node;
  if (spec.role !== "manager" || managerStatus?.reachability !== "unreachable") return [];
  const name = nodeName(node);
  const fix =
    status.state === "ready"
      ? `Check the load, the disk and the network of ${name}. If they are well, run 'docker info' there, which names the fix.`
      : `If ${name} is gone for good, run ${command("docker", "node", "demote", id)} before you remove it.`;
  const problem = "this manager is unreachable, and does not count for the managers' majority";
  return [cause({ kind: "manager", severity: "warning", problem, fix, nodeIDs: [id] })];
}

/** The removal of one of three hosts leaves two managers, which tolerate less than one does. */
export function twoManagersRemarks(nodes: readonly Node[]): readonly string[] {
  const names = nodes
    .filter(({ spec }) => spec.role === "manager")
    .map(nodeName)
    .sort();
  if (names.length !== 2) return [];
  return [
    `the cluster has two managers, ${names.join(" and ")}, and accepts no change if either fails. Add a third one with 'docker node promote', or keep one with 'docker node demote'`,
  ];
}
