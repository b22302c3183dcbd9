/**
 * Weft's network driver for the Engine as a pure function: from the keeper's state and a request to the next
 * state, the answer, and the changes to the host's links. Every call can be repeated, because the Engine repeats
 * calls whose answer was lost.
 */

import { unreachable } from "../../../base/assert.ts";
import { defined, present } from "../../../base/data/defined.ts";
import { ConflictError, InvalidParameterError, NotFoundError } from "../../../base/errors.ts";
import { isWithin } from "../../../base/net/ip-address.ts";
import { DEFAULT_PREFIX, prefixFor } from "../../../shared/cluster/networks/endpoint-options.ts";
import {
  TASK_GATEWAY,
  TASK_GATEWAY6,
  TASK_LINK_PREFIX,
} from "../../../shared/mesh/kernel-names.ts";
import { macOf, PORT_PREFIX } from "../../../shared/mesh/overlay-links.ts";
import { UNKNOWN_NETWORK } from "../../../shared/plugins/network-plugin.ts";
import type { EndpointRecord, KeeperNetwork, KeeperState } from "../keeper-state.ts";
import { ADDRESS_SPACE, requestAddress, requestPool } from "./ipam.ts";
import type { PluginRequest } from "./requests.ts";

export type LinkEffect =
  | {
      readonly kind: "link.create";
      readonly link: string;
      readonly peer: string;
      readonly address: string;
      readonly addressIPv6?: string;
      /** Defaults to the uplink's MTU minus the tunnel's overhead. */
      readonly mtu?: number;
      /** Bytes that encryption adds to each packet. The default MTU is smaller by this. */
      readonly encryptionOverhead?: number;
    }
  | {
      readonly kind: "port.create";
      readonly link: string;
      readonly peer: string;
      readonly vni: number;
      readonly mac: string;
      readonly addressIPv6?: string;
      /** Defaults to the uplink's MTU minus the tunnel's overhead. */
      readonly mtu?: number;
      /** Bytes that encryption adds to each packet. The default MTU is smaller by this. */
      readonly encryptionOverhead?: number;
    }
  | { readonly kind: "link.delete"; readonly link: string };

export interface PluginResult {
  readonly state: KeeperState;
  readonly response: Readonly<Record<string, unknown>>;
  readonly effects: readonly LinkEffect[];
}

export interface PluginContext {
  /** Whether the host has a link with this name. */
  readonly linkExists: (link: string) => boolean;
}

/**
 * The names of both ends: the host's, and the one that the Engine moves into the container. Linux allows 15
 * characters.
 */
export function linkNames(endpointID: string): { link: string; port: string; peer: string } {
  const short = endpointID.slice(0, ID_CHARACTERS);
  return {
    link: `${TASK_LINK_PREFIX}${short}`,
    port: `${PORT_PREFIX}${short}`,
    peer: `wc${short}`,
  };
}

const ID_CHARACTERS = 12;
const OWN_LINK = new RegExp(`^(?:${TASK_LINK_PREFIX}|${PORT_PREFIX})([0-9a-f]{${ID_CHARACTERS}})$`);

/** The other end of a link made by the keeper. Undefined for any other link. */
export function peerOf(link: string): string | undefined {
  const short = OWN_LINK.exec(link)?.[1];
  return short === undefined ? undefined : linkNames(short).peer;
}

export function handle(
  state: KeeperState,
  request: PluginRequest,
  context: PluginContext,
): PluginResult {
  const answer = (response: PluginResult["response"]) => ({ state, response, effects: [] });
  switch (request.kind) {
    case "activate":
      return answer({ Implements: ["NetworkDriver", "IpamDriver"] });
    case "network.capabilities":
      return answer({ Scope: "local", ConnectivityScope: "local" });
    case "network.create":
      return createNetwork(state, request);
    case "network.delete":
      return deleteNetwork(state, request.networkID);
    case "endpoint.create":
      return createEndpoint(state, request, context);
    case "endpoint.info":
      return answer({ Value: {} });
    case "endpoint.delete":
      return deleteEndpoint(state, request.endpointID);
    case "endpoint.join":
      return join(state, request);
    case "endpoint.leave":
      return leave(state, request.endpointID);
    case "acknowledge":
      return answer({});
    case "ipam.capabilities":
      return answer({ RequiresMACAddress: false, RequiresRequestReplay: false });
    case "ipam.addressSpaces":
      return answer({
        LocalDefaultAddressSpace: ADDRESS_SPACE,
        GlobalDefaultAddressSpace: ADDRESS_SPACE,
      });
    case "pool.request":
      return answer(requestPool(request));
    case "address.request":
      return answer(requestAddress(request));
    default:
      return unreachable(request);
  }
}

type Of<K extends PluginRequest["kind"]> = Extract<PluginRequest, { readonly kind: K }>;

function createNetwork(state: KeeperState, request: Of<"network.create">): PluginResult {
  const { kind: _, ...network } = request;
  const networks = new Map(state.networks).set(network.networkID, network);
  return { state: { ...state, networks }, response: {}, effects: [] };
}

function deleteNetwork(state: KeeperState, networkID: string): PluginResult {
  const networks = new Map(state.networks);
  networks.delete(networkID);
  return { state: { ...state, networks }, response: {}, effects: [] };
}

function createEndpoint(
  state: KeeperState,
  request: Of<"endpoint.create">,
  { linkExists }: PluginContext,
): PluginResult {
  const { networkID, endpointID, address, addressIPv6, interfacePrefix, interfaceName } = request;
  const network = state.networks.get(networkID);
  if (network === undefined)
    throw new NotFoundError(`${UNKNOWN_NETWORK}: try again when Weft's daemon runs`);
  const { vni } = network;
  for (const other of state.endpoints.values()) {
    if (other.endpointID === endpointID || other.address !== address || other.vni !== vni) continue;
    if (other.state === "joined" && linkExists(other.link)) {
      throw new ConflictError(`address ${address} is in use by endpoint ${other.endpointID}`);
    }
  }
  const { link, port } = linkNames(endpointID);
  const endpoint = {
    networkID,
    endpointID,
    address,
    link: vni === undefined ? link : port,
    state: "created",
    gateway: false,
    ...defined({ addressIPv6, vni, interfacePrefix, interfaceName }),
  } as const;
  if (vni !== undefined) refuseOtherMAC(address, request.macAddress);
  const given = request.macAddress === undefined ? { MacAddress: macOf(address) } : {};
  return { state: withEndpoint(state, endpoint), response: { Interface: given }, effects: [] };
}

/** Other nodes know only the IP address. They derive the MAC address from it. */
function refuseOtherMAC(address: string, given: string | undefined): void {
  const mac = macOf(address);
  if (given === undefined || given.toLowerCase() === mac) return;
  throw new InvalidParameterError(
    `a container on an overlay network has the MAC address of its IP address, ${mac}: start it without --mac-address`,
  );
}

/** Only one endpoint of a sandbox may return the gateway. With two, the container would not start. */
function join(state: KeeperState, request: Of<"endpoint.join">): PluginResult {
  const { endpointID, sandboxKey } = request;
  const endpoint = state.endpoints.get(endpointID);
  if (endpoint === undefined) throw new NotFoundError(`endpoint ${endpointID} not found`);
  const network = state.networks.get(endpoint.networkID);
  if (endpoint.vni !== undefined) return joinBridge(state, request, endpoint, network);
  const gateway = ![...state.endpoints.values()].some(
    (other) => other.gateway && other.sandboxKey === sandboxKey && other.endpointID !== endpointID,
  );
  const { link, peer } = linkNames(endpointID);
  const { address, addressIPv6 } = endpoint;
  const addresses = addressIPv6 === undefined ? { address } : { address, addressIPv6 };
  return {
    state: withEndpoint(state, { ...endpoint, state: "joined", sandboxKey, gateway }),
    response: {
      InterfaceName: { SrcName: peer, ...namingOf(endpoint) },
      // With a gateway here, the Engine adds no other way out.
      ...(gateway ? gatewaysOf(endpoint) : { DisableGatewayService: true }),
      StaticRoutes: routesOf(endpoint, gateway).map(onLink),
    },
    effects: [{ kind: "link.create", link, peer, ...addresses, ...mtuOf(network) }],
  };
}

/**
 * Without a gateway, the Engine adds its docker_gwbridge as the way out, unless the network is internal or
 * another one has a gateway.
 */
function joinBridge(
  state: KeeperState,
  { endpointID, sandboxKey }: Of<"endpoint.join">,
  endpoint: EndpointRecord,
  network: KeeperNetwork | undefined,
): PluginResult {
  const { port: link, peer } = linkNames(endpointID);
  const { vni = 0, address, addressIPv6 } = endpoint;
  const addresses = { mac: macOf(address), ...defined({ addressIPv6 }) };
  const others = (network?.subnets ?? []).filter((subnet) => !isWithin(address, subnet));
  return {
    state: withEndpoint(state, { ...endpoint, state: "joined", sandboxKey, gateway: false }),
    response: {
      InterfaceName: { SrcName: peer, ...namingOf(endpoint) },
      // All subnets of a network are in one LAN.
      ...present({ StaticRoutes: others.map(onLink) }),
    },
    effects: [{ kind: "port.create", link, peer, vni, ...addresses, ...mtuOf(network) }],
  };
}

/** An Engine that ignores `DstName` adds a number to the prefix. */
function namingOf({
  interfaceName,
  interfacePrefix = DEFAULT_PREFIX,
}: EndpointRecord): Readonly<Record<string, string>> {
  if (interfaceName === undefined) return { DstPrefix: interfacePrefix };
  return { DstPrefix: prefixFor(interfaceName) ?? interfacePrefix, DstName: interfaceName };
}

function mtuOf(
  network: KeeperNetwork | undefined,
): Pick<KeeperNetwork, "mtu" | "encryptionOverhead"> {
  const { mtu, encryptionOverhead } = network ?? {};
  return defined({ mtu, encryptionOverhead });
}

function gatewaysOf({ addressIPv6 }: EndpointRecord) {
  return { Gateway: TASK_GATEWAY, ...defined({ GatewayIPv6: addressIPv6 && TASK_GATEWAY6 }) };
}

/**
 * The gateway is outside the container's subnets, so it needs a route on the link itself. A firewall in the container, such as
 * gluetun's, admits clients only to the subnets of such routes, so the own address gets one too. For IPv6 the kernel adds it.
 */
function routesOf({ address, addressIPv6 }: EndpointRecord, isGateway: boolean): string[] {
  const toGateways = [`${TASK_GATEWAY}/32`, ...(addressIPv6 ? [`${TASK_GATEWAY6}/128`] : [])];
  return [`${address}/32`, ...(isGateway ? toGateways : [])];
}

function onLink(Destination: string) {
  return { Destination, RouteType: 1, NextHop: "" };
}

function leave(state: KeeperState, endpointID: string): PluginResult {
  const endpoint = state.endpoints.get(endpointID);
  const effects = deletions(endpointID, endpoint);
  if (endpoint === undefined) return { state, response: {}, effects };
  const { sandboxKey: _left, ...rest } = endpoint;
  const next = withEndpoint(state, { ...rest, state: "created", gateway: false });
  return { state: next, response: {}, effects };
}

function deleteEndpoint(state: KeeperState, endpointID: string): PluginResult {
  const endpoints = new Map(state.endpoints);
  endpoints.delete(endpointID);
  const effects = deletions(endpointID, state.endpoints.get(endpointID));
  return { state: { ...state, endpoints }, response: {}, effects };
}

/** For an unknown endpoint, both possible link names are deleted. */
function deletions(endpointID: string, endpoint: EndpointRecord | undefined): LinkEffect[] {
  const { link, port } = linkNames(endpointID);
  const links = endpoint === undefined ? [link, port] : [endpoint.link];
  return links.map((one) => ({ kind: "link.delete", link: one }));
}

function withEndpoint(state: KeeperState, endpoint: EndpointRecord): KeeperState {
  const endpoints = new Map(state.endpoints).set(endpoint.endpointID, endpoint);
  return { ...state, endpoints };
}
