/** Derives the datapath's input from the mesh and the keeper's endpoints. Pure. */

import { isIP } from "node:net";
import { defined, present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import type { PortProblem } from "../../../shared/cluster/objects.ts";
import {
  hasSharedPort,
  ingressOf,
  keyOfPort,
  type Mesh,
  type MeshNode,
  type MeshPort,
  type MeshService,
  overlaysOf,
  tunnelAddressOf,
} from "../../../shared/mesh/mesh.ts";
import {
  type HostPort,
  type InterfaceAddresses,
  type LocalLink,
  type MeshView,
  missingAddressReason,
  type NodeNAT,
  type OverlayLink,
} from "../../datapath/index.ts";
import type { KeeperEndpoint } from "../../keeper/protocol.ts";
import { atFloatingAddresses, bindingOf } from "./bound-addresses.ts";
import { endpointsOnNode, onNode } from "./on-node.ts";
import { withSharers } from "./port-sharers.ts";

export interface MeshFacts {
  readonly nodeID: string;
  readonly mesh: Mesh;
  readonly hostPorts: readonly HostPort[];
  readonly endpoints: readonly KeeperEndpoint[];
  readonly reservedPorts: ReadonlySet<string>;
  /**
   * The networks and interfaces at whose addresses published ports answer, unless a service names others. Absent or
   * empty for all addresses.
   */
  readonly publishDefault?: readonly string[];
  readonly tunnelBroken?: boolean;
  readonly reservesTooWidely?: boolean;
  readonly nat?: NodeNAT | undefined;
}

/** Undefined if there never was an ingress network, or if the mesh does not include this node. */
export function meshView(facts: MeshFacts): MeshView | undefined {
  const { mesh, nodeID, publishDefault = [] } = facts;
  const self = mesh.nodes.find((node) => node.nodeID === nodeID);
  const { subnets, mtu, vni, encrypted, dataPathPort, services } = ingressOf(mesh);
  const [subnet, subnet6] = subnets;
  if (subnet === undefined || self === undefined) return undefined;
  const localLinks = localLinksOf(facts.endpoints);
  const linked = new Set(localLinks.map(({ address }) => address));
  const hostPorts = hostPortsBeside(services, facts.hostPorts);
  const published = withSharers(
    services
      .map(withoutStarting)
      .filter(
        ({ ports, endpoints, routes }) =>
          ports.length + endpoints.length > 0 || routes !== undefined,
      )
      .map((service) => withoutHostModePorts(service, hostPorts))
      .map((service) => withoutGone(service, self.index, linked))
      .map(atFloatingAddresses(publishDefault)),
  );
  return {
    revision: mesh.revision,
    self,
    // The managers may know of an address that the host has lost since, or does not have yet after a boot.
    ...(self.addresses.includes(tunnelAddressOf(self)) ? {} : defined({ nat: facts.nat })),
    ...present({ tunnelBroken: facts.tunnelBroken }),
    peers: mesh.nodes.filter((node) => haveTunnel(node, self)),
    subnet,
    vni,
    dataPathPort,
    ...defined({ subnet6, mtu, encrypted }),
    services: published.map(boundServices(publishDefault)),
    ...present({ sharesPorts: published.some(hasSharedPort) }),
    networks: overlaysOf(mesh),
    hostPorts: boundPorts(hostPorts, publishDefault),
    localLinks,
    overlayLinks: overlayLinksOf(facts.endpoints),
    reservedPorts: facts.reservedPorts,
    ...present({ reservesTooWidely: facts.reservesTooWidely }),
  };
}

/**
 * Leaves out host-mode ports that belong to the mesh. While a service changes a port from host mode to the mesh, the
 * mesh gets its connections. While it changes the port back, the node's own task gets them as soon as there is one.
 */
function hostPortsBeside(
  services: readonly MeshService[],
  hostPorts: readonly HostPort[],
): readonly HostPort[] {
  if (hostPorts.length === 0) return hostPorts;
  const own = new Set(hostPorts.map(keyOfPort));
  // A loop, because there may be ten thousand services.
  for (const { ports } of services) {
    for (const port of ports) if (port.leaving !== true) own.delete(keyOfPort(port));
  }
  return own.size === hostPorts.length
    ? hostPorts
    : hostPorts.filter((port) => own.has(keyOfPort(port)));
}

/** The kernel does not forward to starting endpoints. Returns the same service if it has none. */
const withoutStarting = onceForEach((service: MeshService): MeshService => {
  const endpoints = service.endpoints.filter(({ state }) => state !== "starting");
  return endpoints.length === service.endpoints.length ? service : { ...service, endpoints };
});

/** Returns the same service if none of its ports has changed to host mode here. */
function withoutHostModePorts(service: MeshService, hostPorts: readonly HostPort[]): MeshService {
  const isInHostModeHere = (port: MeshPort) =>
    port.leaving === true && hostPorts.some((own) => keyOfPort(own) === keyOfPort(port));
  if (!service.ports.some(isInHostModeHere)) return service;
  return { ...service, ports: service.ports.filter((port) => !isInHostModeHere(port)) };
}

/** Ports that this host does not answer, because it lacks the interfaces that their service names. */
export function portsWithoutAddress(
  { services, hostPorts }: MeshView,
  interfaces: InterfaceAddresses,
): readonly PortProblem[] {
  const withoutAddress: PortProblem[] = [];
  const visit = (port: MeshPort) => {
    const reason = port.boundTo && missingAddressReason(port, interfaces);
    const { protocol, publishedPort } = port;
    if (reason !== undefined) withoutAddress.push({ protocol, publishedPort, reason });
  };
  // A loop, because there may be ten thousand services.
  for (const { ports } of services) ports.forEach(visit);
  hostPorts.forEach(visit);
  return withoutAddress;
}

/** This node's endpoints in the managers' mesh that have no link left in any network. */
export function goneEndpoints({
  mesh,
  nodeID,
  endpoints,
}: Pick<MeshFacts, "nodeID" | "endpoints" | "mesh">): readonly string[] {
  const self = mesh.nodes.find((node) => node.nodeID === nodeID);
  if (self === undefined) return [];
  // Endpoints in the ingress network have no VNI here.
  const linked = new Set(
    endpoints
      .filter(({ state }) => state === "joined")
      .map(({ vni, address }) => `${vni} ${address}`),
  );
  const [gone, attached] = [new Set<string>(), new Set<string>()];
  for (const network of mesh.networks) {
    const vni = network.kind === "ingress" ? undefined : network.vni;
    for (const { taskID, state, address } of endpointsOnNode(network, self.index)) {
      if (linked.has(`${vni} ${address}`)) attached.add(taskID);
      // A starting task has no link yet.
      else if (state !== "starting") gone.add(taskID);
    }
  }
  return [...gone.difference(attached)];
}

/**
 * The ends of a tunnel are two different addresses of the same IP family. A host that has joined again has the address of
 * its former node, and would forward that node's packets to itself until their TTL ends.
 */
function haveTunnel(a: MeshNode, b: MeshNode): boolean {
  const [one, other] = [tunnelAddressOf(a), tunnelAddressOf(b)];
  return one !== other && isIP(one) === isIP(other);
}

/** Ports of the mesh that every node reserves. */
export function meshPortsOf(
  mesh: Mesh,
  publishDefault: readonly string[] = [],
): readonly MeshPort[] {
  const widened = ingressOf(mesh).services.map(atFloatingAddresses(publishDefault));
  return withSharers(widened).flatMap(({ ports }) => ports);
}

/** The same service gives the same result, since the node's default does not change while it runs. */
const boundServices = onceForEach((publishDefault: readonly string[]) =>
  onceForEach((service: MeshService): MeshService => {
    const ports = boundPorts(service.ports, publishDefault);
    return ports === service.ports ? service : { ...service, ports };
  }),
);

/** Applies the node's default where the service does not limit a port. Returns the same list if that changes nothing. */
function boundPorts<Port extends MeshPort>(
  ports: readonly Port[],
  publishDefault: readonly string[],
): readonly Port[] {
  const standard = bindingOf(publishDefault);
  const isAsMeant = ({ boundTo }: Port) =>
    boundTo === undefined ? standard === undefined : bindingOf(boundTo) !== undefined;
  if (ports.every(isAsMeant)) return ports;
  return ports.map((port) => {
    const { boundTo: assigned, ...unbound } = port;
    const boundTo = assigned === undefined ? standard : bindingOf(assigned);
    return { ...unbound, ...defined({ boundTo }) } as Port;
  });
}

/** Endpoints with a route. Containers in overlay networks are on bridges. */
function localLinksOf(endpoints: readonly KeeperEndpoint[]): readonly LocalLink[] {
  return endpoints
    .filter(({ state, vni }) => state === "joined" && vni === undefined)
    .map(({ address, addressIPv6, link }) => ({
      address,
      link,
      ...defined({ address6: addressIPv6 }),
    }));
}

function overlayLinksOf(endpoints: readonly KeeperEndpoint[]): readonly OverlayLink[] {
  return endpoints.flatMap(({ state, vni, address, link, sandboxKey: sandbox }) =>
    state === "joined" && vni !== undefined && sandbox !== undefined
      ? [{ vni, address, link, sandbox }]
      : [],
  );
}

/**
 * Removes endpoints on this node whose task has lost its link, which this node knows before any manager. Returns the same
 * service if there are none, so that the kernel's side finds changes by identity.
 */
function withoutGone(
  service: MeshService,
  selfIndex: number,
  linked: ReadonlySet<string>,
): MeshService {
  const own = onNode(service.endpoints, selfIndex);
  if (own.every(({ address }) => linked.has(address))) return service;
  const endpoints = service.endpoints.filter(
    ({ nodeIndex, address }) => nodeIndex !== selfIndex || linked.has(address),
  );
  return { ...service, endpoints };
}
