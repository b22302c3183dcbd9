/** Published ports that some nodes do not answer, as text for `docker service ps`. */

import { onceForEach } from "../../../base/data/memo.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import type { PortConfig, Service } from "../../../shared/cluster/objects.ts";
import { byReason } from "../../../shared/cluster/port-texts.ts";

/** Host names by what is wrong there. */
type NodesByReason = Map<string, string[]>;

/**
 * Returns a function that gives a service's problem, as "port 22/tcp: address already in use on n2", or undefined. One pass
 * over the nodes serves any number of services.
 */
export function portProblems(snapshot: Snapshot): (service: Service) => string | undefined {
  const reasonsByPort = new Map<string, NodesByReason>();
  for (const { id, description, portProblems: problems = [] } of snapshot.list("node")) {
    for (const problem of problems) {
      const reasons = reasonsByPort.get(keyOf(problem)) ?? new Map<string, string[]>();
      reasonsByPort.set(keyOf(problem), reasons);
      const nodes = reasons.get(problem.reason) ?? [];
      reasons.set(problem.reason, nodes);
      nodes.push(description?.hostname ?? id);
    }
  }
  const textOf = onceForEach(({ endpoint }: Service) => {
    const published = (endpoint?.ports ?? []).filter(
      ({ publishMode }) => publishMode === "ingress",
    );
    const problems = published.flatMap((port) => problemsOf(port, reasonsByPort.get(keyOf(port))));
    return shortList(
      byReason(problems).map(({ ports, reason }) => `${ports}: ${reason}`),
      "; ",
    );
  });
  return (service) => textOf(service) || undefined;
}

function problemsOf(
  { protocol, publishedPort = 0 }: PortConfig,
  reasons: NodesByReason = new Map(),
) {
  return [...reasons].map(([reason, nodes]) => ({
    protocol,
    publishedPort,
    reason: `${reason} on ${shortList(nodes)}`,
  }));
}

function keyOf({ protocol, publishedPort }: Pick<PortConfig, "protocol" | "publishedPort">) {
  return `${protocol}/${publishedPort}`;
}
