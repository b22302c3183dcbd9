/** Opens netlink sockets. */
import { CallError, type Libc, libc } from "../system/libc.ts";
import { SOCK_CLOEXEC, SOCK_RAW } from "../system/sockets.ts";

export const AF_NETLINK = 16;
export const SOL_NETLINK = 270;
export const NETLINK_ROUTE = 0;
export const NETLINK_NETFILTER = 12;
export const NETLINK_GENERIC = 16;

/** The library, after a test socket has been opened. Throws if that fails. */
export function netlinkLibrary(protocol: number): Libc {
  const library = libc();
  library.close(openNetlinkSocket(library, protocol));
  return library;
}

/** The socket belongs to the thread's network namespace. */
export function openNetlinkSocket({ socket }: Libc, protocol: number): number {
  const fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol);
  if (fd < 0) throw new CallError("no netlink socket", fd);
  return fd;
}
