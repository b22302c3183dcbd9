/**
 * `/networks`: the local Engine's networks and the cluster's. For each network of the cluster with containers here,
 * the Engine has a placeholder with the driver `weft`. Users see the cluster's network instead.
 */

import { type Json, recordOf } from "../../../base/data/decode.ts";
import {
  ForbiddenError,
  InvalidParameterError,
  NotFoundError,
  SystemError,
} from "../../../base/errors.ts";
import { parseDuration } from "../../../base/text/duration.ts";
import {
  type NetworkCreateRequest,
  networkCreateRequest,
} from "../../../manager/control/networks/network-request.ts";
import { networkUsers } from "../../../manager/control/networks/network-users.ts";
import {
  createNetwork,
  LOCAL_DRIVERS,
  nameTaken,
  removeNetwork,
  validateNetwork,
} from "../../../manager/control/networks/network-writes.ts";
import { findNetworkAmong } from "../../../manager/store/queries/finders.ts";
import type { Snapshot, Store, Transaction } from "../../../manager/store/store.ts";
import { isLocal } from "../../../shared/cluster/networks/network-properties.ts";
import { isPredefined } from "../../../shared/cluster/networks/predefined-networks.ts";
import { NotLeaderError } from "../../../shared/cluster/not-leader.ts";
import { decodeValue } from "../../../shared/cluster/objects/schema.ts";
import type { Network } from "../../../shared/cluster/objects.ts";
import {
  type DockerNetwork,
  decodeNetwork,
  decodePruned,
} from "../../../shared/docker/engine-objects.ts";
import {
  engineNetwork,
  engineNetworks,
  isPlaceholder,
  WEFT_DRIVER,
} from "../engine/engine-networks.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import { type Answer, type ApiCall, bodyOf, boolParam, param, passOn } from "../request/call.ts";
import { knowsVersion } from "../request/client-version.ts";
import { Filters, parseFilters, readFilters } from "../request/filters.ts";
import { requireManager } from "../request/manager.ts";
import { askLeader, isFromManager } from "../server/leader.ts";
import { encodeNetwork } from "../wire/network.ts";
import { untilDetached, untilRemovalsReported } from "./detaching.ts";
import {
  encodePeers,
  networkServices,
  networkStatus,
  peersInMesh,
  peersInStore,
} from "./details.ts";
import { withoutGateway } from "./gateway-network.ts";
import { networkWarnings } from "./network-warnings.ts";

/** The first API version whose networks have a `Status`. */
const STATUS_SINCE = 52;

export async function listNetworks(call: ApiCall): Promise<Answer> {
  const answer = await call.context.engine.get(call.url, call.signal);
  const local = jsonOf(answer);
  if (answer.status !== 200 || !Array.isArray(local)) return { status: answer.status, body: local };
  const filters = new Filters(readFilters(call.query));
  const { backend } = call.context;
  const snapshot = backend.manager()?.store.view();
  const known = backend.networks();
  const isDangling = filters.get("dangling").length > 0 ? danglingIn(snapshot) : () => false;
  const named = filters.matching("name", known, ({ spec }) => spec.name);
  const cluster = filters
    .matching("id", named, ({ id }) => id)
    .filter((each) => isListed(each, filters, isDangling));
  // Hides the placeholder of a removed network. A node that knows no networks of the cluster yet shows its
  // placeholders.
  const isHidden = (network: DockerNetwork) =>
    isPlaceholder(network) && (snapshot !== undefined || known.length > 0);
  const own = local.map(listedNetwork).filter((network) => !isHidden(network));
  return {
    status: 200,
    body: [...cluster.map((network) => encodeNetwork(network, call.url)), ...own.map(disguise)],
  };
}

/** Describes a network of the cluster. The Engine answers for all others. */
export async function inspectNetwork(call: ApiCall): Promise<Answer> {
  const scope = call.query.get("scope") ?? "";
  const network = scope === "local" ? undefined : await clusterNetwork(call);
  if (network !== undefined) return { status: 200, body: await describe(call, network) };
  if (scope === "swarm") return { status: 200, body: predefinedNetwork(call) };
  await checkNotBehind(call);
  return passOn(call);
}

/**
 * Throws NotFoundError for the placeholder of a removed network. The placeholder exists until its last container is
 * gone. It also throws if the Engine would take a name for the beginning of an ID.
 */
async function checkNotBehind(call: ApiCall): Promise<void> {
  if (call.context.backend.manager() === undefined) return;
  const name = param(call, "id");
  const { described, isMistaken } = await engineNetwork(call, name);
  if (isMistaken || isPlaceholder(described)) throw new NotFoundError(`network ${name} not found`);
}

/** Describes a network with the containers of this host, and with `verbose` with its services. */
async function describe(call: ApiCall, network: Network): Promise<unknown> {
  const { described } = await engineNetwork(call, network.spec.name);
  const containers = isPlaceholder(described) ? described.raw["Containers"] : undefined;
  const { backend } = call.context;
  const snapshot = backend.manager()?.store.view();
  const isVerbose = boolParam(call.query, "verbose");
  const isHere = network.spec.ingress || Object.keys(recordOf(containers)).length > 0;
  return {
    ...encodeNetwork(network, call.url, containers),
    // Only the Engine knows the subnets of a local driver, which differ from node to node.
    ...(isLocal(network) && isPlaceholder(described)
      ? { IPAM: described.raw["IPAM"], Options: described.raw["Options"] }
      : {}),
    // Like Docker, only a node that takes part in an overlay network lists the nodes.
    ...(!isLocal(network) && (isHere || isVerbose)
      ? encodePeers(
          snapshot === undefined
            ? peersInMesh(backend.member(), network)
            : peersInStore(snapshot, network),
        )
      : {}),
    ...(snapshot !== undefined && isVerbose
      ? { Services: networkServices(snapshot, network) }
      : {}),
    ...(snapshot !== undefined && !isLocal(network) && knowsVersion(call.url, STATUS_SINCE)
      ? { Status: networkStatus(snapshot, network) }
      : {}),
  };
}

export async function deleteNetwork(call: ApiCall): Promise<Answer> {
  const network = await clusterNetwork(call);
  if (network === undefined) {
    await checkNotBehind(call);
    return passOn(call);
  }
  const { store } = requireManager(call.context);
  await untilDetached(call, network);
  await store.update((tx) => {
    const current = tx.get("network", network.id);
    if (current === undefined) throw new NotFoundError(`network ${param(call, "id")} not found`);
    removeNetwork(tx, current);
  });
  return { status: 204 };
}

/**
 * The Engine prunes its networks, then the cluster's unused ones are removed. Placeholders are left out of the
 * answer.
 */
export async function pruneNetworks(call: ApiCall): Promise<Answer> {
  const { engine, backend } = call.context;
  const manager = backend.manager();
  const before = await engineNetworks(call);
  const placeholders = before.filter(isPlaceholder).map(({ Name }) => Name);
  // If another manager forwarded the request, that manager has already pruned its own Engine's networks.
  const answer = isFromManager(call)
    ? { status: 200, headers: {}, body: Buffer.from("{}") }
    : await engine.ask("POST", withoutStream(call.url), call.signal);
  const local = jsonOf(answer);
  if (answer.status !== 200) return { status: answer.status, body: local };
  const pruned = decodePruned(local);
  const filters = parseFilters(call.query, ["label", "label!", "until"]);
  const now = call.context.clock.now();
  const names = pruned.NetworksDeleted.filter((name) => !placeholders.includes(name));
  const isMember = backend.status().state !== "inactive";
  const deleted = isMember ? await withoutGateway(call, names, before) : names;
  if (!isFromManager(call)) await untilRemovalsReported(call);
  const cluster = manager?.store
    .update((tx) => {
      const userOf = networkUsers(tx);
      const unused = tx
        .list("network")
        .filter((each) => isPrunable(each, filters, now) && userOf(each) === undefined);
      for (const network of unused) tx.delete("network", network.id);
      return unused.map(({ spec }) => spec.name);
    })
    .catch(async (error: unknown) => {
      if (!(error instanceof NotLeaderError) || isFromManager(call)) throw error;
      return decodePruned(await askLeader(call)).NetworksDeleted;
    });
  const all = [...deleted, ...((await cluster) ?? [])];
  return { status: 200, body: { ...pruned.raw, NetworksDeleted: all.length === 0 ? null : all } };
}

/** Since API 1.56 a client may ask for progress. It accepts a single report too. */
function withoutStream(url: string): string {
  const { pathname, searchParams } = new URL(url, "http://weft");
  searchParams.delete("stream");
  return searchParams.size === 0 ? pathname : `${pathname}?${searchParams.toString()}`;
}

function isPrunable(network: Network, filters: Filters, now: number): boolean {
  const { spec, createdAt } = network;
  return (
    !spec.ingress &&
    filters.labels("label", spec.labels) &&
    filters
      .get("label!")
      .every((label) => !new Filters(new Map([["label", [label]]])).labels("label", spec.labels)) &&
    filters.get("until").every((until) => Date.parse(createdAt) < untilOf(until, now))
  );
}

/**
 * Reads the time of an `until` filter: a duration before now, seconds since 1970, or a date. The Engine has already
 * refused all other texts.
 */
function untilOf(text: string, now: number): number {
  const duration = parseDuration(text);
  if (duration !== undefined) return now - duration;
  const seconds = Number(text);
  const at = Number.isFinite(seconds) ? seconds * 1_000 : Date.parse(text);
  return Number.isNaN(at) ? Number.NEGATIVE_INFINITY : at;
}

/** The answer to `?scope=swarm` for `host` and `bridge`. Services can use them, although each node has its own. */
function predefinedNetwork(call: ApiCall) {
  requireManager(call.context);
  const name = param(call, "id");
  if (!isPredefined(name)) throw new NotFoundError(`network ${name} not found`);
  return {
    Name: name,
    Id: name,
    Created: "0001-01-01T00:00:00Z",
    Scope: "swarm",
    Driver: name,
    EnableIPv4: true,
    EnableIPv6: false,
    IPAM: { Driver: "", Options: null, Config: [] },
    Internal: false,
    Attachable: false,
    Ingress: false,
    ConfigFrom: { Network: "" },
    ConfigOnly: false,
    Containers: null,
    Options: null,
    Labels: { "com.docker.swarm.predefined": "true" },
  };
}

/** Creates a network. The Engine creates local ones, if the cluster has none with the same name. */
export async function postNetwork(call: ApiCall): Promise<Answer> {
  const body = await bodyOf(call);
  const request = decodeValue(networkCreateRequest, jsonOf({ body }));
  if (call.context.backend.networks().some(({ spec }) => spec.name === request.name))
    throw nameTaken(request.name);
  const isClusters = request.driver === "overlay" || request.scope === "swarm";
  if (!isClusters || request.configOnly) {
    if (request.ingress) throw new InvalidParameterError(INGRESS_IS_GLOBAL);
    const isBuiltIn = ["", "null", ...LOCAL_DRIVERS].includes(request.driver);
    return await (isBuiltIn ? passOn(call, { body }) : createWithPlugin(call, request, body));
  }
  const manager = requireManager(call.context);
  if (request.ingress && request.driver !== "overlay") throw new ForbiddenError(INGRESS_IS_GLOBAL);
  if (request.scope === "local") {
    throw new ForbiddenError("cannot downgrade network scope for overlay networks");
  }
  validateNetwork(request);
  await checkLocalNames(call, request.name);
  const id = await manager.store.update((tx) => addNetwork(tx, manager, request));
  return {
    status: 201,
    body: { Id: id, Warning: logged(call, request, networkWarnings(request)) },
  };
}

/**
 * Creates a network with a plugin's driver. Docker gives a network of a plugin with global scope to the swarm, or refuses
 * it. Here it belongs to the Engine.
 */
async function createWithPlugin(
  call: ApiCall,
  request: NetworkCreateRequest,
  body: Buffer,
): Promise<Answer> {
  const answer = await call.context.engine.ask("POST", call.url, call.signal, jsonOf({ body }));
  const created = answer.status === 201 ? await engineNetwork(call, request.name) : undefined;
  if (created?.described.raw["Scope"] !== "global")
    return { status: answer.status, body: jsonOf(answer) };
  const warning =
    "only this host's Engine has the network, so services cannot use it: use the driver overlay for them";
  return {
    status: 201,
    body: { ...recordOf(jsonOf(answer)), Warning: logged(call, request, [warning]) },
  };
}

/** The answer's `Warning`. The log has it too, because Docker's CLI does not print it. */
function logged(
  { context }: ApiCall,
  { name }: NetworkCreateRequest,
  warnings: readonly string[],
): string {
  const warning = warnings.join("; ");
  if (warning !== "")
    context.log.warn("a network differs from its request", { network: name, warning });
  return warning;
}

/** Stores a new network, and returns its ID. */
export function addNetwork(
  tx: Transaction,
  manager: ReturnType<typeof requireManager>,
  request: NetworkCreateRequest,
): string {
  const { store } = manager;
  const { id, vni } = createNetwork(tx, request, manager.hostRoutes(), lastVNIs.get(store));
  if (vni > (lastVNIs.get(store) ?? 0)) lastVNIs.set(store, vni);
  return id;
}

/**
 * The highest VXLAN network identifier that was allocated since the daemon started. An identifier is not reused at
 * once, because containers of its network may still run.
 */
const lastVNIs = new WeakMap<Store, number>();

const INGRESS_IS_GLOBAL = "Ingress network can only be global scope network";

/** Refuses a name that the local Engine uses, because the placeholder needs it. */
export async function checkLocalNames(call: ApiCall, name: string): Promise<void> {
  const { described } = await engineNetwork(call, name);
  if (described.Name === name && !isPlaceholder(described)) throw nameTaken(name);
}

/**
 * Finds the cluster's network for a path: by full name or ID, then by a prefix of the ID that no network of the
 * Engine has.
 */
async function clusterNetwork(call: ApiCall): Promise<Network | undefined> {
  const reference = param(call, "id");
  let network: Network;
  try {
    const { backend } = call.context;
    network = findNetworkAmong(backend.networks(), reference, backend.manager()?.store.view());
  } catch (error) {
    if (error instanceof NotFoundError) return undefined;
    throw error;
  }
  if ([network.id, network.spec.name].includes(reference)) return network;
  return (await engineNetwork(call, reference)).isMissing ? network : undefined;
}

export function isListed(
  network: Network,
  filters: Filters,
  isDangling: (network: Network) => boolean,
): boolean {
  const { spec } = network;
  return (
    filters.some("driver", (wanted) => wanted === spec.driver) &&
    filters.some("scope", (wanted) => wanted === "swarm") &&
    // Networks have two types. "builtin" are the Engine's bridge, host and none.
    filters.some("type", (wanted) => wanted === "custom") &&
    filters.some("dangling", (wanted) => ["1", "true"].includes(wanted) === isDangling(network)) &&
    filters.labels("label", spec.labels)
  );
}

/** Whether nothing uses a network. A worker knows only the networks that it uses itself. */
function danglingIn(snapshot: Snapshot | undefined): (network: Network) => boolean {
  if (snapshot === undefined) return () => false;
  const userOf = networkUsers(snapshot);
  return (network) => !network.spec.ingress && userOf(network) === undefined;
}

/**
 * Describes a placeholder as the cluster's network, for a node that has not received the network from a manager yet.
 */
function disguise(network: DockerNetwork): Json {
  if (!isPlaceholder(network)) return network.raw;
  if (network.Driver !== WEFT_DRIVER) return { ...network.raw, Scope: "swarm" };
  return { ...network.raw, Driver: "overlay", Scope: "swarm", Ingress: network.Name === "ingress" };
}

function listedNetwork(value: unknown): DockerNetwork {
  if (typeof value === "object" && value !== null) return decodeNetwork(value);
  throw new SystemError("the Engine's list of networks has no networks in it");
}
