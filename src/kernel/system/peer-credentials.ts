/** The process at the other end of a unix socket (SO_PEERCRED in unix(7)). */
import type { Socket } from "node:net";
import { libc } from "./libc.ts";
import { SOL_SOCKET } from "./sockets.ts";

const SO_PEERCRED = 17;

/** Undefined for a closed socket. */
export function peerOf(socket: Socket): { readonly pid: number; readonly uid: number } | undefined {
  const fd = (socket as { readonly _handle?: { readonly fd?: number } })._handle?.fd;
  const ucred = Buffer.alloc(12);
  if (fd === undefined || libc().getsockopt(fd, SOL_SOCKET, SO_PEERCRED, ucred) !== 0) {
    return undefined;
  }
  return { pid: ucred.readInt32LE(0), uid: ucred.readUInt32LE(4) };
}
