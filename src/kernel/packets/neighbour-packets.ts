/** Packets that ask for an address on a LAN, and announce it: ARP (RFC 826, RFC 5227) and neighbour discovery (RFC 4861). Pure. */

import { addressOfBytes } from "../../base/net/ip-address.ts";
import { macBytes, macText } from "../../base/net/mac-address.ts";
import { bytesOf } from "./raw-packet.ts";

/** A packet shows that this machine has the address. */
export interface Sighting {
  readonly address: string;
  readonly mac: string;
}

const MAC_BYTES = 6;
/** Ethernet, IPv4, and the lengths of their addresses. */
const ARP_HEADER = Buffer.from([0, 1, 8, 0, MAC_BYTES, 4]);
const ARP_REQUEST = Buffer.from([0, 1]);
const ARP_BYTES = 28;

const SOLICITATION = 135;
const ADVERTISEMENT = 136;
const OVERRIDE = 0x20;
const SOURCE_MAC_OPTION = 1;
const TARGET_MAC_OPTION = 2;
const OPTIONS_AT = 24;
/** The lengths of options count in this unit. */
const OPTION_BYTES = 8;

export const ALL_NODES = "ff02::1";

/** No neighbour learns anything from the default sender. */
export function arpProbe(mac: string, address: string, sender = "0.0.0.0"): Buffer {
  return arpRequest(mac, sender, address);
}

export function arpAnnouncement(mac: string, address: string): Buffer {
  return arpRequest(mac, address, address);
}

function arpRequest(mac: string, sender: string, target: string): Buffer {
  const parts = [macBytes(mac), bytesOf(sender), Buffer.alloc(MAC_BYTES), bytesOf(target)];
  return Buffer.concat([ARP_HEADER, ARP_REQUEST, ...parts]);
}

/** The sender of a request or a reply. */
export function sightingInARP(packet: Buffer): Sighting | undefined {
  const isARP = packet.length >= ARP_BYTES && ARP_HEADER.equals(packet.subarray(0, 6));
  return isARP ? sighting(packet.subarray(14, 18), packet.subarray(8, 14)) : undefined;
}

/** An ICMPv6 message. The kernel writes its checksum. */
export function solicitation(mac: string, address: string): Buffer {
  return discovery([SOLICITATION, 0, 0, 0, 0], address, SOURCE_MAC_OPTION, mac);
}

export function advertisement(mac: string, address: string): Buffer {
  return discovery([ADVERTISEMENT, 0, 0, 0, OVERRIDE], address, TARGET_MAC_OPTION, mac);
}

function discovery(head: readonly number[], target: string, option: number, mac: string): Buffer {
  const parts = [bytesOf(target), Buffer.from([option, 1]), macBytes(mac)];
  return Buffer.concat([Buffer.from([...head, 0, 0, 0]), ...parts]);
}

/** The multicast group that the owner of the address has joined. */
export function solicitedNodes(address: string): string {
  const digits = bytesOf(address).subarray(13).toString("hex");
  return `ff02::1:ff${digits.slice(0, 2)}:${digits.slice(2)}`;
}

/** The target of an advertisement. The answer to a multicast solicitation always has its MAC address. */
export function sightingInICMPv6(message: Buffer): Sighting | undefined {
  if (message[0] !== ADVERTISEMENT) return undefined;
  for (let at = OPTIONS_AT; at + OPTION_BYTES <= message.length;) {
    if (message[at] === TARGET_MAC_OPTION) {
      return sighting(message.subarray(8, OPTIONS_AT), message.subarray(at + 2, at + OPTION_BYTES));
    }
    at += Math.max(1, message.readUInt8(at + 1)) * OPTION_BYTES;
  }
  return undefined;
}

function sighting(address: Buffer, mac: Buffer): Sighting {
  return { address: addressOfBytes(address) ?? "", mac: macText(mac) };
}
