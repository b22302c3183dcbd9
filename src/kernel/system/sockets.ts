/** Constants and structs of the kernel's socket calls, for Linux on x86 and ARM. */

import { assert } from "../../base/assert.ts";
import { addressBytes } from "../../base/net/ip-address.ts";
import { writeU16, writeU32 } from "./byte-order.ts";

export type TransportProtocol = "tcp" | "udp" | "sctp";

export const AF_UNSPEC = 0;
export const AF_INET = 2;
export const AF_BRIDGE = 7;
export const AF_INET6 = 10;
export const AF_NETLINK = 16;
export const AF_PACKET = 17;

export const IPPROTO_IP = 0;
export const IPPROTO_ICMP = 1;
export const IPPROTO_TCP = 6;
export const IPPROTO_UDP = 17;
export const IPPROTO_IPV6 = 41;
export const IPPROTO_ICMPV6 = 58;
export const IPPROTO_SCTP = 132;
export const IPPROTO_RAW = 255;
export const TRANSPORT_PROTOCOLS: Readonly<Record<number, TransportProtocol>> = {
  [IPPROTO_TCP]: "tcp",
  [IPPROTO_UDP]: "udp",
  [IPPROTO_SCTP]: "sctp",
};

export const SOCK_STREAM = 1;
export const SOCK_DGRAM = 2;
export const SOCK_RAW = 3;
export const SOCK_NONBLOCK = 0o4000;
export const SOCK_CLOEXEC = 0o2000000;
export const SOL_SOCKET = 1;
export const SO_REUSEPORT = 15;
export const SO_RCVBUFFORCE = 33;
export const MSG_DONTWAIT = 0x40;

const IPV4_BYTES = 4;
const SOCKADDR_IN_BYTES = 16;
const SOCKADDR_IN6_BYTES = 28;

/** A struct sockaddr_in or sockaddr_in6. `scope` is the index of a link-local address' link. */
export function socketAddress(address: string, port = 0, scope = 0): Buffer {
  const bytes = addressBytes(address);
  assert(bytes !== undefined, `${address} is no address`);
  const isIPv4 = bytes.length === IPV4_BYTES;
  const made = Buffer.alloc(isIPv4 ? SOCKADDR_IN_BYTES : SOCKADDR_IN6_BYTES);
  const family = isIPv4 ? AF_INET : AF_INET6;
  // The family and the scope are in the host's byte order, the rest in the network's.
  writeU16(made, family, 0);
  made.writeUInt16BE(port, 2);
  bytes.copy(made, isIPv4 ? 4 : 8);
  if (isIPv4) return made;
  writeU32(made, scope, 24);
  return made;
}
