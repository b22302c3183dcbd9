/** Nodes that do not answer a shared port for a service, because their version cannot. */
import { onceForEach } from "../../../base/data/memo.ts";
import { hasFeature } from "../../../shared/cluster/nodes/node-features.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { portsText } from "../../../shared/cluster/ports/port-texts.ts";
import { hasLeft } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject } from "../subject.ts";
import { namesOf } from "../words.ts";
import { isInMesh, portKey } from "./port-causes.ts";

/** Includes those that are down, since they may return. */
export const nodesWithoutSharing = onceForEach((nodes: readonly Node[]) =>
  nodes.filter((node) => node.description && !hasLeft(node) && !hasFeature(node, "shared-ports")),
);

export function sharedPortCauses({ snapshot, service }: Subject): readonly Cause[] {
  const ports = (service.endpoint?.ports ?? [])
    .filter(isInMesh)
    .filter(({ sharer }) => sharer !== undefined);
  const old = ports.length === 0 ? [] : nodesWithoutSharing(snapshot.list("node"));
  if (old.length === 0) return [];
  return [
    cause({
      kind: "old-version",
      severity: "warning",
      problem: `${portsText(ports)}: Weft on ${namesOf(old)} is too old for a port that several services share, and refuses this service's clients`,
      fix: "Upgrade Weft there.",
      nodeIDs: old.map(({ id }) => id),
      ports: ports.map(portKey),
    }),
  ];
}
