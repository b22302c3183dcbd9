/**
 * A reserved SCTP port: a bound socket that does not listen, so that the kernel refuses clients without a rule. The next
 * keeper binds the port as well before this one closes it, because Node.js cannot pass such a socket on.
 */

import { constants } from "node:os";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { type Libc, libc } from "../../../kernel/system/libc.ts";
import {
  AF_INET,
  AF_INET6,
  IPPROTO_SCTP,
  SO_REUSEPORT,
  SOCK_CLOEXEC,
  SOCK_STREAM,
  SOL_SOCKET,
  socketAddress,
} from "../../../kernel/system/sockets.ts";
import type { BoundSocket } from "./binder.ts";

const { EADDRINUSE, EACCES, EADDRNOTAVAIL, EAFNOSUPPORT, EPROTONOSUPPORT } = constants.errno;
/** Missing in Node.js's `os.constants.errno`. */
const ESOCKTNOSUPPORT = 94;
const CODES: Readonly<Record<number, string>> = {
  [EADDRINUSE]: "EADDRINUSE",
  [EACCES]: "EACCES",
  [EADDRNOTAVAIL]: "EADDRNOTAVAIL",
  [EAFNOSUPPORT]: "EAFNOSUPPORT",
};

/** Without SCTP in the kernel, no process can have the port, and there is nothing to bind. */
export async function bindSCTP(
  port: number,
  address: string,
  calls: Libc = libc(),
): Promise<BoundSocket> {
  const bound = bind(calls, port, address);
  if (bound < 0 && !isMissing(bound)) {
    const error = new Error(`cannot bind port ${port}/sctp: errno ${-bound}`);
    throw Object.assign(error, { code: CODES[-bound] });
  }
  return {
    address,
    socket: undefined,
    async close() {
      if (bound >= 0) calls.close(bound);
    },
  };
}

/** Whether this host's kernel has SCTP. It loads its module for the answer. */
export function hasSCTP(calls: Libc = libc()): boolean {
  const fd = calls.socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, IPPROTO_SCTP);
  if (fd >= 0) calls.close(fd);
  return !isMissing(fd);
}

function isMissing(answer: number): boolean {
  return [EPROTONOSUPPORT, ESOCKTNOSUPPORT].includes(-answer);
}

/** A file descriptor, or a negative errno. */
function bind(calls: Libc, port: number, address: string): number {
  const family = isOfIPv6(address) ? AF_INET6 : AF_INET;
  const fd = calls.socket(family, SOCK_STREAM | SOCK_CLOEXEC, IPPROTO_SCTP);
  if (fd < 0) return fd;
  calls.setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, 1);
  const answer = calls.bind(fd, socketAddress(address, port));
  if (answer === 0) return fd;
  calls.close(fd);
  return answer;
}
