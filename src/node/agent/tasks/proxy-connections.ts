/** Finds the connections of the nodes' HTTP proxies among those of a stopping task. Pure. */

import { type RouteTarget } from "../../../shared/cluster/objects/service.ts";
import { DEFAULT_ROUTES } from "../../../shared/cluster/routes/http-labels.ts";
import type { MeshNode } from "../../../shared/mesh/mesh.ts";
import type { Observation } from "./drain-step.ts";
import { endsOf } from "./task-requests.ts";

/**
 * Removes the state of each proxy's connections, so that they delay the stop signal until they are closed. A proxy knows
 * its requests exactly, also in HTTP/2, and closes a connection when it has none. A WebSocket keeps its state, because it
 * may never end.
 */
export function withProxiesBusy(
  connections: Observation["connections"],
  targets: readonly RouteTarget[],
  nodes: readonly Pick<MeshNode, "overlayAddress">[],
): Observation["connections"] {
  // The proxy does not see the requests in TLS that it passes through.
  const ports = new Set(
    targets.flatMap(({ name, port }) => (name === DEFAULT_ROUTES.https ? [] : port)),
  );
  if (ports.size === 0) return connections;
  const proxies = new Set(nodes.map(({ overlayAddress }) => overlayAddress));
  return new Map(
    Array.from(connections, ([key, state]) => {
      const { localPort, client } = endsOf(key);
      const isProxys = ports.has(localPort) && proxies.has(client);
      return [key, isProxys && state?.record?.protocol !== "upgraded" ? undefined : state];
    }),
  );
}
