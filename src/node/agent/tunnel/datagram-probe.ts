/**
 * Checks whether this host's datagrams arrive through the tunnel. They go to an unused port of the peer, which refuses them. Some
 * links compute wrong checksums for a packet within a packet. Pings still pass, because software computes their checksums, but
 * the receiver drops TCP and UDP. So each datagram is sent twice: with a checksum from the kernel or the link, and without one,
 * which UDP allows. If only the second one is refused, checksums are wrong. If neither is, a firewall drops them silently and
 * the test has no result.
 */

import { constants } from "node:os";
import { type Clock, delay } from "../../../base/clock.ts";
import { CallError, libc } from "../../../kernel/system/libc.ts";
import {
  AF_INET,
  IPPROTO_IP,
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOCK_NONBLOCK,
  SOL_SOCKET,
  socketAddress,
} from "../../../kernel/system/sockets.ts";

const SO_NO_CHECK = 11;
/** Forbids fragmentation (ip(7)). */
const IP_MTU_DISCOVER = 10;
const IP_PMTUDISC_DO = 2;
/** IPv4 and UDP headers. */
const HEADERS_BYTES = 28;
/** TCP port service multiplexer. No host serves it over UDP. */
const UNUSED_PORT = 1;
/** The refusal arrives within a round trip. It is polled at this pace, for this long. */
const POLL_MS = 100;
const POLLS = 10;
/** Hosts send one refusal a second to each sender. */
const REFUSAL_MS = 1_100;

/** Sends a datagram with this many bytes of data, and resolves with whether the host refused it. */
export type AskRefusal = (address: string, checksum: boolean, bytes?: number) => Promise<boolean>;

/** Whether a packet of this length arrives with a right checksum, which proves the path. Rejects with the signal. */
export async function datagramArrives(
  address: string,
  packetBytes: number,
  clock: Clock,
  signal?: AbortSignal,
): Promise<boolean> {
  return await refusal(clock, signal)(address, true, packetBytes - HEADERS_BYTES);
}

/** Whether datagrams arrive with right checksums. Undefined if the test has no result. Rejects with the signal. */
export async function checksumsArrive(
  address: string,
  clock: Clock,
  signal?: AbortSignal,
  isRefused: AskRefusal = refusal(clock, signal),
): Promise<boolean | undefined> {
  if (await isRefused(address, true)) return true;
  await delay(clock, "checksum probe", REFUSAL_MS, signal);
  if (!(await isRefused(address, false))) return undefined;
  await delay(clock, "checksum probe", REFUSAL_MS, signal);
  return await isRefused(address, true);
}

function refusal(clock: Clock, signal: AbortSignal | undefined): AskRefusal {
  return async (address, checksum, bytes = 1) => {
    const { socket, setsockopt, connect, send, recv, close } = libc();
    const fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) throw new CallError("no socket", fd);
    try {
      setsockopt(fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_DO);
      if (!checksum) setsockopt(fd, SOL_SOCKET, SO_NO_CHECK, 1);
      if (connect(fd, socketAddress(address, UNUSED_PORT)) < 0) return false;
      if (send(fd, Buffer.alloc(bytes), 0) < 0) return false;
      for (let poll = 0; poll < POLLS; poll += 1) {
        await delay(clock, "checksum probe", POLL_MS, signal);
        if (recv(fd, Buffer.alloc(1), 0) !== -constants.errno.EAGAIN) return true;
      }
      return false;
    } finally {
      close(fd);
    }
  };
}
