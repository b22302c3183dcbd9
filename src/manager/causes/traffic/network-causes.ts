/** Problems of nodes that cost a service connections: broken tunnels, lossy links, and rules that a kernel refuses. */
import { onceForEach } from "../../../base/data/memo.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { type Cause, cause } from "../cause.ts";
import { reportedCauses } from "../nodes/node-causes.ts";
import { concerning, type Subject } from "../subject.ts";
import { nodeName } from "../words.ts";
import { isInMesh, portKey } from "./port-causes.ts";

/** Problems that one service shows. Each node shows its own. */
const SHOWN_MAX = 3;

/** By node. One pass over the nodes serves all services. */
const causesByNode = onceForEach((nodes: readonly Node[]) => {
  const ofNodes = new Map<string, readonly Cause[]>();
  for (const node of nodes.filter((each) => nodeStateOf(each).kind === "ready")) {
    const found = reportedCauses(node)
      .filter(({ kind }) => ["closed-tunnel", "packet-loss", "node-kernel"].includes(kind))
      .map((one) => ({ ...one, problem: `node ${nodeName(node)}: ${one.problem}` }));
    if (found.length > 0) ofNodes.set(node.id, found);
  }
  return ofNodes;
});

/** A problem of a node without the service's tasks is a warning. It only concerns clients that connect to that node. */
export function networkCauses({ snapshot, service, running }: Subject): readonly Cause[] {
  const ofNodes = causesByNode(snapshot.list("node"));
  if (ofNodes.size === 0 || running.length === 0) return [];
  const ports = (service.endpoint?.ports ?? []).filter(isInMesh).map(portKey);
  const connected = running.filter(
    ({ networksAttachments }) => ports.length > 0 || networksAttachments.length > 0,
  );
  const byNode = Map.groupBy(connected, ({ nodeID = "" }): string => nodeID);
  const own = [...byNode].filter(([nodeID]) => ofNodes.has(nodeID)).slice(0, SHOWN_MAX);
  const causes = own.flatMap(([nodeID, tasks]) =>
    (ofNodes.get(nodeID) ?? []).map((one) => cause({ ...one, ...concerning(tasks), ports })),
  );
  for (const [nodeID, found] of ports.length > 0 ? ofNodes : []) {
    if (causes.length >= SHOWN_MAX) break;
    if (byNode.has(nodeID)) continue;
    causes.push(...found.map((one) => cause({ ...one, severity: "warning", ports })));
  }
  return causes.slice(0, SHOWN_MAX);
}
