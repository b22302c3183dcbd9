/** Addresses with ports as text. An IPv6 address is in brackets. */
import { isOfIPv6 } from "./ip-address.ts";

/** "192.168.99.100:8080", "[fd00::1]:8080". */
export function withPort(host: string, port: number): string {
  return `${isOfIPv6(host) ? `[${host}]` : host}:${port}`;
}

/** The address in a result of `withPort`. */
export function hostOf(addr: string): string {
  return addr.slice(0, addr.lastIndexOf(":")).replace(/^\[|\]$/g, "");
}

/** The same port at another address. */
export function elsewhere(addr: string, host: string): string {
  return withPort(host, Number(addr.slice(addr.lastIndexOf(":") + 1)));
}

export const PORT_MAX = 65_535;
