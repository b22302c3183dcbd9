/**
 * Resolves interface names in a port's limits to the interface's present addresses, so that a new address needs no new
 * label. Pure.
 */

import { isWithin } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type { MeshPort } from "../../../shared/mesh/mesh.ts";
import type { MeshView } from "./mesh-view.ts";

/** Addresses by interface. The host has no other interfaces. */
export type InterfaceAddresses = ReadonlyMap<string, readonly string[]>;

/** Interfaces that the view's ports name. */
export function publishedInterfaces(view: MeshView): ReadonlySet<string> {
  const names = interfacesNamed(view.hostPorts);
  // In a loop, because there may be ten thousand services and few have such a limit.
  for (const { ports } of view.services) for (const name of interfacesNamed(ports)) names.add(name);
  return names;
}

/** Interfaces that these ports name. */
export function interfacesNamed(ports: readonly MeshPort[]): Set<string> {
  const names = new Set<string>();
  for (const { boundTo } of ports) {
    for (const word of boundTo ?? []) if (isLinkName(word)) names.add(word);
  }
  return names;
}

/** The view with addresses in place of interface names. Returns the same object if it names none. */
export function atAddresses(view: MeshView, interfaces: InterfaceAddresses): MeshView {
  if (publishedInterfaces(view).size === 0) return view;
  return {
    ...view,
    services: view.services.map((service) =>
      isAnyNamed(service.ports)
        ? { ...service, ports: service.ports.map((port) => withAddresses(port, interfaces)) }
        : service,
    ),
    hostPorts: view.hostPorts.map((port) => withAddresses(port, interfaces)),
  };
}

/** The networks, and the interfaces' addresses outside them. Empty if the host has none. */
export function addressesAt(
  words: readonly string[],
  interfaces: InterfaceAddresses,
): readonly string[] {
  const networks = words.filter((word) => !isLinkName(word));
  const addresses = words.filter(isLinkName).flatMap((name) => interfaces.get(name) ?? []);
  const isCovered = (address: string) => networks.some((network) => isWithin(address, network));
  return [...networks, ...new Set(addresses.filter((address) => !isCovered(address)))];
}

/** The reason why this host does not answer a port. Undefined if it can. */
export function missingAddressReason(
  { boundTo }: Pick<MeshPort, "boundTo">,
  interfaces: InterfaceAddresses,
): string | undefined {
  if (boundTo === undefined || addressesAt(boundTo, interfaces).length > 0) return undefined;
  const reasons = boundTo.map((name) =>
    interfaces.has(name) ? `interface ${name} has no address` : `no interface ${name}`,
  );
  return shortList(reasons);
}

function isAnyNamed(ports: readonly MeshPort[]): boolean {
  return ports.some(({ boundTo }) => boundTo?.some(isLinkName));
}

function withAddresses<Port extends MeshPort>(port: Port, interfaces: InterfaceAddresses): Port {
  const { boundTo } = port;
  if (boundTo?.some(isLinkName) !== true) return port;
  return { ...port, boundTo: addressesAt(boundTo, interfaces) };
}
