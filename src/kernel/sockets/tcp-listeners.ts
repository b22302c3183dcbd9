/**
 * Lists the listening TCP sockets of a network namespace through the kernel's socket diagnosis (linux/inet_diag.h).
 * /proc/net/tcp has them too, but reading it walks the connections of the whole host, which takes milliseconds.
 */

import { dump } from "../netlink/dump.ts";
import { find, NLM_F_DUMP, request, uintOf } from "../netlink/message.ts";
import { NETLINK_SOCK_DIAG, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import { readU32, writeU32 } from "../system/byte-order.ts";
import { libc } from "../system/libc.ts";
import { inNetworkNamespace } from "../system/netns.ts";
import { AF_INET, AF_INET6, IPPROTO_TCP } from "../system/sockets.ts";
import {
  ANSWER_BYTES,
  REQUEST_BYTES,
  RQUEUE_AT,
  SOCK_DIAG_BY_FAMILY,
  STATES_AT,
} from "./socket-diag.ts";

const TCP_LISTEN = 10;
/** Offsets in struct inet_diag_msg. */
const PORT_AT = 4;
const ADDRESS_AT = 8;
const INET_DIAG_SKV6ONLY = 11;

export interface TCPListener {
  /** 4 or 16 bytes. */
  readonly address: Buffer;
  readonly port: number;
  /** The socket has the option IPV6_V6ONLY. */
  readonly isIPv6Only: boolean;
  /** The number of connections that the program has not accepted yet. */
  readonly waiting: number;
}

/** `namespace` is its file, and absent for that of this process. Throws if the kernel lacks `CONFIG_INET_DIAG`. */
export function tcpListeners(namespace?: string): readonly TCPListener[] {
  const fd = inNetworkNamespace(namespace, () => openNetlinkSocket(libc(), NETLINK_SOCK_DIAG));
  try {
    return [...listenersOf(fd, AF_INET), ...listenersOf(fd, AF_INET6)];
  } finally {
    libc().close(fd);
  }
}

function* listenersOf(fd: number, family: number): Generator<TCPListener> {
  const asked = { message: listRequest(family), what: "listening sockets" };
  for (const { bytes, bodies } of dump(fd, asked)) {
    for (const body of bodies) {
      const from = body.at + ADDRESS_AT;
      const attributes = { at: body.at + ANSWER_BYTES, end: body.end };
      yield {
        address: bytes.subarray(from, from + (family === AF_INET ? 4 : 16)),
        port: bytes.readUInt16BE(body.at + PORT_AT),
        isIPv6Only: uintOf(bytes, find(bytes, attributes, INET_DIAG_SKV6ONLY)) === 1,
        waiting: readU32(bytes, body.at + RQUEUE_AT),
      };
    }
  }
}

function listRequest(family: number): Buffer {
  const body = Buffer.alloc(REQUEST_BYTES);
  body.set([family, IPPROTO_TCP]);
  writeU32(body, 1 << TCP_LISTEN, STATES_AT);
  return request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, 0, [body]);
}
