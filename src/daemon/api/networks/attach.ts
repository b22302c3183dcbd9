/**
 * Attaches users' own containers to the cluster's networks. The Engine handles `POST /containers/create`,
 * `/networks/:id/connect` and `/disconnect`. The managers assign the address, and the cluster's DNS answers the
 * aliases, because the Engine's would answer them on this host only.
 */

import { isIPv4 } from "node:net";
import { delay } from "../../../base/clock.ts";
import { type Json, recordOf } from "../../../base/data/decode.ts";
import { defined, present } from "../../../base/data/defined.ts";
import {
  ConflictError,
  ForbiddenError,
  InvalidParameterError,
  NotFoundError,
  UnavailableError,
  WeftError,
} from "../../../base/errors.ts";
import { canonicalAddress, isOfIPv6 } from "../../../base/net/ip-address.ts";
import { systemRandom } from "../../../base/random.ts";
import { inventName } from "../../../manager/control/services/service-names.ts";
import { isName } from "../../../manager/store/queries/finders.ts";
import {
  refuseNewProblems,
  serviceLabelsOnContainer,
} from "../../../shared/cluster/labels/label-problems.ts";
import { interfaceNameWarnings } from "../../../shared/cluster/networks/endpoint-options.ts";
import {
  type CreateRequest,
  type DockerContainer,
  type DockerEndpoint,
  type DockerNetwork,
  decodeConnectRequest,
  decodeContainer,
  decodeCreated,
  decodeCreateRequest,
  decodeEndpoint,
  decodeRefusal,
} from "../../../shared/docker/engine-objects.ts";
import { SHORT_ID_LENGTH } from "../../../shared/docker/id-prefixes.ts";
import type { AssignedAttachment, AttachmentRequest } from "../../../shared/protocol/assignment.ts";
import { engineNetwork, isPlaceholder } from "../engine/engine-networks.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import { type Answer, type ApiCall, bodyOf, param, passOn } from "../request/call.ts";
import { hiddenAliases } from "./aliases.ts";
import { DETACH_MS_MAX, DETACH_POLL_MS } from "./detaching.ts";

/** Values of NetworkMode that are not names of networks. */
const OWN_MODES = /^(default|bridge|host|none|container:.*)?$/;
/** The number of random names to try. After that, the Engine chooses the name. */
const NAMES_TRIED_MAX = 8;
/** The longest wait of a container for the address that it has released. After that it stays disconnected. */
const RELEASE_MS_MAX = 30_000;

/** Replaces each of the cluster's networks in the request by its placeholder, with an address. */
export async function postContainer(call: ApiCall): Promise<Answer> {
  const body = await bodyOf(call);
  const given = decodeCreateRequest(jsonOf({ body }));
  refuseNewProblems(serviceLabelsOnContainer(given.Labels));
  const networks = await clusterNetworksOf(call, given);
  if (networks.length === 0) return await passOn(call, { body });
  const url = new URL(call.url, "http://weft");
  const name = url.searchParams.get("name") || (await freeName(call));
  url.searchParams.set("name", name);
  const attachments = new Map<string, AssignedAttachment>();
  try {
    for (const network of networks) {
      const endpoint = endpointOf(given, network);
      const names = [name.replace(/^\//, ""), given.Hostname] as const;
      const attachment = await attach(call, network, names, endpoint);
      if (attachment !== undefined) attachments.set(network, attachment);
    }
    if (attachments.size === 0) return await passOn(call, { body });
    const path = `${url.pathname}${url.search}`;
    const answer = await forwarded(call, "POST", path, withAttachments(given, attachments));
    const warnings = [...attachments]
      .filter(([, attachment]) => attachment.localNetwork === undefined)
      .flatMap(([network]) => interfaceNameWarnings(endpointOf(given, network).DriverOpts));
    return withWarnings(answer, warnings);
  } finally {
    for (const { attachmentID } of attachments.values())
      call.context.backend.member()?.agent.attachments.settle(attachmentID);
  }
}

function withWarnings(answer: Answer, warnings: readonly string[]): Answer {
  if (answer?.status !== 201 || warnings.length === 0) return answer;
  const { raw, Warnings } = decodeCreated(answer.body);
  return { ...answer, body: { ...raw, Warnings: [...Warnings, ...warnings] } };
}

export async function connectNetwork(call: ApiCall): Promise<Answer> {
  const body = await bodyOf(call);
  const given = decodeConnectRequest(jsonOf({ body }));
  const network = param(call, "id");
  if (!(await isClusters(call, network))) {
    if (!(await isNobodys(call, network))) return await passOn(call, { body });
    return await connectUnknown(call, body, await inspectContainer(call, given.Container));
  }
  const container = await inspectContainer(call, given.Container);
  const { State, NetworkSettings } = container;
  const local = (await localNetwork(call, network)) ?? "";
  const earlier = NetworkSettings.Networks[local];
  if (earlier !== undefined && State.Running) {
    throw new ForbiddenError(`${given.Container} is already attached to network ${local}`);
  }
  const wanted = given.EndpointConfig.IPAMConfig.IPv4Address;
  // The managers assign an address only when it is free.
  const isOwnAddress = wanted !== undefined && wanted === earlier?.IPAMConfig.IPv4Address;
  if (isOwnAddress) await dropSettings(call, local, given.Container);
  const waitMs = isOwnAddress ? RELEASE_MS_MAX : DETACH_MS_MAX;
  const names = [container.Name.replace(/^\//, ""), container.Config.Hostname] as const;
  const attachment = await attach(call, network, names, given.EndpointConfig, waitMs);
  if (attachment === undefined) return await connectUnknown(call, body, container);
  try {
    const { networkName } = attachment;
    const EndpointConfig = endpointConfig(given.EndpointConfig, attachment);
    if (!State.Running && !isOwnAddress && networkName in NetworkSettings.Networks) {
      await dropSettings(call, networkName, given.Container);
    }
    const path = `/networks/${encodeURIComponent(networkName)}/connect`;
    return await forwarded(call, "POST", path, { ...given.raw, EndpointConfig });
  } finally {
    call.context.backend.member()?.agent.attachments.settle(attachment.attachmentID);
  }
}

/**
 * Disconnects a container, so that it can get other settings. A container that does not run may be connected to one of its
 * networks again, with other settings. Without a disconnect before that, the Engine would answer with success and keep the
 * old ones.
 */
async function dropSettings(call: ApiCall, network: string, Container: string): Promise<void> {
  const path = `/networks/${encodeURIComponent(network)}/disconnect`;
  const answer = await call.context.engine.ask("POST", path, call.signal, { Container });
  if (answer.status === 200) return;
  const { message = `status ${answer.status}` } = decodeRefusal(jsonOf(answer));
  throw new ConflictError(
    `${Container} cannot be connected to network ${network} again: ${message}`,
  );
}

/**
 * Connects a container to a network that nobody has. For a container that does not run, the Engine looks for it only at
 * the start.
 */
async function connectUnknown(
  call: ApiCall,
  body: Buffer,
  container: DockerContainer,
): Promise<Answer> {
  const network = param(call, "id");
  const { described } = await engineNetwork(call, network);
  if (container.State.Running && !isOwnByShortID(described, network)) throw unknownNetwork(network);
  return await passOn(call, { body });
}

/** Whether neither the Engine nor the cluster has this network. */
async function isNobodys(call: ApiCall, network: string): Promise<boolean> {
  if (call.context.backend.status().state !== "active") return false;
  return (await engineNetwork(call, network)).isMissing;
}

function unknownNetwork(network: string): NotFoundError {
  return new NotFoundError(
    `Could not attach to network ${network}: rpc error: code = NotFound desc = network ${network} not found`,
  );
}

/** Disconnects a container, by the placeholder's name. The address is released when the container has left. */
export async function disconnectNetwork(call: ApiCall): Promise<Answer> {
  const body = await bodyOf(call);
  const network = param(call, "id");
  const local = await localNetwork(call, network);
  if (local === undefined) {
    if (!(await engineNetwork(call, network)).isMistaken) return await passOn(call, { body });
    throw new NotFoundError(`network ${network} not found`);
  }
  const path = `/networks/${encodeURIComponent(local)}/disconnect`;
  const answer = await forwarded(call, "POST", path, jsonOf({ body }));
  call.context.backend.member()?.agent.attachments.markDirty();
  return answer;
}

/**
 * Reserves the container's address in a network. Undefined for a network that the managers do not know; the Engine then
 * reports the error. The container's hostname is one of its names in the network, because programs announce themselves by
 * it.
 */
async function attach(
  call: ApiCall,
  network: string,
  [containerName, hostname]: readonly [name: string, hostname: string],
  endpoint: DockerEndpoint,
  waitMs: number = DETACH_MS_MAX,
): Promise<AssignedAttachment | undefined> {
  const address = endpoint.IPAMConfig.IPv4Address ?? "";
  if (address !== "" && !isIPv4(address)) {
    throw new InvalidParameterError(`invalid IPv4 address: ${address}`);
  }
  const request = {
    network,
    containerName,
    aliases: [...endpoint.Aliases, ...(hostname === "" ? [] : [hostname])],
    ...present({ address }),
  };
  try {
    return await (address === ""
      ? attachmentsOf(call).attach(request)
      : insist(call, request, waitMs));
  } catch (error) {
    if (error instanceof NotFoundError) return undefined;
    if (!(error instanceof WeftError) || error instanceof UnavailableError) throw error;
    throw new ForbiddenError(`Could not attach to network ${network}: ${error.message}`, {
      cause: error,
    });
  }
}

function attachmentsOf({ context }: ApiCall) {
  const member = context.backend.member();
  if (member === undefined) throw new UnavailableError("this node is not part of a swarm");
  return member.agent.attachments;
}

/**
 * Asks for an attachment. Nodes report a removed container with a delay, so a conflict over its address is retried for
 * some time.
 */
async function insist(
  call: ApiCall,
  request: AttachmentRequest,
  waitMs: number,
): Promise<AssignedAttachment> {
  const { backend, clock } = call.context;
  for (let waitedMs = 0; ; waitedMs += DETACH_POLL_MS) {
    try {
      return await attachmentsOf(call).attach(request);
    } catch (error) {
      if (!(error instanceof ConflictError) || waitedMs >= waitMs) throw error;
      backend.member()?.agent.attachments.markDirty();
      await delay(clock, "detach", DETACH_POLL_MS, call.signal);
    }
  }
}

/** The references in the request to networks that are not the Engine's own. */
async function clusterNetworksOf(call: ApiCall, given: CreateRequest): Promise<readonly string[]> {
  const endpoints = Object.keys(given.NetworkingConfig.EndpointsConfig);
  const named = [given.HostConfig.NetworkMode, ...endpoints];
  const wanted = new Set(named.filter((name) => !OWN_MODES.test(name)));
  const found: string[] = [];
  for (const name of wanted) if (await isClusters(call, name)) found.push(name);
  return found;
}

/**
 * The placeholder's name for a network of the cluster. Undefined if the reference is the full name of one of the
 * Engine's own networks.
 */
async function localNetwork(call: ApiCall, reference: string): Promise<string | undefined> {
  const name = call.context.backend.member()?.agent.attachments.localName(reference);
  if (name === undefined || name === reference) return name;
  if (isName(call.context.backend.manager()?.store.view(), reference)) return undefined;
  return (await engineNetwork(call, reference)).isMissing ? name : undefined;
}

/** Whether the managers know the network and the Engine does not. */
async function isClusters(call: ApiCall, name: string): Promise<boolean> {
  if (call.context.backend.status().state !== "active") return false;
  if ((await localNetwork(call, name)) !== undefined) return true;
  const { isMissing, described } = await engineNetwork(call, name);
  if (isMissing) return isKnown(call, name);
  // A worker does not know all names, so it asks the managers before it accepts a short beginning of an ID.
  const isWorker = call.context.backend.manager() === undefined;
  return isPlaceholder(described) || (isWorker && isOwnByShortID(described, name));
}

function isOwnByShortID(network: DockerNetwork, reference: string): boolean {
  const isByID = network.Name !== reference && network.Id.startsWith(reference);
  return isByID && reference.length < SHORT_ID_LENGTH && !isPlaceholder(network);
}

/** Whether the managers may know the network. A worker finds out when it asks for an address. */
function isKnown(call: ApiCall, name: string): boolean {
  const networks = call.context.backend.manager()?.store.view().list("network");
  if (networks === undefined) return true;
  return networks.some(
    ({ id, spec }) => spec.name === name || (name !== "" && id.startsWith(name)),
  );
}

function withAttachments(
  given: CreateRequest,
  attachments: ReadonlyMap<string, AssignedAttachment>,
): Json {
  const [mode, networking] = [given.HostConfig.NetworkMode, given.NetworkingConfig.raw];
  const endpoints = Object.entries(recordOf(networking["EndpointsConfig"])).filter(
    ([name]) => !attachments.has(name),
  );
  for (const [name, attachment] of attachments) {
    endpoints.push([attachment.networkName, endpointConfig(endpointOf(given, name), attachment)]);
  }
  const NetworkMode = attachments.get(mode)?.networkName ?? mode;
  return {
    ...given.raw,
    HostConfig: { ...given.HostConfig.raw, NetworkMode },
    NetworkingConfig: { ...networking, EndpointsConfig: Object.fromEntries(endpoints) },
  };
}

function endpointOf(given: CreateRequest, network: string): DockerEndpoint {
  return given.NetworkingConfig.EndpointsConfig[network] ?? decodeEndpoint({});
}

function endpointConfig(
  endpoint: DockerEndpoint,
  { addresses, localNetwork }: AssignedAttachment,
): Json {
  // The Engine assigns the address, and answers the names on this host.
  if (localNetwork !== undefined) return { ...endpoint.raw, NetworkID: "" };
  const ipv6 = addresses.find(isOfIPv6);
  const wanted = endpoint.IPAMConfig.IPv6Address;
  if (wanted !== "" && ipv6 !== undefined && canonicalAddress(wanted) !== ipv6) {
    throw new InvalidParameterError(
      `the container cannot have the address ${wanted}: in overlay networks both addresses have the same offset in their subnets, as ${addresses[0]} and ${ipv6}. Set the matching IPv4 address with --ip`,
    );
  }
  return {
    ...endpoint.raw,
    ...hiddenAliases(endpoint),
    NetworkID: "",
    IPAMConfig: {
      ...endpoint.IPAMConfig.raw,
      IPv4Address: addresses[0],
      ...defined({ IPv6Address: ipv6 }),
    },
  };
}

async function inspectContainer(call: ApiCall, reference: string): Promise<DockerContainer> {
  const path = `/containers/${encodeURIComponent(reference)}/json`;
  const answer = await call.context.engine.get(path, call.signal);
  if (answer.status === 200) return decodeContainer(jsonOf(answer));
  throw new NotFoundError(`No such container: ${reference}`);
}

/** Chooses a name for the container, because the cluster needs it before the Engine would choose one. */
async function freeName(call: ApiCall): Promise<string> {
  let name = "";
  for (let tries = 0; tries < NAMES_TRIED_MAX; tries++) {
    name = inventName(systemRandom, () => false);
    const answer = await call.context.engine.get(`/containers/${name}/json`, call.signal);
    if (answer.status === 404) return name;
  }
  return name;
}

async function forwarded(
  call: ApiCall,
  method: string,
  path: string,
  body: unknown,
): Promise<Answer> {
  const answer = await call.context.engine.ask(method, path, call.signal, body);
  const { status } = answer;
  return answer.body.length === 0 ? { status } : { status, body: jsonOf(answer) };
}
