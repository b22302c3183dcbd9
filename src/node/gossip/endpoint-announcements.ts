/**
 * Each node's announcement about its own endpoints: which are ready before the managers know it, which are draining,
 * and which are gone. All others are as the managers assigned them.
 *
 * A node's announcement is complete and has a version. The newest one wins, so order, loss and repetition do not
 * matter. It covers only endpoints that a manager assigned to that node.
 */
import { createHash } from "node:crypto";
import { PORT_MAX } from "../../base/net/host-port.ts";
import { addressBytes, addressOfBytes } from "../../base/net/ip-address.ts";
import { VNI_MAX } from "../../shared/cluster/networks/network-constants.ts";
import type { PortProtocol } from "../../shared/cluster/objects/ports.ts";
import { Fields, NAME_BYTES_MAX, textOfBytes } from "./messages.ts";
import { DecodeError, type Packed, PackedReader, packFields } from "./msgpack.ts";

/** In order of importance: when there is not room for all, the first ones are announced. */
export const ANNOUNCED_STATES = ["gone", "draining", "ready"] as const;
export type AnnouncedState = (typeof ANNOUNCED_STATES)[number];

/** The protocols in an endpoint's list of ports. Receivers refuse any other there. SCTP ports have a field of their own. */
const PACKED_PROTOCOLS = ["tcp", "udp"] as const;

/** One endpoint as its own node sees it. */
export interface AnnouncedEndpoint {
  readonly taskID: string;
  /** Gone: does not exist. Draining: keeps its connections. Ready: accepts new ones. */
  readonly state: AnnouncedState;
  /** Its addresses with the VXLAN identifier of their networks. Empty for a gone endpoint. */
  readonly addresses: readonly EndpointAddress[];
  /** Host-mode ports that it really has. */
  readonly ports: readonly EndpointPort[];
  /** Target ports that it also serves over IPv6, such as "tcp/80". */
  readonly ipv6Ports: readonly string[];
}

export interface EndpointAddress {
  readonly vni: number;
  readonly address: string;
}

export interface EndpointPort {
  readonly protocol: PortProtocol;
  readonly publishedPort: number;
  readonly targetPort: number;
}

/** One node's announcement of its own endpoints. */
export interface EndpointAnnouncement {
  readonly node: string;
  /** Grows with each start of the node's daemon: the clock's milliseconds, or more if the clock went back. */
  readonly epoch: number;
  readonly version: number;
  readonly endpoints: readonly AnnouncedEndpoint[];
  /** Its claims on floating addresses, which `node/floating` encodes. */
  readonly claims?: Buffer;
}

export type AnnouncementTable = ReadonlyMap<string, EndpointAnnouncement>;

/** Further endpoints are not announced. Other nodes know their state from the managers. */
export const ENDPOINTS_MAX = 256;
/** Limits for one endpoint. Further addresses and ports are not announced. */
const ADDRESSES_MAX = 16;
const PORTS_MAX = 32;
/** Longer claims make an announcement invalid. */
const CLAIMS_BYTES_MAX = 32_768;
/** A longer announcement does not fit into a packet. Then digests differ, and an exchange transfers it. */
export const ANNOUNCEMENT_BYTES_MAX = 1_200;
/**
 * Nodes whose announcements are kept. At the limit, a new node is known from the managers' assignments only.
 */
const ANNOUNCING_NODES_MAX = 10_000;
/** Length of the table's hash. Two different tables have the same one with a probability of 2⁻⁶⁴. */
export const TABLE_HASH_BYTES = 8;

/** The table with this announcement. Returns the same table if the announcement is not newer. */
export function mergeAnnouncement(
  table: AnnouncementTable,
  announcement: EndpointAnnouncement,
): AnnouncementTable {
  const known = table.get(announcement.node);
  if (known === undefined ? table.size >= ANNOUNCING_NODES_MAX : !isNewer(announcement, known))
    return table;
  return new Map(table).set(announcement.node, announcement);
}

/**
 * Whether `announcement` is the later announcement of the same node. If both have the same version, every node chooses the one
 * with the greater bytes.
 */
export function isNewer(announcement: EndpointAnnouncement, than: EndpointAnnouncement): boolean {
  if (announcement.epoch !== than.epoch) return announcement.epoch > than.epoch;
  if (announcement.version !== than.version) return announcement.version > than.version;
  const order = Buffer.compare(encodeCommon(announcement), encodeCommon(than));
  return (order || Buffer.compare(encodeAnnouncement(announcement), encodeAnnouncement(than))) > 0;
}

/** The endpoints that are announced, in a fixed order, so that the same facts give the same announcement. */
export function boundedEndpoints(
  endpoints: readonly AnnouncedEndpoint[],
): readonly AnnouncedEndpoint[] {
  const rank = ({ state }: AnnouncedEndpoint) => ANNOUNCED_STATES.indexOf(state);
  return endpoints
    .toSorted((a, b) => rank(a) - rank(b) || (a.taskID < b.taskID ? -1 : 1))
    .slice(0, ENDPOINTS_MAX)
    .map((endpoint) => ({
      ...endpoint,
      addresses: endpoint.addresses.slice(0, ADDRESSES_MAX),
      ports: endpoint.ports.slice(0, PORTS_MAX),
      ipv6Ports: endpoint.ipv6Ports.slice(0, PORTS_MAX),
    }));
}

/**
 * Equal on nodes with equal tables, in whatever order the announcements arrived. It leaves SCTP ports and claims out. A change
 * of that would make nodes of different versions exchange their tables all the time.
 */
export function hashOfAnnouncements(all: Iterable<EndpointAnnouncement>): Buffer {
  const sum = Buffer.alloc(TABLE_HASH_BYTES);
  for (const announcement of all) {
    const hash = createHash("sha256").update(encodeCommon(announcement)).digest();
    for (let at = 0; at < sum.length; at++) sum[at] = (sum[at] ?? 0) ^ (hash[at] ?? 0);
  }
  return sum;
}

export function encodeAnnouncement(announcement: EndpointAnnouncement): Buffer {
  const sctp = announcement.endpoints.flatMap(({ ports, ipv6Ports }, index) => {
    const [own, own6] = [ports.filter(isSCTP), ipv6Ports.filter(isSCTPKey)];
    if (own.length + own6.length === 0) return [];
    const published = own.map((port) => [port.publishedPort, port.targetPort]);
    return [[index, published, own6.map((key) => Number(key.slice(SCTP_KEY.length)))]];
  });
  return packFields({
    ...commonFields(announcement),
    Floating: announcement.claims,
    SCTP: sctp.length === 0 ? undefined : sctp,
  });
}

/** Without SCTP ports and claims. */
function encodeCommon(announcement: EndpointAnnouncement): Buffer {
  return packFields(commonFields(announcement));
}

function commonFields({ node, epoch, version, endpoints }: EndpointAnnouncement) {
  return { Endpoints: endpoints.map(packEndpoint), Epoch: epoch, Node: node, Version: version };
}

const SCTP_KEY = "sctp/";

function isSCTP({ protocol }: EndpointPort): boolean {
  return protocol === "sctp";
}

function isSCTPKey(key: string): boolean {
  return key.startsWith(SCTP_KEY);
}

/** Reads consecutive announcements. Throws DecodeError. */
export function decodeAnnouncements(bytes: Buffer): EndpointAnnouncement[] {
  const reader = new PackedReader(bytes);
  const all: EndpointAnnouncement[] = [];
  while (reader.left > 0) {
    if (all.length >= ANNOUNCING_NODES_MAX)
      throw new DecodeError("too many nodes in one announcement");
    const fields = Fields.read(reader);
    all.push({
      node: fields.text("Node"),
      epoch: fields.count("Epoch"),
      version: fields.count("Version"),
      endpoints: withSCTP(
        fields.list("Endpoints", ENDPOINTS_MAX).map(endpointOf),
        fields.has("SCTP") ? fields.list("SCTP", ENDPOINTS_MAX) : [],
      ),
      ...(fields.has("Floating") && { claims: fields.bytes("Floating", CLAIMS_BYTES_MAX) }),
    });
  }
  return all;
}

function withSCTP(
  endpoints: readonly AnnouncedEndpoint[],
  sctp: readonly Packed[],
): readonly AnnouncedEndpoint[] {
  const all = [...endpoints];
  for (const each of sctp) {
    const [index, published, served] = listOf(each, 3);
    const at = numberOf(index, ENDPOINTS_MAX);
    const endpoint = all[at];
    if (endpoint === undefined) throw new DecodeError("SCTP ports have no endpoint");
    const ports = listOf(published, PORTS_MAX).map((port): EndpointPort => {
      const [publishedPort, targetPort] = listOf(port, 2);
      return {
        protocol: "sctp",
        publishedPort: numberOf(publishedPort, PORT_MAX),
        targetPort: numberOf(targetPort, PORT_MAX),
      };
    });
    const keys = listOf(served, PORTS_MAX).map((port) => `${SCTP_KEY}${numberOf(port, PORT_MAX)}`);
    all[at] = {
      ...endpoint,
      ports: [...endpoint.ports, ...ports],
      ipv6Ports: [...endpoint.ipv6Ports, ...keys],
    };
  }
  return all;
}

function packEndpoint({ taskID, state, addresses, ports, ipv6Ports }: AnnouncedEndpoint): Packed {
  return [
    Buffer.from(taskID),
    ANNOUNCED_STATES.indexOf(state),
    addresses.map(({ vni, address }) => [vni, addressBytes(address) ?? Buffer.alloc(0)]),
    ports.flatMap(({ protocol, publishedPort, targetPort }) =>
      protocol === "sctp" ? [] : [[PACKED_PROTOCOLS.indexOf(protocol), publishedPort, targetPort]],
    ),
    ipv6Ports.filter((key) => !isSCTPKey(key)).map((key) => Buffer.from(key)),
  ];
}

function endpointOf(packed: Packed): AnnouncedEndpoint {
  const [id, state, addresses, ports, ipv6Ports] = listOf(packed, 5);
  if (!(id instanceof Uint8Array) || id.length > NAME_BYTES_MAX) {
    throw new DecodeError("an endpoint has no task ID");
  }
  return {
    taskID: textOfBytes(id, "a task's ID"),
    state: oneOf(ANNOUNCED_STATES, state),
    addresses: listOf(addresses, ADDRESSES_MAX).map(endpointAddressOf),
    ports: listOf(ports, PORTS_MAX).map(portOf),
    ipv6Ports: listOf(ipv6Ports, PORTS_MAX).map(portKeyOf),
  };
}

function endpointAddressOf(packed: Packed): EndpointAddress {
  const [vni, bytes] = listOf(packed, 2);
  const address = bytes instanceof Uint8Array ? addressOfBytes(bytes) : undefined;
  if (address === undefined) throw new DecodeError("an endpoint's address is invalid");
  return { vni: numberOf(vni, VNI_MAX), address };
}

function portOf(packed: Packed): EndpointPort {
  const [protocol, publishedPort, targetPort] = listOf(packed, 3);
  return {
    protocol: oneOf(PACKED_PROTOCOLS, protocol),
    publishedPort: numberOf(publishedPort, PORT_MAX),
    targetPort: numberOf(targetPort, PORT_MAX),
  };
}

function portKeyOf(packed: Packed): string {
  const key = packed instanceof Uint8Array ? Buffer.from(packed).toString("latin1") : "";
  const [, port = ""] = /^(?:tcp|udp)\/(\d{1,5})$/.exec(key) ?? [];
  if (port === "" || Number(port) > PORT_MAX)
    throw new DecodeError("an endpoint's port is invalid");
  return key;
}

function listOf(packed: Packed | undefined, lengthMax: number): readonly Packed[] {
  if (Array.isArray(packed) && packed.length <= lengthMax) return packed as readonly Packed[];
  throw new DecodeError("a part of an endpoint is not a list, or too long");
}

function oneOf<T>(all: readonly T[], index: Packed | undefined): T {
  const found = typeof index === "number" ? all[index] : undefined;
  if (found === undefined) throw new DecodeError("an endpoint has an unknown state");
  return found;
}

function numberOf(packed: Packed | undefined, max: number): number {
  const isNumber = typeof packed === "number" && Number.isInteger(packed);
  if (isNumber && packed >= 0 && packed <= max) return packed;
  throw new DecodeError("an endpoint has an invalid number");
}
