/** Answers the discovery socket's requests on a manager. A worker gets only what its client may see. */

import { TLSSocket } from "node:tls";
import { canonicalHostPath } from "../../../base/disk/host-path.ts";
import { ForbiddenError } from "../../../base/errors.ts";
import { DISCOVERY_SOCKET } from "../../../base/net/engine-socket.ts";
import { identityOfSubject } from "../../../shared/certificates/identity.ts";
import { isTerminal, type Task } from "../../../shared/cluster/objects.ts";
import { inspectNode, listNodes } from "../cluster/nodes.ts";
import { isListed } from "../networks/networks.ts";
import { type Answer, type ApiCall, param } from "../request/call.ts";
import { Filters, parseFilters, readFilters } from "../request/filters.ts";
import { requireLeader, requireLeaderForMember } from "../request/manager.ts";
import { Router } from "../server/router.ts";
import { listServices } from "../services/services.ts";
import { listTasks } from "../services/tasks.ts";
import { encodeNetwork } from "../wire/network.ts";
import {
  allowedPart,
  isShownLabel,
  NETWORK,
  NODE,
  SERVICE,
  type Shape,
  TASK,
} from "./allowed-fields.ts";

/** A filter reveals the field that it compares, so each path lists those of its allowed fields. */
const ROUTER = new Router([
  route("/services", listServices, SERVICE, ["id", "name", "label", "mode"]),
  route("/tasks", listTasks, TASK, ["id", "name", "label", "service", "node", "desired-state"]),
  route("/nodes", listNodes, NODE, ["id", "name", "node.label", "role"]),
  route("/nodes/:id", inspectNode, NODE, []),
  route("/networks", listClusterNetworks, NETWORK, ["label", "scope", "driver"]),
]);

export const ONLY_DISCOVERY = "the discovery socket only lists services, tasks, nodes and networks";

/** The API answers the socket's paths below this one. */
export const DISCOVERY_ROOT = "/weft/discovery";

export function isDiscoveryURL(url: string): boolean {
  return (
    url.startsWith(DISCOVERY_ROOT) &&
    ROUTER.match("GET", url.slice(DISCOVERY_ROOT.length)) !== undefined
  );
}

export function discover(call: ApiCall): Answer {
  const match = ROUTER.match("GET", `/${param(call, "path")}`);
  if (match === undefined) throw new ForbiddenError(ONLY_DISCOVERY);
  const { handle, shape, filters } = match.route;
  refuseHiddenLabels(parseFilters(call.query, filters));
  if (call.context.backend.manager() === undefined) requireLeaderForMember(call.context);
  refuseOtherNodes(call);
  return { status: 200, body: allowedPart(handle({ ...call, params: match.params })?.body, shape) };
}

function refuseHiddenLabels(filters: Filters): void {
  if ([...filters.get("label"), ...filters.get("node.label")].every(isShownLabel)) return;
  throw new ForbiddenError("the discovery socket hides the labels weft.*: filter by another one");
}

/** Discovery shows the whole cluster. A worker may therefore ask only while one of its tasks mounts the discovery socket. */
function refuseOtherNodes({ context, request: { socket } }: ApiCall): void {
  if (!(socket instanceof TLSSocket)) return;
  const nodeID = identityOfSubject(socket.getPeerCertificate().subject)?.nodeID ?? "";
  if (requireLeader(context).store.view().tasksOfNode(nodeID).some(mountsSocket)) return;
  throw new ForbiddenError(
    `a worker's discovery socket answers only while a task there mounts ${DISCOVERY_SOCKET}`,
  );
}

function mountsSocket({ spec, status }: Task): boolean {
  const { mounts = [] } = spec.containerSpec;
  return (
    !isTerminal(status.state) &&
    mounts.some(({ source = "" }) => canonicalHostPath(source) === DISCOVERY_SOCKET)
  );
}

/** The Engine's own networks differ from node to node, and are left out. */
function listClusterNetworks({ context, query, url }: ApiCall): Answer {
  const filters = new Filters(readFilters(query));
  const networks = context.backend
    .networks()
    .filter((each) => isListed(each, filters, () => false));
  return { status: 200, body: networks.map((network) => encodeNetwork(network, url)) };
}

function route(
  path: string,
  handle: (call: ApiCall) => Answer,
  shape: Shape,
  filters: readonly string[],
) {
  return { method: "GET", path, handle, shape, filters };
}
