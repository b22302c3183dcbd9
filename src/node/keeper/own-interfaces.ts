/** The host's interfaces without floating addresses. Nothing may advertise those, or take them for the node's own. */
import { isOfIPv6, withoutPrefixLength } from "../../base/net/ip-address.ts";
import { thisHost } from "../../kernel/routes/this-host.ts";
import { readHeldFile } from "./held-file.ts";
import { HELD_FILE } from "./protocol.ts";

export interface InterfaceAddress {
  readonly address: string;
  /** The address with its prefix length. */
  readonly cidr: string;
  readonly family: "IPv4" | "IPv6";
  readonly isLoopback: boolean;
}

/** By name. An address with a label such as eth0:1 is an interface of its own. */
export type Interfaces = Readonly<Record<string, readonly InterfaceAddress[] | undefined>>;

export function ownInterfaces(): Interfaces {
  const held = new Set(readHeldFile(HELD_FILE).map(({ address }) => address));
  const interfaces = new Map<string, InterfaceAddress[]>();
  for (const { isLoopback, addresses } of thisHost.links()) {
    for (const { label, address: cidr } of addresses) {
      const address = withoutPrefixLength(cidr);
      const family = isOfIPv6(address) ? "IPv6" : "IPv4";
      const own = interfaces.get(label) ?? [];
      if (!held.has(address)) own.push({ address, cidr, family, isLoopback });
      interfaces.set(label, own);
    }
  }
  return Object.fromEntries(interfaces);
}
