/**
 * The state that lets the keeper answer the Engine and reserve ports after a restart, without asking the Engine
 * or the daemon.
 */

import { defined } from "../../base/data/defined.ts";
import {
  type FileFormat,
  formatFields,
  NewerFormatError,
  readFormatted,
} from "../../base/disk/file-format.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { addressBytes } from "../../base/net/ip-address.ts";
import { isLinkName } from "../../base/net/link-name.ts";
import { MTU_MAX, MTU_MIN, VNI_MAX, VNI_MIN } from "../../shared/cluster/network-constants.ts";
import { PORT_PROTOCOLS } from "../../shared/cluster/objects/ports.ts";
import {
  addressIPv6Of,
  addressOf,
  integerIn,
  type JSONObject,
  listOf,
  objectOf,
  optionalString,
  parseObject,
  stringField,
  textsOf,
} from "./decode-state.ts";
import type { KeeperEndpoint, PortRequest } from "./protocol.ts";
import { reservationKey } from "./protocol.ts";

/** A network that the Engine created through the plugin. */
export interface KeeperNetwork {
  readonly networkID: string;
  /** From the network's option. Absent: the uplink's MTU minus the tunnel's overhead. */
  readonly mtu?: number;
  /** Bytes that encryption takes of that default. */
  readonly encryptionOverhead?: number;
  /**
   * Set for overlay networks, whose containers are on a bridge. Absent for the mesh's network, whose containers
   * are routed to.
   */
  readonly vni?: number;
  /**
   * Set for overlay networks with several IPv4 subnets. Each container has an address in one of them and reaches
   * all.
   */
  readonly subnets?: readonly string[];
}

export interface EndpointRecord extends KeeperEndpoint {
  /** Whether this endpoint is the one of its sandbox that returned the gateway. */
  readonly gateway: boolean;
  /** The prefix of the name of the container's interface; `eth` when absent. */
  readonly interfacePrefix?: string;
}

export interface KeeperState {
  readonly networks: ReadonlyMap<string, KeeperNetwork>;
  readonly endpoints: ReadonlyMap<string, EndpointRecord>;
  readonly ports: readonly PortRequest[];
}

export const EMPTY_STATE: KeeperState = { networks: new Map(), endpoints: new Map(), ports: [] };

/** Format 2 adds overlay networks. Format 1 is a part of it. */
const FORMAT: FileFormat = { current: 2, since: "0.1.0", migrations: [(content) => content] };

export function encodeState(state: KeeperState): string {
  const { ports } = state;
  const networks = [...state.networks.values()];
  const endpoints = [...state.endpoints.values()];
  return `${JSON.stringify({ ...formatFields(FORMAT), networks, endpoints, ports })}\n`;
}

/**
 * Decodes a state file, which a later version may have written. Entries that this version cannot read are passed
 * to `onSkipped` and left out. The others are kept, because running containers need their names and ports.
 */
export function decodeState(
  text: string,
  path: string,
  onSkipped: (error: unknown) => void,
): KeeperState {
  const object = contentOf(text, path, onSkipped);
  const readable = <T>(name: string, decode: (value: unknown) => T): readonly T[] =>
    listOf(object[name], name).flatMap((value) => {
      try {
        return [decode(value)];
      } catch (error) {
        onSkipped(error);
        return [];
      }
    });
  const networks = readable("networks", decodeNetwork);
  const endpoints = readable("endpoints", decodeEndpoint);
  return {
    networks: new Map(networks.map((network) => [network.networkID, network])),
    endpoints: new Map(endpoints.map((endpoint) => [endpoint.endpointID, endpoint])),
    ports: inOrder(readable("ports", decodePort)),
  };
}

function contentOf(text: string, path: string, onSkipped: (error: unknown) => void): JSONObject {
  try {
    return readFormatted(path, text, FORMAT);
  } catch (error) {
    if (!(error instanceof NewerFormatError)) throw error;
    onSkipped(error);
    return parseObject(text, "the keeper's state");
  }
}

/** Decodes the `ports` of a request or of the state, without duplicates and in a stable order. */
export function decodePorts(object: JSONObject): readonly PortRequest[] {
  return inOrder(listOf(object["ports"], "ports").map(decodePort));
}

export function decodePort(value: unknown): PortRequest {
  const { protocol, port, boundTo, sharer } = objectOf(value, "a port");
  const known = PORT_PROTOCOLS.find((one) => one === protocol);
  if (known === undefined) throw new InvalidParameterError(`unknown protocol ${String(protocol)}`);
  const request = { protocol: known, port: integerIn(port, "port", 1, 65_535) };
  if (boundTo === undefined) return request;
  return {
    ...request,
    boundTo: textsOf(boundTo, "boundTo").map(checkedNetworkOrInterface),
    ...(sharer === undefined ? {} : { sharer: integerIn(sharer, "sharer", 1, 65_535) }),
  };
}

/** An interface, an address or a network. */
function checkedNetworkOrInterface(word: string): string {
  const [, address = "", length = "0"] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(word) ?? [];
  const bytes = addressBytes(address);
  if (isLinkName(word) || (bytes !== undefined && Number(length) <= bytes.length * 8)) return word;
  throw new InvalidParameterError(`${word} is neither an interface nor a network`);
}

function inOrder(ports: readonly PortRequest[]): readonly PortRequest[] {
  const byKey = new Map(ports.map((port) => [reservationKey(port), port]));
  // A keeper up to 0.3.0 takes the last entry of a port, and its daemon knows only the service without a number.
  return [...byKey.values()].sort(
    (a, b) =>
      a.port - b.port || a.protocol.localeCompare(b.protocol) || (b.sharer ?? 0) - (a.sharer ?? 0),
  );
}

function decodeNetwork(value: unknown): KeeperNetwork {
  const object = objectOf(value, "a network");
  const { mtu, vni, subnets, encryptionOverhead: overhead } = object;
  return {
    networkID: stringField(object, "networkID"),
    ...(mtu === undefined ? {} : { mtu: integerIn(mtu, "mtu", MTU_MIN, MTU_MAX) }),
    ...(overhead === undefined
      ? {}
      : { encryptionOverhead: integerIn(overhead, "encryptionOverhead", 0, MTU_MAX) }),
    ...(vni === undefined ? {} : { vni: integerIn(vni, "vni", VNI_MIN, VNI_MAX) }),
    ...(subnets === undefined ? {} : { subnets: textsOf(subnets, "subnets") }),
  };
}

function decodeEndpoint(value: unknown): EndpointRecord {
  const object = objectOf(value, "an endpoint");
  const state = object["state"];
  if (state !== "created" && state !== "joined") {
    throw new InvalidParameterError(`unknown endpoint state ${String(state)}`);
  }
  const sandboxKey = optionalString(object, "sandboxKey");
  const addressIPv6 = optionalString(object, "addressIPv6");
  const { vni } = object;
  return {
    networkID: stringField(object, "networkID"),
    endpointID: stringField(object, "endpointID"),
    address: addressOf(stringField(object, "address")),
    link: stringField(object, "link"),
    state,
    gateway: object["gateway"] === true,
    ...defined({ sandboxKey, interfacePrefix: optionalString(object, "interfacePrefix") }),
    ...(addressIPv6 === undefined ? {} : { addressIPv6: addressIPv6Of(addressIPv6) }),
    ...(vni === undefined ? {} : { vni: integerIn(vni, "vni", VNI_MIN, VNI_MAX) }),
  };
}
