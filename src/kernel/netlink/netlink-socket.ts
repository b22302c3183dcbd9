/** Opens netlink sockets. */

import { close } from "node:fs";
import { constants } from "node:os";
import { SystemError } from "../../base/errors.ts";
import { writeU16, writeU32 } from "../system/byte-order.ts";
import { CallError, type Libc } from "../system/libc.ts";
import { AF_NETLINK, SOCK_CLOEXEC, SOCK_RAW } from "../system/sockets.ts";

export const SOL_NETLINK = 270;
export const NETLINK_ROUTE = 0;
export const NETLINK_SOCK_DIAG = 4;
export const NETLINK_NETFILTER = 12;
export const NETLINK_GENERIC = 16;
const NO_NETFILTER =
  "the kernel has no netlink interface to netfilter. Run 'modprobe nf_tables' as root; for a container, on its host";

/** The socket belongs to the thread's network namespace. */
export function openNetlinkSocket({ socket }: Libc, protocol: number): number {
  const fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol);
  if (fd === -constants.errno.EPROTONOSUPPORT && protocol === NETLINK_NETFILTER) {
    throw new SystemError(NO_NETFILTER);
  }
  if (fd < 0) throw new CallError("no netlink socket", fd);
  return fd;
}

/** Closes a netfilter socket on another thread. That call waits for the kernel's clean-up after any transaction. */
export function closeAside(fd: number): void {
  close(fd, () => {});
}

/** Port 0 lets the kernel choose one. `groups`: a bit for each group of events. Returns 0 or a negative errno. */
export function bindNetlinkSocket({ bind }: Libc, fd: number, port: number, groups = 0): number {
  // struct sockaddr_nl.
  const address = Buffer.alloc(12);
  writeU16(address, AF_NETLINK, 0);
  writeU32(address, port, 4);
  writeU32(address, groups, 8);
  return bind(fd, address);
}
