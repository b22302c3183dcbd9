/**
 * The state that lets the keeper answer the Engine and reserve ports after a restart, without asking the Engine
 * or the daemon.
 */

import * as v from "valibot";
import { type Json } from "../../base/data/decode.ts";
import { whole } from "../../base/data/every-field.ts";
import { type JsonParts, partsOf } from "../../base/data/json-parts.ts";
import {
  type FileFormat,
  formatFields,
  NewerFormatError,
  readFormatted,
} from "../../base/disk/file-format.ts";
import { addressBytes } from "../../base/net/ip-address.ts";
import { isLinkName } from "../../base/net/link-name.ts";
import {
  MTU_MAX,
  MTU_MIN,
  VNI_MAX,
  VNI_MIN,
} from "../../shared/cluster/networks/network-constants.ts";
import { PORT_PROTOCOLS } from "../../shared/cluster/objects/ports.ts";
import {
  addressIPv4,
  addressIPv6,
  anyText,
  decode,
  flag,
  integer,
  list,
  object,
  oneOf,
  optionalList,
  optionalText,
  parseObject,
  text,
  textThatIs,
  unlessEmpty,
} from "./json-fields.ts";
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
  /** The whole name, if the user has chosen one. */
  readonly interfaceName?: string;
}

export interface KeeperState {
  readonly networks: ReadonlyMap<string, KeeperNetwork>;
  readonly endpoints: ReadonlyMap<string, EndpointRecord>;
  readonly ports: readonly PortRequest[];
}

export const EMPTY_STATE: KeeperState = { networks: new Map(), endpoints: new Map(), ports: [] };

/** Format 2 adds overlay networks. Format 1 is a part of it. */
const FORMAT: FileFormat = { current: 2, since: "0.1.0", migrations: [(content) => content] };

const vni = v.exactOptional(integer(VNI_MIN, VNI_MAX));

const network = object({
  networkID: text,
  mtu: v.exactOptional(integer(MTU_MIN, MTU_MAX)),
  encryptionOverhead: v.exactOptional(integer(0, MTU_MAX)),
  vni,
  subnets: optionalList(anyText),
});

export const ENDPOINT_FIELDS = {
  networkID: text,
  endpointID: text,
  address: addressIPv4,
  addressIPv6: unlessEmpty(addressIPv6),
  link: text,
  vni,
  sandboxKey: optionalText,
  state: oneOf(["created", "joined"]),
};
const endpoint = object({
  ...ENDPOINT_FIELDS,
  gateway: flag,
  interfacePrefix: optionalText,
  interfaceName: optionalText,
});

export const PORT_FIELDS = {
  protocol: oneOf(PORT_PROTOCOLS),
  port: integer(1, 65_535),
  boundTo: optionalList(textThatIs("an interface or a network", isNetworkOrInterface)),
  sharer: v.exactOptional(integer(1, 65_535)),
};
const portRequest = object(PORT_FIELDS);

export function encodeState(state: KeeperState): JsonParts {
  const { ports } = state;
  const networks = [...state.networks.values()];
  const endpoints = [...state.endpoints.values()];
  return partsOf({ ...formatFields(FORMAT), networks, endpoints, ports });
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
  const content = contentOf(text, path, onSkipped);
  const readable = <T>(name: string, decodeOne: (value: unknown) => T): readonly T[] =>
    decode(list(v.unknown()), content[name], name).flatMap((value) => {
      try {
        return [decodeOne(value)];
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

function contentOf(text: string, path: string, onSkipped: (error: unknown) => void): Json {
  try {
    return readFormatted(path, text, FORMAT);
  } catch (error) {
    if (!(error instanceof NewerFormatError)) throw error;
    onSkipped(error);
    return parseObject(text, "the keeper's state");
  }
}

/** Decodes the `ports` of a request or of the state, without duplicates and in a stable order. */
export function decodePorts(body: Json): readonly PortRequest[] {
  return inOrder(decode(list(v.unknown()), body["ports"], "ports").map(decodePort));
}

/** Only a port with `boundTo` can be shared. */
export function decodePort(value: unknown): PortRequest {
  const request = whole<PortRequest>()(decode(portRequest, value, "a port"));
  const { sharer: _sharer, ...unshared } = request;
  return request.boundTo === undefined ? unshared : request;
}

/** An interface, an address or a network. */
function isNetworkOrInterface(word: string): boolean {
  const [, address = "", length = "0"] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(word) ?? [];
  const bytes = addressBytes(address);
  return isLinkName(word) || (bytes !== undefined && Number(length) <= bytes.length * 8);
}

function inOrder(ports: readonly PortRequest[]): readonly PortRequest[] {
  const byKey = new Map(ports.map((port) => [reservationKey(port), port]));
  return [...byKey.values()].sort(
    (a, b) =>
      a.port - b.port || a.protocol.localeCompare(b.protocol) || (b.sharer ?? 0) - (a.sharer ?? 0),
  );
}

function decodeNetwork(value: unknown): KeeperNetwork {
  return whole<KeeperNetwork>()(decode(network, value, "a network"));
}

function decodeEndpoint(value: unknown): EndpointRecord {
  return whole<EndpointRecord>()(decode(endpoint, value, "an endpoint"));
}
