/** The option `lookup` of UDP sockets whose addresses need no resolution. */
import { isOfIPv6 } from "../../base/net/ip-address.ts";

/**
 * Node.js's own lookup takes a turn of the event loop for each datagram. It also takes "fe80::1%br_lan" for a host's name
 * because of the underscore, and drops the link.
 */
export function noLookup(
  address: string,
  _options: unknown,
  callback: (error: null, address: string, family: number) => void,
): void {
  callback(null, address, isOfIPv6(address) ? 6 : 4);
}
