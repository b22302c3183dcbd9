/**
 * The sets and maps of this node's rules: members, reserved ports, access limits. Targets of published ports are in
 * served-ports.ts.
 */

import { byFamily, isOfIPv6 } from "../../../../base/net/ip-address.ts";
import { addressTypeOf, FAMILIES, type Family, suffixOf } from "../../../../kernel/nft/family.ts";
import { type ElementSet, setOf } from "../../../../kernel/nft/ruleset.ts";
import { ipv6Of } from "../../../../shared/mesh/ipv6.ts";
import {
  keyOfPort,
  type MeshEndpoint,
  type MeshPort,
  tunnelAddressOf,
  withoutSharer,
} from "../../../../shared/mesh/mesh.ts";
import type { MeshView, Topology } from "../mesh-view.ts";
import { endpointsByAddress, isReserved } from "../reachable-endpoints.ts";
import { targetPorts } from "../target-ports.ts";
import { recentRefusals, timeoutObject } from "./balance.ts";
import { zoneMap } from "./raw-chains.ts";
import { sharedPortSets } from "./shared-sets.ts";

const REFUSALS_MAX = 65_535;

/** The sets that follow services and their endpoints, by name. */
export function serviceSets(view: MeshView): [string, ElementSet][] {
  const { targets, proxied } = targetPorts(view);
  return [
    ["reserved_ports", setOf("type inet_proto . inet_service", reservedKeys(view))],
    ["awaited", setOf("type inet_proto . inet_service", awaitedKeys(view))],
    ...accessSets(view),
    ...(view.sharesPorts === true ? sharedPortSets(view) : []),
    ...bothFamilies("hairpin", ["ipv4_addr", "ipv4_addr"], hairpins(view)),
    ...bothFamilies("draining", ["ipv4_addr"], endpointAddresses(view, isDraining)),
    ...bothFamilies("targets", ["ipv4_addr", "inet_proto", "inet_service"], targets),
    ["proxied", setOf("type ipv4_addr . inet_service", proxied)],
  ];
}

/** The other sets, maps and timeouts, by name. */
export function fixedSets(view: Topology): [string, ElementSet][] {
  return [
    ...bothFamilies("peers", ["ipv4_addr"], view.peers.map(tunnelAddressOf)),
    zoneMap(view),
    ...bothFamilies("own_hosts", ["ipv4_addr", "ipv4_addr"], ownHosts(view)),
    ...FAMILIES.map((family) => timeoutObject(family)),
    ...FAMILIES.map((family): [string, ElementSet] => [
      `refusals${suffixOf(family)}`,
      refusals(family),
    ]),
  ];
}

function refusals(family: Family): ElementSet {
  const end = `${addressTypeOf(family)} . inet_service`;
  return recentRefusals(`type ${end} . ${end}`, REFUSALS_MAX);
}

/**
 * Access limits of ports: two sets for each kind of limit, for any number of services. Only for reserved ports, because
 * a process of the host may use any other.
 */
function accessSets(view: MeshView): [string, ElementSet][] {
  const ports = [...view.hostPorts, ...view.services.flatMap((service) => service.ports)].filter(
    (port) => isReserved(view, port),
  );
  const pair = (
    limited: string,
    allowed: string,
    networksOf: (port: MeshPort) => readonly string[] | undefined,
  ): [string, ElementSet][] => {
    const limits = ports
      .filter((port) => networksOf(port) !== undefined)
      .map((port) => ({
        key: `${port.protocol} . ${port.publishedPort}`,
        networks: networksOf(port) ?? [],
      }));
    const elements = (family: "ipv4" | "ipv6") =>
      limits.flatMap(({ key, networks }) =>
        byFamily(networks)[family].map((one) => `${key} . ${one}`),
      );
    const type = (address: string) => `type inet_proto . inet_service . ${address}; flags interval`;
    return [
      [
        limited,
        setOf(
          "type inet_proto . inet_service",
          limits.map(({ key }) => key),
        ),
      ],
      [allowed, setOf(type("ipv4_addr"), elements("ipv4"))],
      [`${allowed}6`, setOf(type("ipv6_addr"), elements("ipv6"))],
    ];
  };
  return [
    ...pair("restricted", "allowed", (port) => (isOwn(port) ? port.allowedSources : undefined)),
    ...pair("bound", "bound_to", (port) => port.boundTo),
  ];
}

/** `reservedPorts` has keys such as "tcp/8080". */
function reservedKeys(view: MeshView): string[] {
  return [...view.reservedPorts].map((key) => withoutSharer(key).replace("/", " . "));
}

/** The clients and the waits of a shared port depend on the address, and are in shared-sets.ts. */
function isOwn({ sharer }: MeshPort): boolean {
  return sharer === undefined;
}

/** Only reserved ports. A process of the host may use any other. */
function awaitedKeys({ hostPorts, services, reservedPorts }: MeshView): string[] {
  const ports = [
    ...hostPorts.filter(({ awaited }) => awaited === true),
    ...services.flatMap((service) => (service.awaited === true ? service.ports : [])),
  ];
  return ports
    .filter((port) => isOwn(port) && reservedPorts.has(keyOfPort(port)))
    .map(({ protocol, publishedPort }) => `${protocol} . ${publishedPort}`);
}

/** Each member's own addresses with the next hop to that member, IPv4 and IPv6. */
function ownHosts({ peers, subnet, subnet6 }: Topology): string[] {
  return peers.flatMap((peer) => {
    const { addresses, underlayAddress, overlayAddress } = peer;
    const overlay6 = subnet6 === undefined ? undefined : ipv6Of(subnet6, subnet, overlayAddress);
    const own = new Set([...addresses, underlayAddress, tunnelAddressOf(peer), overlayAddress]);
    if (overlay6 !== undefined) own.add(overlay6);
    return [...own].flatMap((address) => {
      const nextHop = isOfIPv6(address) ? overlay6 : overlayAddress;
      return nextHop === undefined ? [] : [`${address} . ${nextHop}`];
    });
  });
}

function hairpins(view: MeshView): string[] {
  return endpointAddresses(view).map((address) => `${address} . ${address}`);
}

function isDraining({ state }: MeshEndpoint): boolean {
  return state === "draining";
}

/** IPv4 and IPv6. */
function endpointAddresses(
  view: MeshView,
  isWanted: (endpoint: MeshEndpoint) => boolean = () => true,
): string[] {
  const { subnet, subnet6 } = view;
  const found: string[] = [];
  for (const endpoint of endpointsByAddress(view).values()) {
    if (!isWanted(endpoint)) continue;
    const { address, ipv6Ports } = endpoint;
    found.push(address);
    if (subnet6 !== undefined && ipv6Ports !== undefined)
      found.push(ipv6Of(subnet6, subnet, address));
  }
  return found;
}

/** One set for each address family. */
function bothFamilies(
  name: string,
  types: readonly string[],
  keys: readonly string[],
): [string, ElementSet][] {
  const type = `type ${types.join(" . ")}`;
  const { ipv4, ipv6 } = byFamily(keys);
  return [
    [name, setOf(type, ipv4)],
    [`${name}6`, setOf(type.replaceAll("ipv4", "ipv6"), ipv6)],
  ];
}
