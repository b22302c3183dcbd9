/** The problems that nodes have found on their own hosts, and the services that these concern. */

import { onceForEach } from "../../../base/data/memo.ts";
import { isOnHostNetwork } from "../../../shared/cluster/networks/predefined-networks.ts";
import { textsOf } from "../../../shared/cluster/nodes/host-problem-texts.ts";
import type { HostProblem } from "../../../shared/cluster/objects/host-problem.ts";
import type { Node, Task } from "../../../shared/cluster/objects.ts";
import { servesSCTP } from "../../../shared/cluster/ports/target-ports.ts";
import { httpRoutesOf, portsOfRoutes } from "../../../shared/cluster/routes/http-labels.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject } from "../subject.ts";
import { isInMesh } from "../traffic/port-causes.ts";
import { namesOf } from "../words.ts";

/** The report of an absent node may be outdated. */
export function hostProblemsOf({ status, description }: Node): readonly HostProblem[] {
  const isConnected = status.state === "ready" || description?.runtimeProblem !== undefined;
  return (isConnected && description?.hostProblems) || [];
}

/** A closed port is a problem only of the services that need it. */
export function causesOfHost(node: Node): readonly Cause[] {
  return hostProblemsOf(node).flatMap((found) =>
    found.kind === "firewall" ? [] : causeOf(found, [node]),
  );
}

/** One pass over the nodes serves all services. */
const reportsOf = onceForEach((nodes: readonly Node[]) =>
  nodes.flatMap((node) => hostProblemsOf(node).map((found) => ({ node, found }))),
);

export function hostCauses(subject: Subject): readonly Cause[] {
  const reports = reportsOf(subject.snapshot.list("node")).filter(({ node, found }) =>
    concerns(subject, node, found),
  );
  return Array.from(
    Map.groupBy(reports, ({ found }) => JSON.stringify(found)).values(),
    (group) => {
      const { found } = group[0] as (typeof group)[number];
      const nodes = group.map(({ node }) => node);
      const { problem, ...rest } = causeOf(found, nodes);
      const ofService: Cause = {
        ...rest,
        severity: "warning",
        problem: `on ${namesOf(nodes)}: ${problem}`,
      };
      return found.kind === "disk" && !found.isFull ? { ...ofService, harm: "none" } : ofService;
    },
  );
}

function concerns({ service, wanted }: Subject, node: Node, found: HostProblem): boolean {
  const tasks = wanted.filter(({ nodeID }) => nodeID === node.id);
  switch (found.kind) {
    case "firewall":
      return portsOfRoutes(httpRoutesOf(service.spec)).some((port) => found.ports.includes(port));
    case "sctp":
      return tasks.some(servesSCTP);
    case "forwarding":
      // Every node forwards the clients of a published port.
      return tasks.some(isForwarded) || (service.endpoint?.ports ?? []).some(isInMesh);
    case "engine-rules":
      return tasks.some(isForwarded);
    case "disk":
    case "flows":
    case "engine-setting":
      return tasks.length > 0;
  }
}

function isForwarded({ spec }: Task): boolean {
  return !isOnHostNetwork(spec);
}

function causeOf(found: HostProblem, nodes: readonly Node[]): Cause {
  const { isFailing, problem, fix } = textsOf(found);
  return cause({
    kind: "node-host",
    severity: isFailing ? "failing" : "warning",
    problem,
    fix: `On ${namesOf(nodes)}, ${fix}.`,
    nodeIDs: nodes.map(({ id }) => id),
  });
}
