/** `/services`: the services of the cluster. */

import { present } from "../../../base/data/defined.ts";
import { ForbiddenError, InvalidParameterError, SystemError } from "../../../base/errors.ts";
import { systemRandom } from "../../../base/random.ts";
import { editMark } from "../../../manager/control/services/kept-replicas.ts";
import { refuseIgnoredRestrictions } from "../../../manager/control/services/old-engines.ts";
import {
  checkNewSpec,
  inStoredForm,
  refuseAddedProblems,
} from "../../../manager/control/services/service-checks.ts";
import { inventName, isNamedLike } from "../../../manager/control/services/service-names.ts";
import {
  creationWarnings,
  updateWarnings,
} from "../../../manager/control/services/service-warnings.ts";
import {
  createService,
  rollBackService,
  type ServiceWrite,
  updateService,
} from "../../../manager/control/services/service-writes.ts";
import { validateServiceSpec } from "../../../manager/control/services/spec.ts";
import { withPin, withStoredDigest } from "../../../manager/control/services/stored-images.ts";
import { findService } from "../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { isPredefined } from "../../../shared/cluster/networks/predefined-networks.ts";
import { shownPresenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import { type Service, type ServiceSpec, serviceSpec } from "../../../shared/cluster/objects.ts";
import { withUnnamedVolumes } from "../../../shared/cluster/volumes/project-mounts.ts";
import { engineNetwork, isPlaceholder } from "../engine/engine-networks.ts";
import {
  type Answer,
  type ApiCall,
  boolParam,
  param,
  readRequest,
  strictBoolParam,
  versionParam,
} from "../request/call.ts";
import { parseFilters } from "../request/filters.ts";
import { requireManager } from "../request/manager.ts";
import { knowsClusterVolumes } from "../volumes/volumes.ts";
import { attachedChoice, attachedImage } from "./image-pins.ts";
import { encodeService, statusOfService, withDefaults } from "./service-view.ts";

const FILTERS = ["name", "id", "label", "mode", "runtime"];

export function listServices(call: ApiCall): Answer {
  const filters = parseFilters(call.query, FILTERS);
  const withStatus = strictStatusParam(call);
  const snapshot = requireManager(call.context).store.view();
  const services = snapshot
    .list("service")
    .filter(
      ({ id, spec }) =>
        filters.prefix("id", [id]) &&
        filters.prefix("name", [spec.name]) &&
        filters.labels("label", spec.labels) &&
        filters.some("mode", (mode) => mode === modeOf(spec)) &&
        filters.some("runtime", (runtime) => runtime === "container"),
    );
  return {
    status: 200,
    body: services.map((service) => encodeListed(service, snapshot, withStatus)),
  };
}

export function inspectService(call: ApiCall): Answer {
  const insertDefaults = strictBoolParam(call.query, "insertDefaults");
  const snapshot = requireManager(call.context).store.view();
  const service = findService(snapshot, param(call, "id"));
  const shown = insertDefaults ? withDefaults(service) : service;
  return { status: 200, body: encodeService(shown, snapshot) };
}

export async function postService(call: ApiCall): Promise<Answer> {
  const given = await readSpec(call);
  checkMountTypes(call, given);
  checkNewSpec(given);
  const { store } = requireManager(call.context);
  const nodes = store.view().list("node");
  refuseIgnoredRestrictions(given, nodes);
  const now = nowOf(call);
  await checkNetworksSpan(call, given);
  const id = await store.update((tx) => {
    const spec = given.name === "" ? { ...given, name: freeName(tx) } : given;
    validateServiceSpec(spec);
    return createService(tx, {
      spec: withPin(spec, attachedImage(call)?.image),
      now,
      ...registryAuthOf(call),
    });
  });
  const warnings = creationWarnings(store.view(), given, id);
  return { status: 201, body: { ID: id, ...present({ Warnings: warnings }) } };
}

export async function postServiceUpdate(call: ApiCall): Promise<Answer> {
  const spec = await readSpec(call);
  checkMountTypes(call, spec);
  const version = versionParam(call.query, "service");
  const { store } = requireManager(call.context);
  const rollback = rollbackParam(call.query);
  const registryAuthFrom = registryAuthFromParam(call.query);
  const reference = param(call, "id");
  refuseAddedProblems(store.view(), reference, spec);
  validateServiceSpec(spec);
  await checkNetworksSpan(call, spec);
  const now = nowOf(call);
  const update = { reference, version, now, registryAuthFrom, ...registryAuthOf(call) };
  const isDeploy = (await readRequest(call, editMark)).task?.runtime === undefined;
  const { before, after, ofImage } = await store.update((tx) => {
    const before = findService(tx, reference);
    const kept = withStoredDigest(attachedChoice(call), before.spec, spec);
    // A stack file lacks the names that `weft deploy` has given to the service's volumes.
    const named = (isDeploy && before.spec.taskTemplate.containerSpec.mounts) || [];
    const whole = withUnnamedVolumes(kept.spec, named);
    if (rollback) rollBackService(tx, update);
    else updateService(tx, { ...update, spec: whole, isDeploy, foundImage: attachedImage(call) });
    return { before, after: tx.kept(), ofImage: kept.warnings };
  });
  const warnings = [...ofImage, ...updateWarnings(after, spec, before)];
  return { status: 200, body: { Warnings: warnings.length === 0 ? null : warnings } };
}

async function readSpec(call: ApiCall): Promise<ServiceSpec> {
  return inStoredForm(await readRequest(call, serviceSpec));
}

/** Refuses cluster volumes in API versions that do not have them, with Docker's text. */
function checkMountTypes(call: ApiCall, { taskTemplate }: ServiceSpec): void {
  const { mounts = [] } = taskTemplate.containerSpec;
  if (knowsClusterVolumes(call) || mounts.every(({ type }) => type !== "cluster")) return;
  throw new InvalidParameterError('invalid MountType: "cluster"');
}

/** Refuses a network of the local Engine, with Docker's text. Tasks on other nodes could not use it. */
async function checkNetworksSpan(call: ApiCall, { taskTemplate }: ServiceSpec): Promise<void> {
  const known = call.context.backend.networks();
  for (const { target } of taskTemplate.networks ?? []) {
    const isKnown = known.some(({ id, spec }) => id === target || spec.name === target);
    if (isKnown || isPredefined(target)) continue;
    const { described } = await engineNetwork(call, target);
    if (described.Name !== target || isPlaceholder(described)) continue;
    throw new ForbiddenError(
      `The network ${target} cannot be used with services. Only networks scoped to the swarm can be used, such as those created with the overlay driver.`,
    );
  }
}

export async function deleteService(call: ApiCall): Promise<Answer> {
  const { store } = requireManager(call.context);
  await store.update((tx) => tx.delete("service", findService(tx, param(call, "id")).id));
  return { status: 200 };
}

function encodeListed(service: Service, snapshot: Snapshot, withStatus: boolean) {
  const encoded = encodeService(service, snapshot);
  if (!withStatus) return encoded;
  const status = statusOfService(service, snapshot, shownPresenceOf);
  return { ...encoded, ServiceStatus: status };
}

function nowOf(call: ApiCall): string {
  return new Date(call.context.clock.now()).toISOString();
}

function registryAuthOf(call: ApiCall): Pick<ServiceWrite, "registryAuth"> {
  const header = call.request.headers["x-registry-auth"];
  return typeof header === "string" && header !== "" ? { registryAuth: header } : {};
}

function registryAuthFromParam(query: URLSearchParams): "spec" | "previous-spec" {
  const value = query.get("registryAuthFrom") ?? "";
  if (value === "" || value === "spec") return "spec";
  if (value === "previous-spec") return value;
  throw new SystemError("unsupported registryAuthFrom value");
}

function rollbackParam(query: URLSearchParams): boolean {
  const value = query.get("rollback") ?? "";
  if (["", "none", "previous"].includes(value)) return value === "previous";
  throw new SystemError(`unrecognized rollback option ${value}`);
}

function strictStatusParam(call: ApiCall): boolean {
  return boolParam(call.query, "status") && strictBoolParam(call.query, "status");
}

function freeName(snapshot: Snapshot): string {
  const services = snapshot.list("service");
  return inventName(systemRandom, (name) =>
    services.some((service) => isNamedLike(service.spec.name, name)),
  );
}

function modeOf(spec: ServiceSpec): string {
  const { global, replicatedJob, globalJob } = spec.mode;
  if (replicatedJob !== undefined) return "replicated-job";
  if (globalJob !== undefined) return "global-job";
  return global === undefined ? "replicated" : "global";
}
