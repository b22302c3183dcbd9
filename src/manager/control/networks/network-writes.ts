/**
 * Checks and writes networks in one transaction. Pure except for that transaction. Order and texts are SwarmKit's
 * (manager/controlapi/network.go).
 */

import { present } from "../../../base/data/defined.ts";
import {
  ConflictError,
  InvalidParameterError,
  NotFoundError,
  NotImplementedError,
} from "../../../base/errors.ts";
import { type NetworkID, newID } from "../../../base/ids.ts";
import { shortList } from "../../../base/text/short-list.ts";
import {
  misplacedLabels,
  refuseNewProblems,
} from "../../../shared/cluster/labels/label-problems.ts";
import {
  INGRESS_VNI,
  MTU_MAX,
  MTU_MIN,
  MTU_OPTION,
} from "../../../shared/cluster/networks/network-constants.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Network, NetworkSpec } from "../../../shared/cluster/objects.ts";
import {
  claimVNI,
  freeVNI,
  type SubnetsRequest,
  subnetsOf,
} from "../../allocator/network-numbers.ts";
import {
  isEncrypted,
  whyUnableToEncrypt,
  withClusterEncryption,
} from "../../store/queries/encryption.ts";
import { findIngressNetwork } from "../../store/queries/finders.ts";
import type { Transaction } from "../../store/store.ts";
import { checkDefinitionSize, checkObjectCount } from "../limits.ts";
import { rpcError } from "../rpc-errors.ts";
import { checkName, isNamedLike } from "../services/service-names.ts";
import type { NetworkCreateRequest } from "./network-request.ts";
import { networkUsers } from "./network-users.ts";

/** Drivers of the Engine that connect only the containers of one host. */
export const LOCAL_DRIVERS = ["bridge", "host", "macvlan", "ipvlan"];
export const VNI_OPTION = "com.docker.network.driver.overlay.vxlanid_list";
export const IPV4_OPTION = "com.docker.network.enable_ipv4";

/** Checks a request without the rest of the cluster. */
export function validateNetwork(request: NetworkCreateRequest): void {
  const { name, driver, ipam, options } = request;
  if (name === "") throw invalid("meta: name must be provided");
  checkName(name);
  checkDefinitionSize(`network ${name}`, request);
  refuseNewProblems(misplacedLabels("networks", request.labels));
  if (request.ingress && request.attachable) {
    throw invalid("ingress network cannot be attachable");
  }
  if (!(request.enableIPv4 ?? !/^(0|f|false)$/i.test(options[IPV4_OPTION] ?? ""))) {
    throw new InvalidParameterError("IPv4 cannot be disabled in a Swarm scoped network");
  }
  const { configFrom } = request;
  const hasSettings = ipam.config.length > 0 || Object.keys(options).length > 0;
  if (configFrom.network !== "" && (driver === "overlay" || hasSettings)) {
    throw new InvalidParameterError(
      "user specified configurations are not supported if the network depends on a configuration network",
    );
  }
  if (driver === "") throw invalid("driver name: if driver is specified name is required");
  if (driver === "null") throw invalid("error during lookup of plugin null");
  if (driver !== "overlay" && !LOCAL_DRIVERS.includes(driver)) {
    throw new NotFoundError(`plugin ${JSON.stringify(driver)} not found`);
  }
  if (!["", "default"].includes(ipam.driver)) {
    throw invalid(`error during lookup of plugin ${ipam.driver}`);
  }
  if (driver === "overlay") validateOptions(options);
}

function validateOptions(options: NetworkSpec["driverOptions"]): void {
  const mtu = options[MTU_OPTION];
  if (
    mtu !== undefined &&
    !(/^\d+$/.test(mtu) && Number(mtu) >= MTU_MIN && Number(mtu) <= MTU_MAX)
  ) {
    throw invalid(`invalid value for ${MTU_OPTION}: ${mtu}`);
  }
}

/** Creates a network. Returns its ID and its number. */
export function createNetwork(
  tx: Transaction,
  request: NetworkCreateRequest,
  hostRoutes: SubnetsRequest["hostRoutes"],
  lastVNI?: number,
): Pick<Network, "id" | "vni"> {
  if (tx.list("network").some(({ spec }) => isNamedLike(spec.name, request.name))) {
    throw nameTaken(request.name);
  }
  const ingress = findIngressNetwork(tx);
  if (request.ingress && ingress !== undefined) {
    throw rpcError("AlreadyExists", `ingress network (${ingress.id}) is already present`);
  }
  if (request.driver !== "overlay") return createLocalNetwork(tx, request);
  const { [VNI_OPTION]: vni, ...driverOptions } = request.options;
  const chosen = withClusterEncryption(tx, { spec: specOf(request, driverOptions) });
  if (request.ingress && isEncrypted(chosen.spec)) refuseUnencryptedNodes(tx);
  const config = [...subnets(tx, request, hostRoutes)];
  const free = () => (request.ingress ? INGRESS_VNI : freeVNI(tx, lastVNI));
  checkObjectCount(tx, "network");
  const id = newID<NetworkID>();
  const { options } = request.ipam;
  const number = vni === undefined ? free() : claimVNI(tx, vni);
  tx.put("network", {
    id,
    ...chosen,
    ipam: { driver: "default", config, ...(Object.keys(options).length === 0 ? {} : { options }) },
    vni: number,
  });
  return { id, vni: number };
}

/**
 * Creates a network with a local driver. Each node's own Engine allocates the addresses. As in Docker, a subnet is taken
 * only from `--config-from`.
 */
function createLocalNetwork(
  tx: Transaction,
  request: NetworkCreateRequest,
): Pick<Network, "id" | "vni"> {
  checkObjectCount(tx, "network");
  const id = newID<NetworkID>();
  const { network: configFrom } = request.configFrom;
  const spec = {
    ...specOf(request, request.options),
    ...present({ configFrom }),
  };
  tx.put("network", { id, spec, ipam: { driver: "", config: [] }, vni: 0 });
  return { id, vni: 0 };
}

/** Refuses an encrypted ingress network while some node cannot encrypt. That node could not forward published ports. */
export function refuseUnencryptedNodes(tx: Transaction): void {
  const unable = tx.list("node").flatMap((node) => {
    const why = nodeStateOf(node).kind === "left" ? undefined : whyUnableToEncrypt(node);
    return why === undefined ? [] : [`${node.description?.hostname ?? node.id} ${why}`];
  });
  if (unable.length === 0) return;
  throw rpcError(
    "FailedPrecondition",
    `an encrypted ingress network needs encryption on every node: ${shortList(unable)}`,
  );
}

function specOf(request: NetworkCreateRequest, driverOptions: NetworkSpec["driverOptions"]) {
  const { name, labels, driver, internal, attachable, ingress, enableIPv6: ipv6Enabled } = request;
  return { name, labels, driver, driverOptions, internal, attachable, ingress, ipv6Enabled };
}

function subnets(tx: Transaction, request: NetworkCreateRequest, hostRoutes: readonly string[]) {
  const { config } = request.ipam;
  const given = subnetsOf(tx, { config, ipv6Enabled: request.enableIPv6, hostRoutes });
  if (!request.ingress) return given;
  if (request.enableIPv6 || given.length > 1) {
    throw new NotImplementedError(
      "the ingress network has one IPv4 subnet: IPv6 clients reach published ports all the same",
    );
  }
  return given;
}

/** The error for a name that another network has. */
export function nameTaken(name: string): ConflictError {
  return new ConflictError(`network with name ${name} already exists`);
}

/** Removes a network from the store; refuses a network in use. */
export function removeNetwork(tx: Transaction, network: Network): void {
  const user = networkUsers(tx)(network);
  if (user !== undefined) throw rpcError("FailedPrecondition", user);
  tx.delete("network", network.id);
}

function invalid(description: string): InvalidParameterError {
  return rpcError("InvalidArgument", description);
}
