/** The addresses at which a node answers a port that is bound to some networks or interfaces. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { isWithin } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { EVERY_ADDRESS } from "../../../shared/cluster/labels/address-values.ts";
import type { MeshNode, MeshService } from "../../../shared/mesh/mesh.ts";
import { addressesAt } from "../../datapath/index.ts";

/** The networks and interfaces to which a port is bound. Undefined if it answers at all addresses. */
export function bindingOf(boundTo: readonly string[]): readonly string[] | undefined {
  return boundTo.length === 0 || boundTo.includes(EVERY_ADDRESS) ? undefined : boundTo;
}

/**
 * The node's underlay address if it answers all of these ports. Otherwise its other addresses that do. A port is given by
 * its service's binding, or undefined for the node's default.
 */
export function answeredAt(
  node: MeshNode,
  ports: readonly (readonly string[] | undefined)[],
): readonly string[] {
  const { underlayAddress, addresses, publishDefault = [], interfaces = [] } = node;
  const byName = new Map(interfaces.map((one) => [one.name, one.addresses]));
  const bindings = ports
    .map((boundTo = publishDefault) => bindingOf(boundTo))
    .filter((binding) => binding !== undefined)
    .map((binding) => addressesAt(binding, byName));
  const isAnswered = (address: string) =>
    bindings.every((networks) => networks.some((network) => isWithin(address, network)));
  return isAnswered(underlayAddress) ? [underlayAddress] : addresses.filter(isAnswered);
}

/**
 * Binds a service's ports to its floating addresses too. Every node has them in its rules, so the next holder answers at
 * once. Other services stay the same objects.
 */
export const atFloatingAddresses = onceForEach((publishDefault: readonly string[]) => {
  const widened = onceForEach((service: MeshService): MeshService => {
    const ports = service.ports.map((port) => {
      const binding = bindingOf(port.boundTo ?? publishDefault);
      return binding === undefined
        ? port
        : { ...port, boundTo: withFloating(binding, service.floating) };
    });
    return { ...service, ports };
  });
  return (service: MeshService) => (service.floating === undefined ? service : widened(service));
});

/** The networks of a binding must not overlap. */
export function withFloating(
  binding: readonly string[],
  floating: readonly string[] = [],
): readonly string[] {
  const isCovered = (address: string) =>
    binding.some((word) => !isLinkName(word) && isWithin(address, word));
  return [...floating.filter((address) => !isCovered(address)), ...binding];
}
