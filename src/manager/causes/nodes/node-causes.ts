/** The causes of a node. */

import { command } from "../../../base/text/shell-command.ts";
import type { ManagerWarning } from "../../../shared/cluster/nodes/manager-warning.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { byReason } from "../../../shared/cluster/ports/port-texts.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import { proxyCauses } from "../routes/proxy-causes.ts";
import { nodeName } from "../words.ts";
import { causesOfHost } from "./host-causes.ts";
import { linkCauses, linkFaultOf } from "./link-causes.ts";
import { unreachableManager } from "./manager-causes.ts";
import { waysWithout } from "./node-removal.ts";

/** The problems do not name the node, because they are shown with it. */
export function nodeCauses(snapshot: Snapshot, node: Node): readonly Cause[] {
  const { status } = node;
  const { kind: state } = nodeStateOf(node);
  if (state === "ready") return reportedCauses(node);
  const severity = state === "unreachable" || state === "Engine away" ? "failing" : "warning";
  const fault = linkFaultOf(node);
  const problem =
    state === "never connected"
      ? `it has never connected: the join of ${status.addr} has failed, or is not finished`
      : `its state is ${status.state}${status.message && !fault ? `: ${status.message}` : ""}`;
  const fix = returnOrRemovalFix(snapshot, node);
  const absence = cause({ kind: "node-down", severity, problem, fix, nodeIDs: [node.id] });
  // A fault of the link explains the absence, so it stays first.
  return reportedCauses(node).toSpliced(fault ? 1 : 0, 0, absence);
}

/** The causes apart from the node's absence. */
export function reportedCauses(node: Node): readonly Cause[] {
  const { description, portProblems = [] } = node;
  const doctor = `Run 'weft doctor' on ${nodeName(node)}`;
  const about = (kind: Cause["kind"], severity: Cause["severity"], problem: string, fix: string) =>
    cause({ kind, severity, problem, fix, nodeIDs: [node.id] });
  const fault = linkFaultOf(node);
  return [
    ...(fault ? [fault] : []),
    ...unreachableManager(node),
    ...(description?.kernelProblems ?? []).map((problem) =>
      about("node-kernel", "failing", problem, `${doctor}. It names what the kernel lacks.`),
    ),
    ...byReason(portProblems).map(({ ports, reason }) =>
      about("port-conflict", "failing", `${ports}: ${reason}`, `${doctor}.`),
    ),
    ...causesOfHost(node),
    ...proxyCauses(node),
    ...linkCauses(node).filter(({ problem }) => problem !== fault?.problem),
  ];
}

export function managerCause({ id }: Node, { problem, fix }: ManagerWarning): Cause {
  const sentence = fix && `${fix.charAt(0).toUpperCase()}${fix.slice(1)}.`;
  return cause({ kind: "manager", severity: "warning", problem, fix: sentence, nodeIDs: [id] });
}

/** The fix for a node that takes no tasks because of its state. */
export function returnFix(node: Node): string {
  const name = nodeName(node);
  if (linkFaultOf(node)) return `Repair the network of ${name}.`;
  const forHost = `Start ${name}, or run 'weft doctor' there.`;
  const forDaemon = `Run 'weft doctor' on ${name}. Its daemon may be stopped or locked, or 2377/tcp closed.`;
  const state = nodeStateOf(node);
  switch (state.kind) {
    case "ready":
      return node.description?.isEngineStopping
        ? `Wait for the Docker Engine on ${name}.`
        : forDaemon;
    case "never connected":
      return `Finish the join of ${name}, or repeat it.`;
    case "reconnecting":
    case "daemon away":
      return forDaemon;
    case "Engine away":
      return `Start the Docker Engine on ${name}.`;
    case "unreachable":
      return state.isHung ? `Check the disks and the memory of ${name}, or reboot it.` : forHost;
    case "left":
    case "removed":
      return `Let ${name} join again under its name, with its data disk mounted.`;
  }
}

/** The fix for the node itself, and for a task with data there. A removal gives up that data, so no other cause offers it. */
export function returnOrRemovalFix(snapshot: Snapshot, node: Node): string {
  const fix = returnFix(node);
  if (linkFaultOf(node)) return fix;
  const both = `${fix}${waysWithout(snapshot, node)}`;
  const state = nodeStateOf(node);
  switch (state.kind) {
    case "ready":
    case "reconnecting":
    case "daemon away":
    case "Engine away":
      return fix;
    case "never connected":
      return `If the join has failed, remove the node with ${command("docker", "node", "rm", "--force", node.id)}.`;
    case "unreachable":
      return state.isHung || state.isSuspected ? fix : both;
    case "left":
    case "removed":
      // The command has the ID, because a host that has joined again has two nodes of one name.
      return node.volumeClaims === undefined
        ? `Remove it with ${command("docker", "node", "rm", node.id)}.`
        : both;
  }
}
