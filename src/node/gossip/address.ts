/** An IP address and port at which a member receives gossip. On the wire: 4 or 16 bytes, and the port. */
import { withPort } from "../../base/net/host-port.ts";

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Normalized text of an address, for map keys and logs. */
export function addressText({ host, port }: Address): string {
  return withPort(host, port);
}

export function sameAddress(a: Address, b: Address): boolean {
  return a.port === b.port && a.host === b.host;
}
