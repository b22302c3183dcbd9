/**
 * Encodes and decodes WireGuard's generic netlink messages (linux/wireguard.h, linux/genetlink.h). Keys are 32 bytes in
 * base64, as `wg` shows them. Pure.
 */

import { addressBytes, addressOfBytes } from "../../base/net/ip-address.ts";
import {
  attribute,
  attributesIn,
  find,
  hostU16,
  hostU32,
  type Message,
  NLM_F_ACK,
  NLM_F_DUMP,
  nested,
  request,
  type Span,
  u8,
} from "../netlink/message.ts";
import { readU16, readU64 } from "../system/byte-order.ts";
import { AF_INET, AF_INET6, socketAddress } from "../system/sockets.ts";

const GENL_ID_CTRL = 16;
const CTRL_CMD_GETFAMILY = 3;
const CTRL_ATTR_FAMILY_ID = 1;
const CTRL_ATTR_FAMILY_NAME = 2;
/** Command, version and two unused bytes. */
const GENL_HEADER_BYTES = 4;

const WG_CMD_GET_DEVICE = 0;
const WG_CMD_SET_DEVICE = 1;
const WGDEVICE_A_IFNAME = 2;
const WGDEVICE_A_PRIVATE_KEY = 3;
const WGDEVICE_A_PUBLIC_KEY = 4;
const WGDEVICE_A_LISTEN_PORT = 6;
const WGDEVICE_A_PEERS = 8;
const WGPEER_A_PUBLIC_KEY = 1;
const WGPEER_A_FLAGS = 3;
const WGPEER_A_ENDPOINT = 4;
const WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL = 5;
const WGPEER_A_LAST_HANDSHAKE_TIME = 6;
const WGPEER_A_RX_BYTES = 7;
const WGPEER_A_TX_BYTES = 8;
const WGPEER_A_ALLOWEDIPS = 9;
const WGPEER_F_REMOVE_ME = 1;
const WGPEER_F_REPLACE_ALLOWEDIPS = 2;
const WGPEER_F_UPDATE_ONLY = 4;
const WGALLOWEDIP_A_FAMILY = 1;
const WGALLOWEDIP_A_IPADDR = 2;
const WGALLOWEDIP_A_CIDR_MASK = 3;

/** The configuration of a peer. */
export interface WireGuardPeer {
  /** Where its packets go. */
  readonly endpoint: string;
  readonly port: number;
  /** The only address that it may use inside the tunnel. */
  readonly allowed: string;
  /** Seconds between packets without content. 0 for none. */
  readonly keepalive: number;
}

/** A peer as the kernel has it. */
export interface KnownPeer extends WireGuardPeer {
  /** In seconds since 1970. 0 without a handshake. */
  readonly handshakeAt: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

export interface WireGuardDevice {
  readonly publicKey: string;
  readonly listenPort: number;
  /** By public key. */
  readonly peers: ReadonlyMap<string, KnownPeer>;
}

export interface DeviceChange {
  readonly privateKey?: Buffer;
  readonly listenPort?: number;
  readonly peers?: readonly PeerChange[];
}

export interface PeerChange {
  readonly publicKey: string;
  /** Undefined removes the peer. With the keepalive alone, the rest of a known peer stays. */
  readonly peer: WireGuardPeer | Pick<WireGuardPeer, "keepalive"> | undefined;
}

/** Asks for WireGuard's message type. The kernel loads the module for the answer. */
export function askFamily(sequence: number): Buffer {
  const name = attribute(CTRL_ATTR_FAMILY_NAME, Buffer.from("wireguard\0"));
  return request(GENL_ID_CTRL, NLM_F_ACK, sequence, [header(CTRL_CMD_GETFAMILY), name]);
}

/** Undefined for other messages. */
export function netlinkFamilyOf(bytes: Buffer, { type, body }: Message): number | undefined {
  if (type !== GENL_ID_CTRL) return undefined;
  const id = find(bytes, attributesOf(body), CTRL_ATTR_FAMILY_ID);
  return id && readU16(bytes, id.at);
}

export function askDevice(family: number, name: string, sequence: number): Buffer {
  return request(family, NLM_F_DUMP, sequence, [header(WG_CMD_GET_DEVICE), nameOf(name)]);
}

export function changeDevice(
  family: number,
  name: string,
  { privateKey, listenPort, peers }: DeviceChange,
  sequence: number,
): Buffer {
  const body = [header(WG_CMD_SET_DEVICE), nameOf(name)];
  const secret = privateKey && attribute(WGDEVICE_A_PRIVATE_KEY, privateKey);
  if (secret !== undefined) body.push(secret);
  if (listenPort !== undefined) body.push(hostU16(WGDEVICE_A_LISTEN_PORT, listenPort));
  if (peers !== undefined) body.push(nested(WGDEVICE_A_PEERS, peers.map(peerChange)));
  const message = request(family, NLM_F_ACK, sequence, body);
  secret?.fill(0);
  return message;
}

function peerChange({ publicKey, peer }: PeerChange): Buffer {
  const key = attribute(WGPEER_A_PUBLIC_KEY, Buffer.from(publicKey, "base64"));
  const flags = (value: number) => hostU32(WGPEER_A_FLAGS, value);
  if (peer === undefined) return nested(0, [key, flags(WGPEER_F_REMOVE_ME)]);
  const keepalive = hostU16(WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL, peer.keepalive);
  // The kernel drops packets while it replaces the allowed address.
  if (!("allowed" in peer)) return nested(0, [key, flags(WGPEER_F_UPDATE_ONLY), keepalive]);
  const { endpoint, port, allowed } = peer;
  const address = addressBytes(allowed) ?? Buffer.alloc(0);
  const isIPv4 = address.length === 4;
  return nested(0, [
    key,
    flags(WGPEER_F_REPLACE_ALLOWEDIPS),
    attribute(WGPEER_A_ENDPOINT, socketAddress(endpoint, port)),
    keepalive,
    nested(WGPEER_A_ALLOWEDIPS, [
      nested(0, [
        hostU16(WGALLOWEDIP_A_FAMILY, isIPv4 ? AF_INET : AF_INET6),
        attribute(WGALLOWEDIP_A_IPADDR, address),
        u8(WGALLOWEDIP_A_CIDR_MASK, address.length * 8),
      ]),
    ]),
  ]);
}

/** A device with many peers takes several messages. `before` is the result of the previous one. */
export function readDevice(
  bytes: Buffer,
  { body }: Message,
  before: WireGuardDevice | undefined,
): WireGuardDevice {
  const attributes = attributesOf(body);
  const publicKey = find(bytes, attributes, WGDEVICE_A_PUBLIC_KEY);
  const listenPort = find(bytes, attributes, WGDEVICE_A_LISTEN_PORT);
  const peers = new Map(before?.peers);
  for (const { value } of attributesIn(bytes, find(bytes, attributes, WGDEVICE_A_PEERS))) {
    const key = textOf(bytes, find(bytes, value, WGPEER_A_PUBLIC_KEY));
    // A peer that continues in the next message repeats its key only.
    if (!peers.has(key)) peers.set(key, readPeer(bytes, value));
  }
  return {
    publicKey: publicKey === undefined ? (before?.publicKey ?? "") : textOf(bytes, publicKey),
    listenPort:
      listenPort === undefined ? (before?.listenPort ?? 0) : readU16(bytes, listenPort.at),
    peers,
  };
}

function readPeer(bytes: Buffer, peer: Span): KnownPeer {
  const number = (type: number) => {
    const value = find(bytes, peer, type);
    return value === undefined ? 0 : readU64(bytes, value.at);
  };
  const keepalive = find(bytes, peer, WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL);
  const [first] = attributesIn(bytes, find(bytes, peer, WGPEER_A_ALLOWEDIPS));
  const allowed = find(bytes, first?.value, WGALLOWEDIP_A_IPADDR);
  return {
    ...endpointIn(bytes, find(bytes, peer, WGPEER_A_ENDPOINT)),
    allowed: (allowed && addressOfBytes(bytes.subarray(allowed.at, allowed.end))) ?? "",
    keepalive: keepalive === undefined ? 0 : readU16(bytes, keepalive.at),
    // The structure begins with the seconds.
    handshakeAt: number(WGPEER_A_LAST_HANDSHAKE_TIME),
    receivedBytes: number(WGPEER_A_RX_BYTES),
    sentBytes: number(WGPEER_A_TX_BYTES),
  };
}

/** From a struct sockaddr_in or sockaddr_in6. */
function endpointIn(bytes: Buffer, value: Span | undefined) {
  if (value === undefined) return { endpoint: "", port: 0 };
  const isIPv4 = readU16(bytes, value.at) === AF_INET;
  const address = isIPv4
    ? bytes.subarray(value.at + 4, value.at + 8)
    : bytes.subarray(value.at + 8, value.at + 24);
  return { endpoint: addressOfBytes(address) ?? "", port: bytes.readUInt16BE(value.at + 2) };
}

function textOf(bytes: Buffer, value: Span | undefined): string {
  return value === undefined ? "" : bytes.toString("base64", value.at, value.end);
}

function attributesOf({ at, end }: Span): Span {
  return { at: at + GENL_HEADER_BYTES, end };
}

function header(command: number): Buffer {
  return Buffer.from([command, 1, 0, 0]);
}

function nameOf(name: string): Buffer {
  return attribute(WGDEVICE_A_IFNAME, Buffer.from(`${name}\0`));
}
