/** The causes in the network between the nodes. */
import {
  type NetworkProblem,
  networkProblemsOf,
} from "../../../shared/cluster/nodes/network-problems.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { type Cause, cause } from "../cause.ts";
import { nodeOf, type Subject } from "../subject.ts";
import { nodeName } from "../words.ts";

export function linkCauses(node: Node): readonly Cause[] {
  return networkProblemsOf(node).map((problem) => causeOf(node, problem));
}

/** The fault of the network that explains why the node has no session. Such a node only seems to be dead or to hang. */
export function linkFaultOf(node: Node): Cause | undefined {
  const { kind: state } = nodeStateOf(node);
  if (state !== "unreachable" && state !== "reconnecting" && state !== "daemon away")
    return undefined;
  const problems = networkProblemsOf(node);
  const fault =
    problems.find(({ kind }) => kind === "loss") ?? problems.find(({ kind }) => kind === "path");
  return fault && causeOf(node, fault);
}

/** These faults for the nodes of a service's tasks. They precede the causes that follow from them. */
export function linkFaults({ snapshot, slots, running }: Subject): readonly Cause[] {
  const wanted = slots.flatMap(({ tasks }) => tasks.filter(isWanted));
  return [...Map.groupBy(wanted, (task) => nodeOf(snapshot, task))].flatMap(([node, tasks]) => {
    const fault = node && linkFaultOf(node);
    if (node === undefined || fault === undefined) return [];
    const served = new Set(running.map(({ slot }) => slot));
    const severity = tasks.every(({ slot }) => served.has(slot)) ? "warning" : "failing";
    return { ...fault, severity, problem: `node ${nodeName(node)}: ${fault.problem}` };
  });
}

function causeOf(node: Node, { kind, text }: NetworkProblem): Cause {
  const about = (shown: Cause["kind"], severity: Cause["severity"], advice = "") => {
    const fix = `Run 'weft doctor' on ${nodeName(node)}. ${advice}`.trimEnd();
    return cause({ kind: shown, severity, problem: text, fix, nodeIDs: [node.id] });
  };
  switch (kind) {
    case "loss":
      return about(
        "packet-loss",
        "warning",
        "It measures the loss. Drain the node until its link is repaired.",
      );
    case "tunnel":
      return about("closed-tunnel", "failing", "It says how to repair the tunnel.");
    case "path":
      return about(
        "node-network",
        "failing",
        "Check the routes, firewalls and VPN between the two hosts.",
      );
    case "other":
      return about("node-network", "warning");
  }
}
