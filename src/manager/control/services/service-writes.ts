/**
 * Checks a service's spec against the cluster and writes it, both in one transaction. Pure except for that
 * transaction.
 */

import { defined } from "../../../base/data/defined.ts";
import { InvalidParameterError, SystemError } from "../../../base/errors.ts";
import { newID, type ServiceID } from "../../../base/ids.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { isPredefined } from "../../../shared/cluster/networks/predefined-networks.ts";
import {
  isJob,
  type NetworkAttachmentConfig,
  type Service,
  type ServiceSpec,
  type UpdateStatus,
} from "../../../shared/cluster/objects.ts";
import { httpRoutesOf } from "../../../shared/cluster/routes/http-labels.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import {
  lastEditOf,
  replicasOf,
  restoredSpec,
  withReplicas,
} from "../../../shared/cluster/services/scale-labels.ts";
import { cycleThrough } from "../../../shared/cluster/services/start-order.ts";
import { findIngressNetwork, findNetwork, findService } from "../../store/queries/finders.ts";
import type { Snapshot, Transaction } from "../../store/store.ts";
import { checkObjectCount } from "../limits.ts";
import { checkReferences } from "../payloads/payload-writes.ts";
import { rpcError } from "../rpc-errors.ts";
import { checkSequence } from "../sequence.ts";
import { checkAuthSecrets } from "./auth-secret.ts";
import { checkFloatingAddresses } from "./floating-addresses.ts";
import { withHostNetwork } from "./host-network.ts";
import { firstJobStatus, nextJobStatus } from "./job-status.ts";
import { withKeptReplicas } from "./kept-replicas.ts";
import { checkPorts } from "./port-conflicts.ts";
import { checkProxyPorts, checkRoute } from "./route-conflicts.ts";
import { isNamedLike } from "./service-names.ts";
import { type FoundImage, pinAfter, withPin } from "./stored-images.ts";
import { checkTLSSecret } from "./tls-secret.ts";
import { afterWrite, hasNeverRun, isBeingUpdated } from "./unfinished-updates.ts";

export interface ServiceWrite {
  readonly spec: ServiceSpec;
  readonly now: string;
  readonly registryAuth?: string;
}

/** Creates a service. Returns its ID. */
export function createService(tx: Transaction, write: ServiceWrite): ServiceID {
  const given = withMode(withHostNetwork(withNetworkIDs(tx, write.spec)));
  const spec = withReplicas(given, replicasOf(given));
  checkAgainstCluster(tx, spec, undefined);
  const { name } = spec;
  if (tx.list("service").some((service) => isNamedLike(service.spec.name, name))) {
    throw rpcError(
      "AlreadyExists",
      `name conflicts with an existing object: service ${name} already exists`,
    );
  }
  checkObjectCount(tx, "service");
  const id = newID<ServiceID>();
  tx.put("service", {
    id,
    spec,
    specVersion: { index: tx.nextRevision },
    ...defined({ jobStatus: firstJobStatus(spec, write.now), registryAuth: write.registryAuth }),
  });
  return id;
}

export interface ServiceUpdate extends ServiceWrite {
  readonly reference: string;
  /** The version that the client has read. */
  readonly version: number;
  /** The client has built the spec without the present one, as from a stack file. */
  readonly isDeploy?: boolean;
  /** Which spec's credentials to keep when the client sends none. */
  readonly registryAuthFrom: "spec" | "previous-spec";
  /** The image that the user has named, if the manager's Engine has it. */
  readonly foundImage?: FoundImage | undefined;
}

/** Replaces a service's spec. */
export function updateService(tx: Transaction, update: ServiceUpdate): void {
  const service = findService(tx, update.reference);
  const given = withMode(withHostNetwork(withNetworkIDs(tx, update.spec)));
  const pinned = withPin(given, pinAfter(tx, service, given, update.foundImage));
  const spec = withKeptReplicas(service, pinned, update);
  checkSequence({ ...service, specWrittenIn: lastEditOf(service) }, update.version);
  checkNetworksMigrated(service.spec, spec);
  if (service.spec.name !== spec.name) {
    throw rpcError("Unimplemented", "renaming services is not supported");
  }
  checkSameMode(service.spec, spec);
  checkAgainstCluster(tx, spec, service.id);
  const kept =
    update.registryAuthFrom === "spec" ? service.registryAuth : service.previousRegistryAuth;
  const written = { ...write(update, kept), spec };
  tx.put("service", afterWrite(tx, service, withSpec(tx, service, written), update.now));
}

/**
 * Refuses a change of the older field `Networks` alone. Tasks would keep their networks, because only a change of
 * TaskTemplate replaces them.
 */
function checkNetworksMigrated(before: ServiceSpec, after: ServiceSpec): void {
  if (sameValue(before.networks, after.networks)) return;
  if (!sameValue(before.taskTemplate.networks, after.taskTemplate.networks)) return;
  throw rpcError("Unimplemented", "networks must be migrated to TaskSpec before being changed");
}

/** Whether the orchestrator may return the service to its previous spec, which nothing checks then. */
function mayRollBack(snapshot: Snapshot, service: Service): boolean {
  const isAutomatic = service.spec.updateConfig?.failureAction === "rollback";
  return isAutomatic && isBeingUpdated(snapshot, service);
}

/** Whether the service has a previous spec to which a user may return. */
export function canRollBack({ previousSpec, updateStatus }: Service): boolean {
  return previousSpec !== undefined && updateStatus?.leavesUnrunVersion !== true;
}

/** Exchanges the spec and the previous spec. */
export function rollBackService(tx: Transaction, update: Omit<ServiceUpdate, "spec">): void {
  const service = findService(tx, update.reference);
  checkSequence({ ...service, specWrittenIn: lastEditOf(service) }, update.version);
  if (service.previousSpec === undefined) {
    throw rpcError("FailedPrecondition", `service ${service.id} does not have a previous spec`);
  }
  if (!canRollBack(service)) {
    throw rpcError(
      "FailedPrecondition",
      `the previous version of ${service.spec.name} has never run, and a rollback has left it. To try it again, deploy it`,
    );
  }
  returnToSpec(tx, service, {
    ...write(update, service.previousRegistryAuth),
    spec: service.previousSpec,
  });
}

/** Gives the service an earlier spec, as a rollback. */
export function returnToSpec(tx: Transaction, service: Service, earlier: ServiceWrite): void {
  // Throws if a network of the earlier spec was removed.
  const spec = withNetworkIDs(tx, restoredSpec(service.spec, earlier.spec));
  checkSameMode(service.spec, spec);
  checkAgainstCluster(tx, spec, service.id);
  const rolledBack = withSpec(
    tx,
    service,
    { ...earlier, spec },
    {
      state: "rollback_started",
      startedAt: earlier.now,
      message: "manually requested rollback",
      ...(hasNeverRun(tx, service, earlier.now) && { leavesUnrunVersion: true }),
    },
  );
  tx.put("service", rolledBack);
}

function checkSameMode(before: ServiceSpec, after: ServiceSpec): void {
  if (Object.keys(before.mode)[0] === Object.keys(after.mode)[0]) return;
  throw rpcError("Unimplemented", "service mode change is not allowed");
}

/** Stores the service with the client's credentials, or else with the known ones. */
function write(
  { now, registryAuth }: Pick<ServiceWrite, "now" | "registryAuth">,
  known: string | undefined,
): Omit<ServiceWrite, "spec"> {
  const credentials = registryAuth ?? known;
  return { now, ...defined({ registryAuth: credentials }) };
}

function withSpec(
  tx: Transaction,
  service: Service,
  { spec, registryAuth, now }: ServiceWrite,
  status?: UpdateStatus,
): Service {
  // Removes the previous update's status, so that clients do not mistake it for that of the new update.
  const { updateStatus: _, registryAuth: before, ...rest } = service;
  const { previousRegistryAuth: _earlier, canary: _canary, ...kept } = rest;
  return {
    ...kept,
    spec,
    previousSpec: service.spec,
    specVersion: { index: tx.nextRevision },
    ...defined({ registryAuth, previousRegistryAuth: before }),
    ...(status === undefined || isJob(spec) ? {} : { updateStatus: status }),
    ...defined({
      jobStatus: nextJobStatus(tx, service, { spec, now, isRollback: status !== undefined }),
    }),
  };
}

function checkAgainstCluster(
  snapshot: Snapshot,
  spec: ServiceSpec,
  self: ServiceID | undefined,
): void {
  checkIngress(snapshot, spec);
  const stored = self && snapshot.get("service", self);
  const mayReturn = (other: Service) => mayRollBack(snapshot, other);
  checkPorts(snapshot, spec, stored, mayReturn);
  checkRoute(snapshot, spec, stored, mayReturn);
  checkProxyPorts(snapshot, spec, stored);
  checkTLSSecret(snapshot, spec, stored);
  checkAuthSecrets(snapshot, spec, stored);
  checkFloatingAddresses(snapshot, spec, stored?.spec);
  checkOrder(snapshot, spec);
  checkReferences(snapshot, spec.taskTemplate.containerSpec);
}

function checkOrder(snapshot: Snapshot, spec: ServiceSpec): void {
  if (!LABELS.after.isSet(spec.labels)) return;
  const cycle = cycleThrough(snapshot.list("service"), spec);
  if (cycle === undefined) return;
  throw new InvalidParameterError(
    `label ${LABELS.after.name}: the order has a cycle: ${cycle.join(" after ")}. Remove one of these names from its label first`,
  );
}

/** Replaces names of networks by IDs, as Docker does. A name can be given to another network later. */
function withNetworkIDs(snapshot: Snapshot, spec: ServiceSpec): ServiceSpec {
  const resolve = (configs: readonly NetworkAttachmentConfig[]) =>
    configs.map((config) => ({ ...config, target: networkID(snapshot, config) }));
  const { taskTemplate, networks } = spec;
  return {
    ...spec,
    taskTemplate:
      taskTemplate.networks === undefined
        ? taskTemplate
        : { ...taskTemplate, networks: resolve(taskTemplate.networks) },
    ...defined({ networks: networks && resolve(networks) }),
  };
}

function networkID(snapshot: Snapshot, { target }: NetworkAttachmentConfig): string {
  if (isPredefined(target)) return target;
  let network: ReturnType<typeof findNetwork>;
  try {
    network = findNetwork(snapshot, target);
  } catch (error) {
    // The Engine answers 500 here. Docker's CLI looks up the network before, and gets a 404.
    throw new SystemError(`network ${target} not found`, { cause: error });
  }
  if (network.spec.ingress) {
    throw rpcError(
      "InvalidArgument",
      `Service cannot be explicitly attached to the ingress network ${JSON.stringify(network.spec.name)}`,
    );
  }
  // Each host has only one network of this driver, and services name it by its driver.
  return network.spec.driver === "host" ? "host" : network.id;
}

/**
 * Refuses published ports and routes if the cluster has no ingress network, as Docker does. Otherwise the tasks would wait for
 * ever.
 */
function checkIngress(snapshot: Snapshot, spec: ServiceSpec): void {
  const isPublished = spec.endpointSpec?.ports.some(({ publishMode }) => publishMode === "ingress");
  const isInMesh = isPublished === true || httpRoutesOf(spec).length > 0;
  if (!isInMesh || findIngressNetwork(snapshot) !== undefined) return;
  throw rpcError(
    "FailedPrecondition",
    "service needs ingress network, but no ingress network is present",
  );
}

/** The spec with a mode. The default mode is one replica. The default of a job is one run. */
function withMode(spec: ServiceSpec): ServiceSpec {
  const { replicated, global, replicatedJob, globalJob } = spec.mode;
  if (replicatedJob !== undefined) {
    const { maxConcurrent = 1, totalCompletions = maxConcurrent } = replicatedJob;
    return { ...spec, mode: { replicatedJob: { maxConcurrent, totalCompletions } } };
  }
  if (replicated !== undefined || global !== undefined || globalJob !== undefined) return spec;
  return { ...spec, mode: { replicated: { replicas: 1 } } };
}
