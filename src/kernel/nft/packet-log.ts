/**
 * Reads packets that a rule has logged (`log group N`). The kernel passes each group to one process
 * (linux/netfilter/nfnetlink_log.h).
 */

import { SystemError } from "../../base/errors.ts";
import { errnosOf } from "../netlink/answers.ts";
import {
  attribute,
  find,
  messagesIn,
  NLM_F_ACK,
  networkU32,
  request,
  u8,
  uintOf,
} from "../netlink/message.ts";
import {
  closeAside,
  NETLINK_NETFILTER,
  openNetlinkSocket,
  SOL_NETLINK,
} from "../netlink/netlink-socket.ts";
import { type Libc, libc } from "../system/libc.ts";
import type { Within } from "../system/netns.ts";
import { MSG_DONTWAIT, SO_RCVBUFFORCE, SOL_SOCKET } from "../system/sockets.ts";

const NFNL_SUBSYS_ULOG = 4;
const NFULNL_MSG_PACKET = 0;
const NFULNL_MSG_CONFIG = 1;
const NFULA_CFG_CMD = 1;
const NFULNL_CFG_CMD_BIND = 1;
const NFULA_CFG_MODE = 2;
const NFULNL_COPY_PACKET = 2;
const NFULA_CFG_NLBUFSIZ = 3;
const NFULA_CFG_QTHRESH = 5;
const NFULA_IFINDEX_INDEV = 4;
const NFULA_PAYLOAD = 9;
const NFULA_HWHEADER = 16;
/** struct nfgenmsg, which comes before the attributes. */
const HEADER_BYTES = 4;

const NETLINK_NO_ENOBUFS = 5;
/** Buffer for unread packets. The kernel doubles it for its own data. When it is full, packets are not logged. */
const WAITING_BYTES_MAX = 512 * 1_024;
/** The longest packet of the kernel. It sends one per message. */
const MESSAGE_BYTES_MAX = 66_000;
/** Makes messages as long as their packet, instead of a page. */
const MESSAGE_BYTES_MIN = 128;

const NOTHING = { at: 0, end: 0 };
/** Shared by the logs of all namespaces. */
const answer = Buffer.alloc(MESSAGE_BYTES_MAX);

export interface LoggedPacket {
  /** From the IP header on. */
  readonly packet: Buffer;
  /** Index of the incoming link. 0 for packets of local processes. */
  readonly link: number;
  /** The bytes before the IP header. */
  readonly linkHeader: Buffer;
}

export class PacketLog {
  readonly #libc: Libc;
  readonly #fd: number;

  /**
   * Reads the network namespace in which `within` runs its work. Throws if the kernel does not support it, or if
   * another process reads the group.
   */
  constructor(within: Within, group: number) {
    this.#libc = libc();
    this.#fd = within(() => openNetlinkSocket(this.#libc, NETLINK_NETFILTER));
    try {
      this.#libc.setsockopt(this.#fd, SOL_SOCKET, SO_RCVBUFFORCE, WAITING_BYTES_MAX);
      this.#libc.setsockopt(this.#fd, SOL_NETLINK, NETLINK_NO_ENOBUFS, 1);
      this.#configure(group, [
        [u8(NFULA_CFG_CMD, NFULNL_CFG_CMD_BIND)],
        // Copies whole packets, and sends each at once.
        [attribute(NFULA_CFG_MODE, Buffer.from([0, 0, 0, 0, NFULNL_COPY_PACKET, 0]))],
        [networkU32(NFULA_CFG_NLBUFSIZ, MESSAGE_BYTES_MIN), networkU32(NFULA_CFG_QTHRESH, 1)],
      ]);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Packets since the last call, in their order. */
  take(): LoggedPacket[] {
    const packets: LoggedPacket[] = [];
    for (;;) {
      const length = this.#libc.recv(this.#fd, answer, MSG_DONTWAIT);
      if (length <= 0) return packets;
      for (const { type, body } of messagesIn(answer.subarray(0, length))) {
        if (type !== ((NFNL_SUBSYS_ULOG << 8) | NFULNL_MSG_PACKET)) continue;
        const attributes = { at: body.at + HEADER_BYTES, end: body.end };
        const bytesOf = (kind: number): Buffer => {
          const { at, end } = find(answer, attributes, kind) ?? NOTHING;
          return Buffer.from(answer.subarray(at, end));
        };
        packets.push({
          packet: bytesOf(NFULA_PAYLOAD),
          link: uintOf(answer, find(answer, attributes, NFULA_IFINDEX_INDEV)),
          linkHeader: bytesOf(NFULA_HWHEADER),
        });
      }
    }
  }

  close(): void {
    closeAside(this.#fd);
  }

  #configure(group: number, steps: readonly (readonly Buffer[])[]): void {
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt16BE(group, 2);
    for (const [sequence, attributes] of steps.entries()) {
      const type = (NFNL_SUBSYS_ULOG << 8) | NFULNL_MSG_CONFIG;
      const message = request(type, NLM_F_ACK, sequence, [header, ...attributes]);
      this.#libc.send(this.#fd, message, 0);
      const [errno] = errnosOf(this.#libc, this.#fd, [sequence]);
      if (errno !== 0) throw new SystemError(`packets cannot be logged: errno ${errno}`);
    }
  }
}
