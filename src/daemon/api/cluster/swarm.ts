/** `/swarm`: the cluster, and this node's membership. */
import { defined } from "../../../base/data/defined.ts";
import {
  ConflictError,
  InvalidParameterError,
  messageOf,
  NotImplementedError,
  SystemError,
  UnavailableError,
} from "../../../base/errors.ts";
import { checkDefinitionSize } from "../../../manager/control/limits.ts";
import { rpcError } from "../../../manager/control/rpc-errors.ts";
import { checkSequence } from "../../../manager/control/sequence.ts";
import { SUBNET_SIZE } from "../../../manager/store/initial-objects.ts";
import { findCluster } from "../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { parseCidr } from "../../../shared/cluster/networks/cidr.ts";
import { type Cluster, type ClusterSpec, clusterSpec } from "../../../shared/cluster/objects.ts";
import type { InitRequest } from "../request/backend.ts";
import {
  type Answer,
  type ApiCall,
  boolParam,
  readRequest,
  strictBoolParam,
  versionParam,
} from "../request/call.ts";
import { requireLeader, requireManager } from "../request/manager.ts";
import { encodeCluster, separateSigningMaterial } from "../wire/cluster.ts";
import { initRequest, joinRequest, unlockRequest } from "../wire/swarm-requests.ts";
import { initAnswer } from "./init-answer.ts";
import { leaveWarning } from "./manager-quorum.ts";
import { unappliedSettings } from "./swarm-warnings.ts";

/** The longest prefix of a subnet. A smaller network has no room for a task beside its gateway. */
const SUBNET_SIZE_MAX = 29;
const DATA_PATH_PORTS = [1_024, 49_151] as const;
const NANOSECONDS_PER_HOUR = 3_600_000_000_000;

export function inspectSwarm(call: ApiCall): Answer {
  const cluster = requireCluster(requireManager(call.context).store.view());
  const { worker, manager } = cluster.joinTokens;
  const body = {
    ...encodeCluster(cluster),
    DefaultAddrPool: cluster.defaultAddrPool,
    JoinTokens: { Worker: worker, Manager: manager },
  };
  return { status: 200, body };
}

export async function postSwarmInit(call: ApiCall): Promise<Answer> {
  const request = await readRequest(call, initRequest);
  const { state } = call.context.backend.status();
  if (state !== "inactive" && !request.forceNewCluster) throw alreadyInSwarm();
  const { spec, material } = separateSigningMaterial(request.spec);
  if (material.signingCACert !== undefined || material.signingCAKey !== undefined) {
    throw new NotImplementedError(
      "a cluster of Weft's begins with a root of its own: exchange it with docker swarm ca --rotate --ca-cert … --ca-key …",
    );
  }
  // Docker's prefix. Its managers check the settings after they have created the swarm.
  validateClusterSpec(spec, "error updating cluster settings: ");
  validateNumbers(request);
  if (request.clusterID !== undefined && !/^[0-9a-z]{25}$/.test(request.clusterID)) {
    throw new InvalidParameterError(`invalid cluster ID ${JSON.stringify(request.clusterID)}`);
  }
  const autoLockManagers =
    request.autoLockManagers === true || spec.encryptionConfig.autoLockManagers;
  const complete = { ...request, spec: { ...spec, encryptionConfig: { autoLockManagers } } };
  const nodeID = await call.context.backend.life.init(complete);
  if (!request.forceNewCluster) return { status: 200, body: initAnswer(call, nodeID) };
  warnOfKeptSettings(call, complete);
  return { status: 200, body: nodeID };
}

function warnOfKeptSettings({ context }: ApiCall, request: InitRequest): void {
  const [cluster] = context.backend.manager()?.store.view().list("cluster") ?? [];
  const settings = cluster === undefined ? "" : unappliedSettings(request, cluster).join(" ");
  if (settings === "") return;
  context.log.warn("settings have no effect with --force-new-cluster: see docker swarm update", {
    settings,
  });
}

function prefixLengthOf(pool: string): number {
  try {
    return parseCidr(pool).prefixLength;
  } catch (cause) {
    throw new InvalidParameterError(`invalid base pool "${pool}": ${messageOf(cause)}`, { cause });
  }
}

/** Checks the address pools and the tunnel's port, with the texts of Docker's Engine. */
function validateNumbers({ defaultAddrPool, subnetSize, dataPathPort }: InitRequest): void {
  if (subnetSize > SUBNET_SIZE_MAX) {
    throw new InvalidParameterError(`subnet size is out of range: ${subnetSize}`);
  }
  for (const pool of defaultAddrPool) {
    const size = subnetSize || SUBNET_SIZE;
    if (prefixLengthOf(pool) <= size) continue;
    throw new InvalidParameterError(
      `invalid CIDR: "${pool}". Subnet size is too small for pool: ${size}`,
    );
  }
  const [lowest, highest] = DATA_PATH_PORTS;
  if (dataPathPort === 0 || (dataPathPort >= lowest && dataPathPort <= highest)) return;
  throw new InvalidParameterError(
    `Datapath port number is not in valid range (${lowest}-${highest}) : ${dataPathPort}`,
  );
}

export async function postSwarmJoin(call: ApiCall): Promise<Answer> {
  const request = await readRequest(call, joinRequest);
  if (call.context.backend.status().state !== "inactive") throw alreadyInSwarm();
  if (request.remoteAddrs.length === 0) {
    throw new InvalidParameterError("at least 1 RemoteAddr is required to join");
  }
  await call.context.backend.life.join(request);
  return { status: 200 };
}

export async function postSwarmLeave(call: ApiCall): Promise<Answer> {
  const force = boolParam(call.query, "force");
  const { backend } = call.context;
  if (backend.status().state === "inactive") {
    throw new UnavailableError("This node is not part of a swarm");
  }
  const { controlAvailable, nodeID } = backend.status();
  if (!force && controlAvailable) {
    throw new UnavailableError(leaveWarning(backend.manager()?.store.view(), nodeID));
  }
  await backend.life.leave(force);
  return { status: 200 };
}

export async function postSwarmUpdate(call: ApiCall): Promise<Answer> {
  const body = await readRequest(call, clusterSpec);
  const { spec, material } = separateSigningMaterial(body);
  const version = versionParam(call.query, "swarm");
  const isAsked = (name: string) => strictBoolParam(call.query, name, true);
  const rotateWorker = isAsked("rotateWorkerToken");
  const rotateManager = isAsked("rotateManagerToken");
  const rotateUnlockKey = isAsked("rotateManagerUnlockKey");
  const manager = requireManager(call.context);
  if (spec.name !== "default") throw wrongName();
  checkDefinitionSize("the cluster", spec);
  const { spec: before, ...present } = requireCluster(manager.store.view());
  checkSequence(present, version);
  validateClusterSpec(spec);
  const { forceRotate = 0, externalCAs } = spec.caConfig;
  const { signingCACert = "", signingCAKey = "" } = material;
  const asked = { forceRotate, signingCACert, signingCAKey };
  await manager.changeRoot({ ...asked, ...defined({ externalCAs }) }, (plan) =>
    manager.store.update((tx) => {
      const { rootRotation: _before, ...cluster } = requireCluster(tx);
      checkSequence(cluster, version);
      tx.putWritten("cluster", { ...cluster, ...plan, spec });
    }),
  );
  if (rotateWorker) await manager.rotateJoinToken("worker");
  if (rotateManager) await manager.rotateJoinToken("manager");
  if (rotateUnlockKey || isLocking(spec) !== isLocking(before)) {
    await manager.applyAutolock(rotateUnlockKey);
  }
  return { status: 200 };
}

export function getUnlockKey(call: ApiCall): Answer {
  return { status: 200, body: { UnlockKey: requireLeader(call.context).unlockKey } };
}

export async function postSwarmUnlock(call: ApiCall): Promise<Answer> {
  const { unlockKey } = await readRequest(call, unlockRequest);
  const { backend } = call.context;
  if (backend.status().state !== "locked") {
    requireManager(call.context);
    throw new ConflictError("swarm is not locked");
  }
  await backend.life.unlock(unlockKey);
  return { status: 200 };
}

function isLocking({ encryptionConfig }: ClusterSpec): boolean {
  return encryptionConfig.autoLockManagers;
}

function requireCluster(snapshot: Snapshot): Cluster {
  const cluster = findCluster(snapshot);
  if (cluster === undefined) throw new SystemError("the cluster's object is missing in the store");
  return cluster;
}

/** Checks the cluster's settings. `prefix` precedes the errors of Docker's managers. */
function validateClusterSpec(spec: ClusterSpec, prefix = ""): void {
  if (spec.name !== "default") throw wrongName();
  const refusal = (description: string) =>
    new InvalidParameterError(`${prefix}${rpcError("InvalidArgument", description).message}`);
  if (spec.caConfig.nodeCertExpiry < NANOSECONDS_PER_HOUR) {
    throw refusal("minimum certificate expiry time is: 1h0m0s");
  }
  for (const { url } of spec.caConfig.externalCAs ?? []) {
    if (/^https?:$/.test(URL.parse(url)?.protocol ?? "")) continue;
    throw new InvalidParameterError(`invalid URL of an external CA: ${JSON.stringify(url)}`);
  }
  if (spec.dispatcher.heartbeatPeriod < 0) {
    throw refusal("heartbeat time period cannot be a negative duration");
  }
}

function alreadyInSwarm(): Error {
  return new UnavailableError(
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.',
  );
}

function wrongName(): Error {
  return new InvalidParameterError('swarm spec must be named "default"');
}
