/** Encodes and decodes the values that the daemon shares with `forward.c`, in host byte order. Pure. */

import { endianness } from "node:os";
import { addressBytes, addressOfBytes, isOfIPv6 } from "../../../base/net/ip-address.ts";
import { macBytes } from "../../../base/net/mac-address.ts";
import { RESET_MS } from "../../../kernel/conntrack/closed-connections.ts";
import { type FlowCount, flowKey } from "../../../kernel/conntrack/flow-counts.ts";
import { AF_INET } from "../../../kernel/system/sockets.ts";
import { type MeshNode, type MeshProtocol, tunnelAddressOf } from "../../../shared/mesh/mesh.ts";
import { macOf } from "../../../shared/mesh/overlay-links.ts";
import type { MeshView } from "../desired/mesh-view.ts";

/** How often conntrack must see a packet of a UDP flow, and of one in its first two seconds. In seconds. */
const SHOWN_S = [30, 1] as const;
/** The default of nf_conntrack_tcp_timeout_unacknowledged. */
const AWAITING_S = 300;

const ADDRESS_BYTES = 16;
const IPV4_BITS = 32;
const BYTE_BITS = 8;

/** What struct mesh contains besides the view. */
export interface HostValues {
  /** Index of the VXLAN device. */
  readonly tunnel: number;
  /** The kernel's jiffies per second. */
  readonly hz: number;
  /** The first and last local port, which the VXLAN device uses as source ports. */
  readonly ports: readonly [first: number, last: number];
  /** How long conntrack keeps a UDP flow after a packet, and in its first two seconds. In seconds. */
  readonly udpKeptS: readonly [number, number];
  /** Whether the host has routing rules by packet mark. */
  readonly routesByMark: boolean;
}

/** struct mesh. */
export function meshValue(
  view: Pick<MeshView, "self" | "subnet" | "subnet6" | "dataPathPort" | "vni">,
  { tunnel, hz, ports: [first, last], udpKeptS, routesByMark }: HostValues,
): Buffer {
  const { self, subnet, subnet6, dataPathPort, vni } = view;
  // A host's own timeout may be shorter than the time between two packets for conntrack.
  const fresh = udpKeptS.map((keptS, flow) => keptS - Math.min(SHOWN_S[flow] ?? 0, keptS / 4));
  const seconds = [...fresh, RESET_MS / 1_000, AWAITING_S];
  return Buffer.concat([
    words(tunnel, ...seconds.map((time) => time * hz)),
    ...networkValue(subnet),
    ...networkValue(subnet6 ?? "::/128"),
    macBytes(macOf(self.overlayAddress)),
    bigEndian(2, dataPathPort),
    underlayOf(self) ?? Buffer.alloc(4),
    bigEndian(4, vni * (1 << BYTE_BITS)),
    Buffer.from(new Uint16Array([first, last - first]).buffer),
    words(Number(routesByMark)),
  ]);
}

function bigEndian(bytes: number, value: number): Buffer {
  const made = Buffer.alloc(bytes);
  made.writeUIntBE(value, 0, bytes);
  return made;
}

/** Undefined if it is an IPv6 address. */
function underlayOf(node: MeshNode): Buffer | undefined {
  const address = tunnelAddressOf(node);
  return isOfIPv6(address) ? undefined : addressBytes(address);
}

/**
 * Keys and values of the map `hosts`. Empty if the VXLAN device has to handle all packets, because they are encrypted or
 * use IPv6.
 */
export function hostsOf({
  self,
  peers,
  encrypted,
  tunnelBroken,
}: Pick<MeshView, "self" | "peers" | "encrypted" | "tunnelBroken">): ReadonlyMap<string, Buffer> {
  if (encrypted === true || tunnelBroken === true || underlayOf(self) === undefined)
    return new Map();
  return new Map(
    peers.flatMap((peer) => {
      const [overlay, underlay] = [addressBytes(peer.overlayAddress), underlayOf(peer)];
      if (overlay === undefined || underlay === undefined) return [];
      const zone = Buffer.from(new Uint16Array([peer.index]).buffer);
      const value = Buffer.concat([overlay.subarray(0, 2), zone, underlay]);
      return [[words(overlay.readUInt16BE(2)).toString("hex"), value]];
    }),
  );
}

/** The value of an empty slot in `hosts`. */
export const NO_HOST = Buffer.alloc(8);

/** An address and its mask. An IPv4 address has the first word. */
function networkValue(network: string): [Buffer, Buffer] {
  const [address = "", length = ""] = network.split("/");
  const bits = Number(length);
  const mask = Array.from(
    { length: isOfIPv6(address) ? ADDRESS_BYTES : IPV4_BITS / BYTE_BITS },
    (_, at) => {
      const set = Math.min(BYTE_BITS, Math.max(0, bits - at * BYTE_BITS));
      return 0xff & (0xff << (BYTE_BITS - set));
    },
  );
  const bytes = addressBytes(address) ?? Buffer.alloc(0);
  const masked = mask.map((byte, at) => byte & (bytes[at] ?? 0));
  return [addressValue(masked), addressValue(mask)];
}

function addressValue(bytes: Iterable<number>): Buffer {
  return Buffer.concat([Buffer.from([...bytes])], ADDRESS_BYTES);
}

/** Key and value of the map `entries` for a node that forwards clients here. */
export function entryOf({ index, overlayAddress }: Pick<MeshNode, "index" | "overlayAddress">) {
  return { key: words(index), value: addressBytes(overlayAddress) ?? Buffer.alloc(0) };
}

/** enum origin, by the program of a link. */
const ORIGINS = { weft_client: 1, weft_task: 2, weft_tunnel: 3 } as const;

/** Key and value of the map `links`. */
export function linkOf(index: number, program: keyof typeof ORIGINS): [string, Buffer] {
  return [words(index).toString("hex"), words(ORIGINS[program])];
}

/** The value for a removed node. */
export const NO_ENTRY = Buffer.alloc(4);

/** struct port_of_endpoint. */
const PORT_BYTES = 20;
/** struct carried, which exists for each processor: packets and bytes from and to the client. */
const CARRIED_WORDS = 4;
const U64_BYTES = 8;
export const TRAFFIC_KEY_BYTES = PORT_BYTES;

export function trafficValueBytes(processors: number): number {
  return processors * CARRIED_WORDS * U64_BYTES;
}

const PROTOCOLS: Readonly<Record<number, MeshProtocol>> = { 6: "tcp", 17: "udp" };

/** The endpoint's address in a key of the map `traffic`. */
export function endpointIn(key: Buffer): string {
  const bytes = key[PORT_BYTES - 1] === AF_INET ? 4 : ADDRESS_BYTES;
  return addressOfBytes(key.subarray(0, bytes)) ?? "";
}

/**
 * Traffic that the programs have forwarded between a port's clients and an endpoint. Conntrack counts the rest of the
 * same flows.
 */
export function carriedIn(key: Buffer, value: Buffer): FlowCount | undefined {
  const protocol = PROTOCOLS[key[ADDRESS_BYTES + 2] ?? 0];
  if (protocol === undefined) return undefined;
  const sums = [0, 0, 0, 0];
  for (let at = 0; at < value.length / U64_BYTES; at++) {
    const word = at * U64_BYTES;
    const number = IS_LITTLE ? value.readBigUInt64LE(word) : value.readBigUInt64BE(word);
    sums[at % CARRIED_WORDS] = (sums[at % CARRIED_WORDS] ?? 0) + Number(number);
  }
  const [receivedPackets = 0, sentPackets = 0, receivedBytes = 0, sentBytes = 0] = sums;
  return {
    key: flowKey(protocol, key.readUInt16BE(ADDRESS_BYTES), endpointIn(key)),
    isAnswered: false,
    receivedPackets,
    receivedBytes,
    sentPackets,
    sentBytes,
  };
}

const IS_LITTLE = endianness() === "LE";

function words(...values: readonly number[]): Buffer {
  return Buffer.from(new Uint32Array(values).buffer);
}
