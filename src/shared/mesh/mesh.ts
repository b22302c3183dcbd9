/**
 * The mesh: the nodes, and the networks with their services and endpoints. Managers make it from the store and send it to
 * the nodes. Each node brings its kernel to it.
 *
 * Values are never changed in place. An unchanged part is the identical object, so a comparison by reference finds changes.
 */

import { PORT_PROTOCOLS, type PortProtocol } from "../cluster/objects/ports.ts";
import { type RouteTarget } from "../cluster/objects/service.ts";
import type { BalanceLabels } from "../cluster/ports/balance-labels.ts";
import type { PublishAccess } from "../cluster/ports/publish-labels.ts";
import type { HttpRoute } from "../cluster/routes/http-labels.ts";
import { type ProxySettings } from "../cluster/routes/proxy-settings.ts";

export interface Mesh {
  /**
   * The endpoint revision: the store's revision at the last change of the mesh. The node confirms it when its kernel has
   * it.
   */
  readonly revision: number;
  /** All members with an index and an address. */
  readonly nodes: readonly MeshNode[];
  /** The ingress network comes first. On a node, the others are those that it takes part in. */
  readonly networks: readonly MeshNetwork[];
}

/** The size of a node's index in the packet mark. */
export const NODE_INDEX_BITS = 14;
export const NODE_INDEX_MAX = 2 ** NODE_INDEX_BITS - 1;

/** A member of the mesh. The MAC address of its VXLAN device is 02:42 and the four bytes of its overlay address. */
export interface MeshNode {
  readonly nodeID: string;
  /**
   * The node's number, from 1 to NODE_INDEX_MAX. It is the conntrack zone of the node's packets and part of the mark of
   * replies to it.
   */
  readonly index: number;
  /** The node's address on the underlay. */
  readonly underlayAddress: string;
  /** The address for VXLAN packets. `underlayAddress` when absent. */
  readonly tunnelAddress?: string;
  /** The smallest MTU of the routes to the other nodes. Ethernet's when absent. */
  readonly uplinkMTU?: number;
  /** The node's address in the ingress network. */
  readonly overlayAddress: string;
  /** All addresses that the node may use as a client, IPv4 and IPv6. */
  readonly addresses: readonly string[];
  /** Networks and interfaces at which the node answers ports without a limit of their own. All addresses when absent. */
  readonly publishDefault?: readonly string[];
  /** Interfaces by name, for ports that are limited to an interface. */
  readonly interfaces?: readonly NamedInterface[];
  /** True while the managers consider the node down. It stays a member: it may return, or be a client. */
  readonly down?: true;
  /** True while its availability is `drain`. It then passes its floating addresses on. */
  readonly drained?: true;
}

/** An interface with its addresses out of `MeshNode.addresses`. */
export interface NamedInterface {
  readonly name: string;
  readonly addresses: readonly string[];
}

interface NetworkConfigBase {
  readonly networkID: string;
  readonly name: string;
  /** VXLAN network identifier. */
  readonly vni: number;
  /** Whether its packets are encrypted between nodes. */
  readonly encrypted?: true;
  /** CIDRs, IPv4 first. Networks with IPv6 have a second one. Overlay networks may overlap each other. */
  readonly subnets: readonly string[];
  /** The MTU of the tasks' links. The uplink's less the tunnel's overhead when absent. */
  readonly mtu?: number;
}

/** The network of published ports. All nodes take part in it, and its tunnel is routed. */
export interface IngressConfig extends NetworkConfigBase {
  readonly kind: "ingress";
  /** UDP port of the VXLAN tunnels of all networks. */
  readonly dataPathPort: number;
  readonly proxy?: ProxySettings;
  /**
   * The cluster has no ingress network. Its entry remains for host-mode ports, and a node keeps the last tunnel, which
   * overlay networks use as well.
   */
  readonly removed?: true;
}

/** A network of users. Each has a bridge on the nodes with a container in it. */
export interface OverlayConfig extends NetworkConfigBase {
  readonly kind: "overlay";
  /** Whether the tasks have no access to other networks. */
  readonly internal: boolean;
  /** The stack that has created it. That stack's tasks search it for a name before their other networks. */
  readonly stack?: string;
}

/** A network without its members. */
export type NetworkConfig = IngressConfig | OverlayConfig;

export interface NetworkMembers {
  readonly services: readonly MeshService[];
  /** Users' own containers in an overlay network. */
  readonly containers: readonly MeshEndpoint[];
}

export type IngressNetwork = IngressConfig & NetworkMembers;
export type OverlayNetwork = OverlayConfig & NetworkMembers;
export type MeshNetwork = IngressNetwork | OverlayNetwork;

/** A service in one network. */
export interface MeshService {
  readonly serviceID: string;
  readonly serviceName: string;
  readonly endpoints: readonly MeshEndpoint[];
  /** Ports that every node answers. Only in the ingress network. */
  readonly ports: readonly MeshPort[];
  /** Host-mode ports of its live tasks, for DNS answers. Only in the ingress network, and absent for none. */
  readonly published?: readonly PublishedTask[];
  /** The requests that each node's proxy passes to the service. Only in the ingress network, and absent for none. */
  readonly routes?: readonly HttpRoute[];
  /** Ports 80 and 443, if the service has them in host mode. No proxy takes them, since its next task may start anywhere. */
  readonly keptFromProxy?: readonly number[];
  /** Addresses that one living node holds, IPv4 first. Only in the ingress network, and absent for none. */
  readonly floating?: readonly string[];
  /** Further DNS names in an overlay network. */
  readonly aliases?: readonly string[];
  /** The service's stack, in an overlay network. For that stack's tasks, its names hide those of other services. */
  readonly stack?: string;
  /** The virtual IPs in an overlay network, without prefix length, IPv4 first. Absent with the endpoint mode dnsrr. */
  readonly virtualIPs?: readonly string[];
  /** A task was ended from outside and its successor starts at once. While no task serves, new connections wait. */
  readonly interrupted?: true;
  /** No task serves, and the next one is starting. Clients get no answer until it serves. The node sets this. */
  readonly awaited?: true;
  /** How the nodes choose an endpoint. Absent if all live endpoints get equal shares. */
  readonly balance?: MeshBalance;
}

/** How a node chooses among a service's live endpoints. `chooseTasks` interprets it. */
export interface MeshBalance extends BalanceLabels {
  /** If `prefer` names a node label: for each of its values, the indexes of the nodes that have it. */
  readonly zones?: readonly (readonly number[])[];
  /** The share of the endpoint that is the canary, a whole number from 0 to 100. */
  readonly canaryPercent?: number;
}

/** A task or container in one network, from the assignment of the task to its end. */
export interface MeshEndpoint {
  /** The task's ID. For a user's own container, that of the attachment. */
  readonly taskID: string;
  /** The IPv4 address, without prefix length. The MAC address is 02:42 and the four bytes of this address. */
  readonly address: string;
  /** IPv6 addresses in an overlay network. In the ingress network, `ipv6Of` derives the address. */
  readonly addresses6?: readonly string[];
  /** Index of the task's node. */
  readonly nodeIndex: number;
  readonly state: EndpointState;
  /**
   * In an overlay network: the container of a starting task runs, and has no health check. Names may resolve to it, because
   * members of a cluster look for each other before they listen.
   */
  readonly begun?: true;
  /**
   * In an overlay network: the container of a starting Compose task runs. It gets its virtual IP's connections while its
   * service has no ready task and is not awaited, because peers may become healthy only after they have met.
   */
  readonly early?: true;
  /** The name in an overlay network, as `web.1.x7c…`, or that of a user's container. */
  readonly taskName?: string;
  /** Further DNS names of this endpoint alone, such as its hostname. */
  readonly aliases?: readonly string[];
  /**
   * Target ports that the task serves over IPv6 in the ingress network, sorted, as "tcp/80". None when absent. IPv6
   * clients reach only these. With an empty list, the task keeps its open IPv6 connections.
   */
  readonly ipv6Ports?: readonly string[];
  /**
   * For a task of an earlier spec, which listens on that spec's ports: the ports that are forwarded to it, as
   * "tcp/PUBLISHED/TARGET". Absent if they are the service's ports.
   */
  readonly portTargets?: readonly string[];
  /** For a task of an earlier spec: its `RouteTargets`. Both are absent if they are the service's. */
  readonly httpPort?: number;
  readonly httpTargets?: readonly RouteTarget[];
  /**
   * The task's version, where 1 is the oldest. It is set in the ingress network, while a service with a route has tasks of
   * several versions.
   */
  readonly version?: number;
  /** The endpoint drains, and may be dead. The node sets this. Half-open connections are moved to another one. */
  readonly silent?: true;
  /**
   * The endpoint would be live, but it is paused or its node may have failed. Managers send it as draining. The node makes it live while
   * its service has no other.
   */
  readonly suspect?: true;
  /** The task's slot, if its service is sticky and not global. */
  readonly slot?: number;
  /** The task is a canary that waits for its promotion. */
  readonly canary?: true;
}

/**
 * - starting: reachable by its own addresses only, and not in the ingress network. Its node announces when it is ready.
 * - live: gets new connections.
 * - draining: keeps its connections.
 */
export type EndpointState = "starting" | "live" | "draining";

export type MeshProtocol = PortProtocol;

/** A port of a service. Every node that has reserved it answers it. */
export interface MeshPort extends PublishAccess {
  readonly protocol: MeshProtocol;
  readonly publishedPort: number;
  readonly targetPort: number;
  /**
   * True while the service changes this port to host mode. A node whose own task has the port uses that task. Other
   * nodes still forward through the mesh.
   */
  readonly leaving?: true;
  /**
   * The service's number among those that publish this port at different addresses. Managers send one of them without a
   * number, and the node gives it 0.
   */
  readonly sharer?: number;
}

/** A live task's host-mode port as its node published it. */
export interface PublishedTask extends Pick<PublishAccess, "boundTo"> {
  readonly protocol: MeshProtocol;
  readonly publishedPort: number;
  readonly targetPort: number;
  readonly taskID: string;
  readonly nodeIndex: number;
}

/** Stands for the ingress network's ID, which nodes do not get. */
export const INGRESS = "ingress";

/** The ingress network of a cluster that has none. */
export const NO_INGRESS: IngressConfig = {
  kind: "ingress",
  networkID: INGRESS,
  name: "ingress",
  vni: 0,
  subnets: [],
  dataPathPort: 0,
  removed: true,
};

/** The ingress network, with all services that publish ports. */
export function ingressOf({ networks }: Pick<Mesh, "networks">): IngressNetwork {
  const ingress = networks.find((network) => network.kind === "ingress");
  return ingress ?? { ...NO_INGRESS, services: [], containers: [] };
}

export function overlaysOf({ networks }: Pick<Mesh, "networks">): readonly OverlayNetwork[] {
  return networks.filter((network) => network.kind === "overlay");
}

/** The network of a task's attachment. Undefined until managers have sent it, and after its removal. */
export function attachedNetwork(
  mesh: Mesh | undefined,
  { id, overlay }: { readonly id: string; readonly overlay?: true },
): MeshNetwork | undefined {
  return mesh?.networks.find((network) =>
    network.kind === "ingress"
      ? overlay !== true && network.removed !== true
      : overlay === true && network.networkID === id,
  );
}

/**
 * The mesh with the last tunnel, if users have removed the ingress network: overlay networks still use it.
 */
export function withTunnelOf(before: Mesh | undefined, mesh: Mesh): Mesh {
  const ingress = ingressOf(mesh);
  if (ingress.removed !== true || before === undefined) return mesh;
  const { services, containers } = ingress;
  const kept = { ...ingressOf(before), removed: true, services, containers } as const;
  const others = mesh.networks.filter(({ kind }) => kind !== "ingress");
  return { ...mesh, networks: [kept, ...others] };
}

/** All endpoints of a network: of services, and users' own containers. */
export function endpointsOf({ services, containers }: NetworkMembers): readonly MeshEndpoint[] {
  return [...services.flatMap(({ endpoints }) => endpoints), ...containers];
}

/** Whether the service's new clients go to endpoints that may not answer, because it has no others. */
export function usesLastResort({ endpoints }: Pick<MeshService, "endpoints">): boolean {
  return endpoints.some(({ state, suspect }) => suspect === true && state === "live");
}

/** The endpoint's addresses, IPv4 first. */
export function addressesOf({
  address,
  addresses6 = [],
}: Pick<MeshEndpoint, "address" | "addresses6">): readonly string[] {
  return [address, ...addresses6];
}

/** The node's address for VXLAN packets. */
export function tunnelAddressOf(node: MeshNode): string {
  return node.tunnelAddress ?? node.underlayAddress;
}

/** Whether the text is the key of a port, as "tcp/8080". */
export function isPortKey(text: string): boolean {
  return PORT_KEY.test(text);
}

const PORT_KEY = new RegExp(`^(?:${PORT_PROTOCOLS.join("|")})/\\d{1,5}$`);

/** The key of a port, as "tcp/8080". */
export function portKey(protocol: string, port: number): string {
  return `${protocol}/${port}`;
}

/** The key of a published port. */
export function keyOfPort({
  protocol,
  publishedPort,
}: Pick<MeshPort, "protocol" | "publishedPort">): string {
  return portKey(protocol, publishedPort);
}

/** The key of one service of a port, as "udp/53#2". The first one has the port's own key. */
export function sharerKey(protocol: string, port: number | undefined, sharer = 0): string {
  return sharer === 0 ? `${protocol}/${port}` : `${protocol}/${port}#${sharer}`;
}

export function keyOfSharer(port: {
  readonly protocol: string;
  readonly publishedPort?: number;
  readonly sharer?: number;
}): string {
  return sharerKey(port.protocol, port.publishedPort, port.sharer);
}

/** The port's own key, as "udp/53" for "udp/53#2". */
export function withoutSharer(key: string): string {
  const end = key.indexOf("#");
  return end === -1 ? key : key.slice(0, end);
}

/** Whether a port of the service has a number. */
export function hasSharedPort({ ports }: Pick<MeshService, "ports">): boolean {
  return ports.some(({ sharer }) => sharer !== undefined);
}

/**
 * The target port of an endpoint for one of its service's ports. Undefined if the port is not forwarded to this
 * endpoint.
 */
export function targetPortOf(
  { portTargets }: Pick<MeshEndpoint, "portTargets">,
  { protocol, publishedPort, targetPort }: MeshPort,
): number | undefined {
  if (portTargets === undefined) return targetPort;
  const prefix = `${portKey(protocol, publishedPort)}/`;
  const own = portTargets.find((port) => port.startsWith(prefix));
  return own === undefined ? undefined : Number(own.slice(prefix.length));
}
