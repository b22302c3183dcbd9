/** Faults of nodes that cost a service connections: broken tunnels, and rules that a kernel refuses. */
import { onceForEach } from "../../base/data/memo.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import { type Cause, cause } from "./cause.ts";
import { nodeCauses } from "./node-causes.ts";
import { isInMesh, portKey } from "./port-causes.ts";
import { concerning, type Subject } from "./subject.ts";
import { nodeName } from "./words.ts";

/** Faults that one service shows. Each node shows its own. */
const SHOWN_MAX = 3;

/** By node. One pass over the nodes serves all services. */
const faultsOf = onceForEach((nodes: readonly Node[]) => {
  const faults = new Map<string, readonly Cause[]>();
  for (const node of nodes.filter(({ status }) => status.state === "ready")) {
    const found = nodeCauses(node)
      .filter(({ kind }) => kind === "closed-tunnel" || kind === "node-kernel")
      .map((fault) => ({ ...fault, problem: `node ${nodeName(node)}: ${fault.problem}` }));
    if (found.length > 0) faults.set(node.id, found);
  }
  return faults;
});

/** A fault of a node without the service's tasks is a warning. It only concerns clients that connect to that node. */
export function networkCauses({ snapshot, service, running }: Subject): readonly Cause[] {
  const faults = faultsOf(snapshot.list("node"));
  if (faults.size === 0 || running.length === 0) return [];
  const ports = (service.endpoint?.ports ?? []).filter(isInMesh).map(portKey);
  const connected = running.filter(
    ({ networksAttachments }) => ports.length > 0 || networksAttachments.length > 0,
  );
  const byNode = Map.groupBy(connected, ({ nodeID = "" }): string => nodeID);
  const own = [...byNode].filter(([nodeID]) => faults.has(nodeID)).slice(0, SHOWN_MAX);
  const causes = own.flatMap(([nodeID, tasks]) =>
    (faults.get(nodeID) ?? []).map((fault) => cause({ ...fault, ...concerning(tasks), ports })),
  );
  for (const [nodeID, found] of ports.length > 0 ? faults : []) {
    if (causes.length >= SHOWN_MAX) break;
    if (byNode.has(nodeID)) continue;
    causes.push(...found.map((fault) => cause({ ...fault, severity: "warning", ports })));
  }
  return causes.slice(0, SHOWN_MAX);
}
