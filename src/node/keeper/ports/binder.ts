/** Binds ports on the host. Tests replace it. */

import type { Socket } from "node:dgram";
import type { Server } from "node:net";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { PortRequest } from "../protocol.ts";

/** A TCP listener or a bound UDP socket, which one keeper can pass to another. */
export type PortSocket = Server | Socket;

/** Stands for all addresses of the host, IPv4 included. */
export const EVERYWHERE = "::";
export const ANY_IPV4 = "0.0.0.0";

export interface BoundSocket {
  readonly address: string;
  /** Undefined if it cannot be passed on. */
  readonly socket: PortSocket | undefined;
  /** Releases the address. Accepted connections continue. */
  close(): Promise<void>;
}

export interface Binder {
  /** Rejects with the system's error (`code` EADDRINUSE …) if another process has the port at this address. */
  bind(request: PortRequest, address: string): Promise<BoundSocket>;
  /** Takes over a socket that a previous keeper bound. Synchronous, so no client arrives in between. */
  adopt(request: PortRequest, socket: PortSocket): BoundSocket;
}

/** Whether the error means that the host lacks this address or its family. */
export function isAddressMissing(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === "EAFNOSUPPORT" || code === "EADDRNOTAVAIL";
}

/** The destination of proxied clients. The kernel's rules balance what the host sends there. */
export const PROXY_TARGET = "127.0.0.1";

/** The kernel forwards IPv4 clients. An IPv4 client that arrives here matched no rule. */
export function isIPv4Client(address: string | undefined): boolean {
  return address === undefined || !isOfIPv6(address) || address.startsWith("::ffff:");
}
