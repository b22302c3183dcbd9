/** The stacks in maintenance, and their routes. Pure. */
import { MAINTENANCE_PAGES } from "../../../shared/cluster/nodes/node-features.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { type HttpRoute, httpRoutesOf } from "../../../shared/cluster/routes/http-labels.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import type { Snapshot } from "../store.ts";
import { findCluster } from "./finders.ts";

/** The text of the stack's page. Undefined unless the stack is in maintenance. */
export function maintenanceOf(snapshot: Snapshot, stack: string | undefined): string | undefined {
  return findCluster(snapshot)?.maintenance?.find((each) => each.stack === stack)?.message;
}

/** The routes that the nodes get. A default route has no host name, and its TLS passes the proxy unread. */
export function servedRoutesOf(snapshot: Snapshot, spec: ServiceSpec): readonly HttpRoute[] {
  const routes = httpRoutesOf(spec);
  const maintenance = routes.length === 0 ? undefined : maintenanceOf(snapshot, stackOf(spec));
  if (maintenance === undefined) return routes;
  return routes.map((route) =>
    route.isDefault ? route : { ...route, options: { ...route.options, maintenance } },
  );
}

/** The nodes whose version passes the requests on. A node that is down counts, because it returns with that version. */
export function nodesWithoutPages(snapshot: Snapshot): readonly Node[] {
  return snapshot
    .list("node")
    .filter((node) => node.description !== undefined && nodeStateOf(node).kind !== "left")
    .filter(({ description }) => description?.features?.includes(MAINTENANCE_PAGES) !== true);
}
