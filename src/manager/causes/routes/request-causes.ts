/** Routes whose requests fail between the proxy and running tasks. */

import { onceForEach } from "../../../base/data/memo.ts";
import { command } from "../../../base/text/shell-command.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { FailingRoute } from "../../../shared/cluster/objects/proxy-problem.ts";
import type { Node, Service } from "../../../shared/cluster/objects.ts";
import {
  type HttpRoute,
  httpRoutesOf,
  keyIn,
  OTHER_NAMES,
  routeNames,
} from "../../../shared/cluster/routes/http-labels.ts";
import { type Cause, cause } from "../cause.ts";
import { type Advice, advice, update } from "../commands.ts";
import { isHarmful } from "../judgement.ts";
import type { Subject } from "../subject.ts";
import { namesOf, someOf } from "../words.ts";

/** By service ID. One pass over the nodes serves all services. */
const reportsOf = onceForEach((nodes: readonly Node[]) => {
  const reports = nodes
    .filter((each) => nodeStateOf(each).kind === "ready")
    .flatMap((node) => (node.description?.failingRoutes ?? []).map((one) => ({ ...one, node })));
  return Map.groupBy(reports, ({ serviceID }) => serviceID);
});

/** Nothing if one of the other causes explains the failures. */
export function requestCauses(
  { snapshot, service, running }: Subject,
  others: readonly Cause[],
): readonly Cause[] {
  const reports = reportsOf(snapshot.list("node")).get(service.id);
  if (reports === undefined || running.length === 0 || others.some(losesRequests)) return [];
  return httpRoutesOf(service.spec).flatMap((route) => {
    const own = reports.filter(({ name }) => name === route.name);
    const names = route.isDefault ? OTHER_NAMES : someOf(routeNames(route));
    return Array.from(
      Map.groupBy(own, ({ kind }) => kind),
      ([kind, group]) => {
        const nodes = group.map(({ node }) => node);
        return cause({
          kind: kind === "erring" ? "server-errors" : "proxy",
          severity: kind === "rejected" ? "warning" : "failing",
          // Any client can send bad requests.
          ...(kind === "rejected" ? { harm: "none" } : {}),
          problem: `on ${namesOf(nodes)}: the last requests for ${names} got ${resultText(route, kind)}`,
          ...adviceOf(service, route, kind),
          nodeIDs: nodes.map(({ id }) => id),
        });
      },
    );
  });
}

function resultText({ port }: HttpRoute, kind: FailingRoute["kind"]): string {
  if (kind === "rejected") return `400 from the tasks' port ${port}`;
  if (kind === "erring") return `only 5xx from the tasks' port ${port}`;
  return `502 or 503, because the tasks' port ${port} sent no valid response`;
}

function losesRequests(found: Cause): boolean {
  return isHarmful(found) && ["no-listener", "closed-tunnel", "node-kernel"].includes(found.kind);
}

function adviceOf(
  { spec }: Service,
  route: HttpRoute,
  kind: FailingRoute["kind"],
): Advice & Pick<Cause, "checked"> {
  if (kind === "erring") {
    const logs = command("docker", "service", "logs", spec.name);
    return { fix: `The program sends these errors itself. Look for their reason with ${logs}.` };
  }
  if (kind === "lapsed") return { fix: "", checked: "the same tasks have answered before" };
  if (route.isDefault) {
    return {
      fix: "Make the program accept the PROXY protocol from the network ingress. Traefik needs proxyprotocol.trustedips at each entry point.",
    };
  }
  if (route.scheme === "https" && kind === "rejected")
    return { fix: "", checked: "the tasks accept TLS" };
  const [scheme, speech] = route.scheme === "https" ? ["http", "plain HTTP"] : ["https", "HTTPS"];
  const label = `${keyIn(route, LABELS.httpScheme)}=${scheme}`;
  return advice`If the program speaks ${speech} at that port, run ${update(spec, "--label-add", label)}.`;
}
