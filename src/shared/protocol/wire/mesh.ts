/**
 * The mesh on the wire. `Mesh` messages have the nodes and the ingress network, `Overlay` messages one overlay network each.
 * The same functions serve both: they encode the fields of both messages, and each message takes those that it has.
 *
 * An empty field stands for an absent property. Decoding does not check values, because the node validates the whole mesh.
 */

import { present } from "../../../base/data/defined.ts";
import { noOtherField, whole } from "../../../base/data/every-field.ts";
import {
  addressesOf,
  type EndpointState,
  INGRESS,
  type MeshBalance,
  type MeshEndpoint,
  type MeshNode,
  type MeshPort,
  type MeshProtocol,
  type MeshService,
  type NetworkConfig,
  NO_INGRESS,
  type PublishedTask,
} from "../../mesh/mesh.ts";
import type { NetworkDelta } from "../../mesh/mesh-table.ts";
import type {
  MeshEndpoint as IngressEndpointMessage,
  MeshService as IngressServiceMessage,
  MeshBalance as MeshBalanceMessage,
  Mesh as MeshMessage,
  MeshNode as MeshNodeMessage,
  MeshPort as MeshPortMessage,
  OverlayEndpoint as OverlayEndpointMessage,
  Overlay as OverlayMessage,
  OverlayService as OverlayServiceMessage,
  PublishedTask as PublishedTaskMessage,
} from "../gen/weft_pb.ts";
import {
  decodeRoute,
  decodeSettings,
  decodeTarget,
  encodeRoute,
  encodeSettings,
  encodeTarget,
} from "./http-route.ts";

/** One of two messages. A field that only the other one has is absent. */
type Either<A, B> = Pick<A | B, keyof (A | B)> & Partial<Without<A, B>> & Partial<Without<B, A>>;
type Without<A, B> = Omit<A, keyof (A | B)>;

export function encodeNode(node: MeshNode) {
  const {
    nodeID: nodeId,
    addresses,
    publishDefault = [],
    interfaces = [],
    uplinkMTU,
    ...rest
  } = node;
  return {
    ...rest,
    nodeId,
    addresses: [...addresses],
    publishDefault: [...publishDefault],
    ...present({ uplinkMtu: uplinkMTU }),
    interfaces: interfaces.map((one) => ({ name: one.name, addresses: [...one.addresses] })),
  };
}

export function decodeNode(message: MeshNodeMessage): MeshNode {
  const { nodeId: nodeID, index, underlayAddress, overlayAddress, addresses } = message;
  const { tunnelAddress, uplinkMtu: uplinkMTU, publishDefault, down, drained } = message;
  const interfaces = message.interfaces.map((one) => ({
    name: one.name,
    addresses: one.addresses,
  }));
  return whole<MeshNode>()({
    nodeID,
    index,
    underlayAddress,
    overlayAddress,
    addresses,
    ...present({ tunnelAddress, uplinkMTU, publishDefault, interfaces, down, drained }),
  });
}

export function encodeNetwork({ config, services, containers }: NetworkDelta) {
  const isRemoved = config?.kind === "ingress" && config.removed === true;
  return {
    ...(config === undefined || isRemoved ? {} : { network: encodeConfig(config) }),
    networkRemoved: isRemoved,
    putServices: services.put.map(encodeService),
    removeServices: [...services.remove],
    putContainers: containers.put.map(encodeEndpoint),
    removeContainers: [...containers.remove],
  };
}

export function decodeNetwork(message: Either<MeshMessage, OverlayMessage>): NetworkDelta {
  const { putServices, removeServices, putContainers = [], removeContainers = [] } = message;
  return {
    ...present({ config: decodeConfig(message) }),
    services: { put: putServices.map(decodeService), remove: removeServices },
    containers: { put: putContainers.map(decodeEndpoint), remove: removeContainers },
  };
}

function encodeConfig({ encrypted, ...config }: NetworkConfig) {
  const [subnet = "", subnet6 = ""] = config.subnets;
  const encryptedVni = encrypted === true ? config.vni : 0;
  const proxy =
    config.kind === "ingress" && config.proxy ? encodeSettings(config.proxy) : undefined;
  return { ...config, proxy, encryptedVni, subnet, subnet6, subnets: [...config.subnets] };
}

function decodeConfig(message: Either<MeshMessage, OverlayMessage>): NetworkConfig | undefined {
  const { network, networkRemoved, networkId: networkID } = message;
  if (network === undefined) return networkRemoved ? NO_INGRESS : undefined;
  const { name, vni, mtu, encryptedVni } = network;
  const encrypted = encryptedVni > 0;
  const common = { name, vni, ...present({ mtu, encrypted }) };
  if ("subnets" in network) {
    const { subnets, internal, stack } = network;
    return whole<Extract<NetworkConfig, { kind: "overlay" }>>()({
      kind: "overlay",
      networkID: networkID ?? "",
      ...common,
      subnets,
      internal,
      ...present({ stack }),
    });
  }
  const { subnet, subnet6, dataPathPort } = network;
  const subnets = [subnet, ...(subnet6 === "" ? [] : [subnet6])];
  return whole<Omit<Extract<NetworkConfig, { kind: "ingress" }>, "removed">>()({
    kind: "ingress",
    networkID: INGRESS,
    ...common,
    subnets,
    dataPathPort,
    ...present({ proxy: network.proxy && decodeSettings(network.proxy) }),
  });
}

/** A service without the fields that only the node sets. */
type SentService = Omit<MeshService, "awaited">;
type SentEndpoint = Omit<MeshEndpoint, "silent">;

function encodeService(service: SentService) {
  const { serviceID: serviceId, serviceName, aliases = [], virtualIPs = [], ...others } = service;
  const { ports, published = [], endpoints, interrupted = false, floating = [], ...more } = others;
  const { keptFromProxy = [], routes = [], balance, stack = "", ...rest } = more;
  noOtherField(rest);
  return {
    serviceId,
    serviceName,
    stack,
    interrupted,
    endpoints: endpoints.map(encodeEndpoint),
    aliases: [...aliases],
    virtualIps: [...virtualIPs],
    floating: [...floating],
    ports: ports.filter(({ leaving }) => leaving !== true).map(encodePort),
    leavingPorts: ports.filter(({ leaving }) => leaving === true).map(encodePort),
    published: published.map(encodePublishedTask),
    keptFromProxy: [...keptFromProxy],
    routes: routes.map(encodeRoute),
    ...present({ balance: balance && encodeBalance(balance) }),
  };
}

function encodeBalance({ zones = [], ...balance }: MeshBalance) {
  return { ...balance, zones: zones.map((zone) => ({ nodeIndexes: [...zone] })) };
}

function decodeBalance(message: MeshBalanceMessage): MeshBalance {
  const { prefer, sticky, canaryPercent } = message;
  const zones = message.zones.map(({ nodeIndexes }) => nodeIndexes);
  return whole<MeshBalance>()(present({ prefer, zones, sticky, canaryPercent }));
}

function encodePublishedTask({ taskID: taskId, boundTo = [], ...task }: PublishedTask) {
  return { ...task, taskId, boundTo: [...boundTo] };
}

function decodeService(message: Either<IngressServiceMessage, OverlayServiceMessage>): MeshService {
  const { serviceId: serviceID, serviceName, interrupted, endpoints } = message;
  const { ports = [], leavingPorts = [], published = [], aliases, virtualIps } = message;
  return whole<SentService>()({
    serviceID,
    serviceName,
    endpoints: endpoints.map(decodeEndpoint),
    ports: [
      ...ports.map((port) => decodePort(port, false)),
      ...leavingPorts.map((port) => decodePort(port, true)),
    ],
    ...present({
      published: published.map(decodePublishedTask),
      interrupted,
    }),
    ...present({ aliases, stack: message.stack, virtualIPs: virtualIps }),
    ...present({ keptFromProxy: message.keptFromProxy }),
    ...present({ routes: message.routes?.map(decodeRoute) }),
    ...present({ balance: message.balance && decodeBalance(message.balance) }),
    ...present({ floating: message.floating }),
  });
}

function encodeEndpoint(endpoint: SentEndpoint) {
  const {
    taskID: taskId,
    taskName = "",
    aliases = [],
    address,
    nodeIndex,
    state,
    ...others
  } = endpoint;
  const { addresses6: _addresses6, begun, ipv6Ports = [], portTargets = [], ...more } = others;
  const { httpPort = 0, httpTargets = [], slot, canary, suspect, early, version, ...rest } = more;
  noOtherField(rest);
  return {
    taskId,
    taskName,
    nodeIndex,
    state,
    address,
    addresses: [...addressesOf(endpoint)],
    draining: state === "draining",
    starting: state === "starting",
    aliases: [...aliases],
    begun: begun === true,
    ipv6Ports: [...ipv6Ports],
    portTargets: [...portTargets],
    httpPort,
    httpTargets: httpTargets.map(encodeTarget),
    ...present({ slot, canary, suspect, early, version }),
  };
}

function decodeEndpoint(
  message: Either<IngressEndpointMessage, OverlayEndpointMessage>,
): MeshEndpoint {
  const {
    taskId: taskID,
    taskName,
    aliases,
    nodeIndex,
    ipv6Ports = [],
    portTargets = [],
  } = message;
  const { begun, early } = message;
  const [address = "", ...addresses6] = message.addresses ?? [message.address ?? ""];
  const flagged = message.starting ? "starting" : message.draining ? "draining" : "live";
  return whole<SentEndpoint>()({
    taskID,
    address,
    nodeIndex,
    state: (message.state ?? flagged) as EndpointState,
    ...present({ addresses6, taskName, aliases, ipv6Ports }),
    ...present({ httpPort: message.httpPort || undefined, version: message.version || undefined }),
    ...present({ httpTargets: message.httpTargets?.map(decodeTarget) }),
    ...present({ begun, early, portTargets }),
    ...present({ slot: message.slot, canary: message.canary, suspect: message.suspect }),
  });
}

/**
 * Encodes a port. `encodePort` and `decodePort` do not compile if a property of a port is missing. `leaving` has no field
 * in the message, because the service has a separate list for these ports.
 */
function encodePort({ allowedSources = [], boundTo = [], ...port }: MeshPort) {
  const { protocol, publishedPort, targetPort, leaving, sharer } = port;
  return {
    protocol,
    publishedPort,
    targetPort,
    leaving,
    sharer,
    allowedSources: [...allowedSources],
    boundTo: [...boundTo],
  } satisfies Record<keyof MeshPort, unknown>;
}

function decodePort(message: MeshPortMessage, leaving: boolean): MeshPort {
  const { allowedSources, boundTo } = message;
  const { protocol, publishedPort, targetPort, ...limits } = {
    protocol: message.protocol as MeshProtocol,
    targetPort: message.targetPort,
    publishedPort: message.publishedPort,
    allowedSources,
    boundTo,
    leaving,
    sharer: message.sharer,
  } satisfies Record<keyof MeshPort, unknown>;
  return { protocol, publishedPort, targetPort, ...present(limits) };
}

function decodePublishedTask(message: PublishedTaskMessage): PublishedTask {
  const { taskId: taskID, publishedPort, targetPort, nodeIndex, boundTo } = message;
  const protocol = message.protocol as MeshProtocol;
  return whole<PublishedTask>()({
    taskID,
    protocol,
    publishedPort,
    targetPort,
    nodeIndex,
    ...present({ boundTo }),
  });
}
