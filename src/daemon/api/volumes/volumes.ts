/**
 * `/volumes`: the local Engine's volumes and the cluster's. As in Docker, the Engine's volume comes first if both have
 * one of the same name, and clients with an API version before 1.42 see only the Engine's.
 */

import { UnavailableError } from "../../../base/errors.ts";
import { newID, type VolumeID } from "../../../base/ids.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { checkDefinitionSize, checkObjectCount } from "../../../manager/control/limits.ts";
import { rpcError } from "../../../manager/control/rpc-errors.ts";
import { checkSequence } from "../../../manager/control/sequence.ts";
import { findPayload, findVolume } from "../../../manager/store/queries/finders.ts";
import type { Snapshot, Transaction } from "../../../manager/store/store.ts";
import { decodeValue } from "../../../shared/cluster/objects/schema.ts";
import {
  VOLUME_AVAILABILITIES,
  type Volume,
  type VolumeSecret,
  type VolumeSpec,
} from "../../../shared/cluster/objects.ts";
import { decodeVolumeList } from "../../../shared/docker/engine-objects.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import {
  type Answer,
  type ApiCall,
  bodyOf,
  boolParam,
  param,
  passOn,
  readRequest,
  versionParam,
} from "../request/call.ts";
import { knowsVersion } from "../request/client-version.ts";
import { Filters, readFilters } from "../request/filters.ts";
import { requireManager } from "../request/manager.ts";
import { isFromManager } from "../server/leader.ts";
import {
  encodeVolume,
  type VolumeCreateRequest,
  volumeCreateRequest,
  volumeUpdateRequest,
} from "../wire/volume.ts";

/** The first API version with cluster volumes. */
const CLUSTER_VOLUMES_SINCE = 42;

export async function listVolumes(call: ApiCall): Promise<Answer> {
  const { engine, backend } = call.context;
  const answer = await engine.get(call.url, call.signal);
  const body = jsonOf(answer);
  const snapshot = backend.manager()?.store.view();
  if (answer.status !== 200 || snapshot === undefined || !knowsClusterVolumes(call)) {
    return { status: answer.status, body };
  }
  const filters = new Filters(readFilters(call.query));
  const named = filters.matching("name", snapshot.list("volume"), ({ spec }) => spec.name);
  const found = named.filter((volume) => isListed(volume, filters));
  const { raw, Volumes } = decodeVolumeList(body);
  return { status: 200, body: { ...raw, Volumes: [...Volumes, ...found.map(encodeVolume)] } };
}

export async function inspectVolume(call: ApiCall): Promise<Answer> {
  const { engine, backend } = call.context;
  const answer = await engine.get(call.url, call.signal);
  const snapshot = backend.manager()?.store.view();
  if (answer.status !== 404 || snapshot === undefined || !knowsClusterVolumes(call)) {
    return { status: answer.status, body: jsonOf(answer) };
  }
  return { status: 200, body: encodeVolume(volumeNamed(snapshot, param(call, "name"))) };
}

/** Creates a volume: in the cluster if the request describes one, otherwise in the Engine. */
export async function postVolume(call: ApiCall): Promise<Answer> {
  const body = await bodyOf(call);
  const request = decodeValue(volumeCreateRequest, jsonOf({ body }));
  if (request.clusterVolumeSpec === undefined || !knowsClusterVolumes(call)) {
    return await passOn(call, { body });
  }
  const { store } = requireManager(call.context);
  const spec = specOf(request);
  const id = await store.update((tx) => createVolume(tx, spec));
  return { status: 201, body: encodeVolume(volumeNamed(store.view(), id)) };
}

export async function putVolume(call: ApiCall): Promise<Answer> {
  const manager = call.context.backend.manager();
  if (manager === undefined) {
    throw new UnavailableError(
      "volume update only valid for cluster volumes, but swarm is unavailable",
    );
  }
  const version = versionParam(call.query, "swarm object");
  const { spec } = await readRequest(call, volumeUpdateRequest);
  await manager.store.update((tx) => {
    const volume = volumeNamed(tx, param(call, "name"));
    checkSequence(volume, version);
    const availability = VOLUME_AVAILABILITIES.find((word) => word === spec?.availability);
    if (availability === undefined) return;
    tx.putWritten("volume", { ...volume, spec: { ...volume.spec, availability } });
  });
  return { status: 200 };
}

/** Removes a volume. With `force` the cluster forgets its volume at once, and the storage keeps it. */
export async function deleteVolume(call: ApiCall): Promise<Answer> {
  const { engine, backend } = call.context;
  const force = boolParam(call.query, "force");
  // If another manager forwarded the request, that manager's Engine does not have the volume.
  if (!isFromManager(call)) {
    const answer = await engine.ask("DELETE", call.url, call.signal);
    const isGone = answer.status === 404 || (force && answer.status === 204);
    if (!isGone || backend.manager() === undefined || !knowsClusterVolumes(call)) {
      return answer.status === 204
        ? { status: 204 }
        : { status: answer.status, body: jsonOf(answer) };
    }
  }
  const { store } = requireManager(call.context);
  const name = param(call, "name");
  await store.update((tx) => {
    if (force && !hasVolume(tx, name)) return;
    removeVolume(tx, volumeNamed(tx, name), force);
  });
  return { status: 204 };
}

function createVolume(tx: Transaction, spec: VolumeSpec): VolumeID {
  const { name, secrets = [] } = spec;
  if (hasVolume(tx, name)) {
    throw rpcError("Unknown", "name conflicts with an existing object");
  }
  checkDefinitionSize(`volume ${name}`, spec);
  checkObjectCount(tx, "volume");
  const id = newID<VolumeID>();
  const found = withSecretIDs(tx, secrets);
  tx.put("volume", { id, spec: found.length === 0 ? spec : { ...spec, secrets: found } });
  return id;
}

/** Marks a volume for its removal, because a plugin may still have to delete its storage. */
function removeVolume(tx: Transaction, volume: Volume, force: boolean): void {
  if (force) return tx.delete("volume", volume.id);
  if ((volume.publishStatus ?? []).length > 0) {
    throw rpcError("FailedPrecondition", "volume is still in use");
  }
  tx.put("volume", { ...volume, pendingDelete: true });
}

function specOf({ name, driver, driverOpts, labels, ...request }: VolumeCreateRequest): VolumeSpec {
  const { accessMode, ...spec } = request.clusterVolumeSpec ?? { availability: "active" };
  if (name === "") throw rpcError("InvalidArgument", "meta: name must be provided");
  if (accessMode === undefined) throw rpcError("InvalidArgument", "AccessMode must not be nil");
  if (accessMode.mountVolume === undefined && accessMode.blockVolume === undefined) {
    throw rpcError(
      "InvalidArgument",
      "Volume AccessMode must specify either Mount or Block access type",
    );
  }
  return { ...spec, name, labels, accessMode, driver: { name: driver, options: driverOpts } };
}

/** Gives the volume's secrets their IDs. Docker's CLI sends a name or an ID, as typed. An error names all missing ones. */
function withSecretIDs(
  snapshot: Snapshot,
  secrets: readonly VolumeSecret[],
): readonly VolumeSecret[] {
  const missing: string[] = [];
  const found = secrets.flatMap(({ key, secret }): readonly VolumeSecret[] => {
    try {
      return [{ key, secret: findPayload(snapshot, "secret", secret).id }];
    } catch {
      missing.push(secret);
      return [];
    }
  });
  if (missing.length === 0) return found;
  const what = missing.length === 1 ? "secret" : "secrets";
  throw rpcError("InvalidArgument", `${what} not found: ${shortList(missing)}`);
}

function volumeNamed(snapshot: Snapshot, reference: string): Volume {
  return findVolume(snapshot, reference);
}

function hasVolume(snapshot: Snapshot, reference: string): boolean {
  return snapshot
    .list("volume")
    .some(({ id, spec }) => id === reference || spec.name === reference);
}

function isListed({ spec, publishStatus = [] }: Volume, filters: Filters): boolean {
  const isDangling = publishStatus.length === 0;
  return (
    filters.some("driver", (driver) => driver === spec.driver.name) &&
    filters.some("dangling", (wanted) => ["1", "true"].includes(wanted) === isDangling) &&
    filters.labels("label", spec.labels)
  );
}

export function knowsClusterVolumes({ url }: Pick<ApiCall, "url">): boolean {
  return knowsVersion(url, CLUSTER_VOLUMES_SINCE);
}
