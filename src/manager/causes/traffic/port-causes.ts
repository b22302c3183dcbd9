/** Published ports that some nodes do not answer. */

import { onceForEach } from "../../../base/data/memo.ts";
import type { Node, PortConfig } from "../../../shared/cluster/objects.ts";
import { portsText } from "../../../shared/cluster/ports/port-texts.ts";
import { portReasonKind } from "../../../shared/cluster/stored-texts.ts";
import { keyOfSharer } from "../../../shared/mesh/mesh.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject } from "../subject.ts";
import { namesOf } from "../words.ts";

type Published = PortConfig & { readonly publishedPort: number };

/** By port, then by reason. One pass over the nodes serves all services. */
const problemsByPort = onceForEach((nodes: readonly Node[]) => {
  const byPort = new Map<string, Map<string, Node[]>>();
  for (const node of nodes) {
    for (const problem of node.portProblems ?? []) {
      const reasons = byPort.get(keyOfSharer(problem)) ?? new Map<string, Node[]>();
      const alike = reasons.get(problem.reason) ?? [];
      alike.push(node);
      byPort.set(keyOfSharer(problem), reasons.set(problem.reason, alike));
    }
  }
  return byPort;
});

/** Ports that nodes have reported. Ports with the same reason on the same nodes are one cause. */
export function portCauses({ snapshot, service }: Subject): readonly Cause[] {
  const byPort = problemsByPort(snapshot.list("node"));
  if (byPort.size === 0) return [];
  const found = (service.endpoint?.ports ?? []).filter(isInMesh).flatMap((port) =>
    Array.from(byPort.get(keyOfSharer(port)) ?? [], ([reason, nodes]) => ({
      port,
      reason,
      nodes,
    })),
  );
  const groups = Map.groupBy(found, ({ reason, nodes }) => `${reason} on ${namesOf(nodes)}`);
  return Array.from(groups, ([text, group]) => {
    const ports = group.map(({ port }) => port);
    const isConflict = group.some(({ reason }) => portReasonKind(reason) === "conflict");
    return cause({
      kind: isConflict ? "port-conflict" : "closed-port",
      severity: "failing",
      problem: `${portsText(ports)}: ${text}`,
      fix: isConflict
        ? "Stop the host's program that has the port ('weft doctor' there names it), or publish another port."
        : "Correct the label weft.publish.address, or the node's publish-default-address. 'weft doctor' there has details.",
      nodeIDs: [...new Set(group.flatMap(({ nodes }) => nodes.map(({ id }) => id)))],
      ports: ports.map(portKey),
    });
  });
}

export function isInMesh(port: PortConfig): port is Published {
  return port.publishMode === "ingress" && port.publishedPort !== undefined;
}

export function portKey(port: Pick<PortConfig, "protocol" | "publishedPort">): string {
  return `${port.protocol}/${port.publishedPort}`;
}
