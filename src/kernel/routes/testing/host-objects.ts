/** Addresses, links and routes as `thisHost` lists them. */
import type { HostRoute, ListedAddress, RunningLink } from "../network-objects.ts";

/** `address` has its prefix length. */
export function makeAddress(
  device: string,
  address: string,
  more: Partial<ListedAddress> = {},
): ListedAddress {
  const flags = { isSecondary: false, isDeprecated: false, isTentative: false, isPermanent: true };
  return { device, label: device, address, ...flags, ...more };
}

export function makeLink(name: string, ...cidrs: readonly string[]): RunningLink {
  const isLoopback = name === "lo";
  const addresses = cidrs.map((cidr) => makeAddress(name, cidr));
  const [index, mac] = [isLoopback ? 1 : 2, "00:00:00:00:00:00"];
  return { index, name, mac, isEthernet: !isLoopback, isLoopback, addresses };
}

/** A route without a link rejects its packets. */
export function makeRoute(cidr: string, ...devices: readonly string[]): HostRoute {
  const [network = "", length] = cidr.split("/");
  return { network, prefixLength: Number(length), isUnicast: devices.length > 0, devices };
}
