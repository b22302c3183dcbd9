/**
 * The input of the datapath: the mesh as this node's kernel should have it. The agent makes it from the managers' mesh and the
 * keeper's reserved ports.
 */

import { isDeepStrictEqual } from "node:util";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { MeshNode, MeshPort, MeshService, OverlayNetwork } from "../../../shared/mesh/mesh.ts";

/** A host-mode port of this node. It has one local task. */
export interface HostPort extends MeshPort {
  readonly taskID: string;
  readonly address: string;
  /** Whether the task serves the port over IPv6. */
  readonly ipv6?: boolean;
  /** True while the task is starting and does not listen. Clients get no answer until it does. */
  readonly awaited?: boolean;
}

/** The host's end of a local task's veth pair. The keeper makes it. */
export interface LocalLink {
  readonly address: string;
  /** Absent if the task has no IPv6 address. */
  readonly address6?: string;
  readonly link: string;
}

/** A local container's port on the bridge of an overlay network. The keeper makes it. */
export interface OverlayLink {
  readonly vni: number;
  /** Without prefix length. */
  readonly address: string;
  /** The host's end of the veth pair. */
  readonly link: string;
  /** The file of the container's network namespace. The Engine makes it while it starts the container. */
  readonly sandbox: string;
}

/** Identifies an address in one overlay network. Several networks may use the same one. */
export function overlayLinkKey(vni: number, address: string): string {
  return `${vni}/${address}`;
}

/** A router may translate the address at which peers reach the node's tunnels. */
export interface NodeNAT {
  /** The host's own address behind that router, if the user has named one. */
  readonly localAddress?: string;
}

export interface MeshView {
  /** The endpoint revision of this view. The node reports it to the managers after the apply. */
  readonly revision: number;
  readonly self: MeshNode;
  readonly peers: readonly MeshNode[];
  /** Absent if the tunnels' address belongs on a link of this host. They then wait for that address while it is missing. */
  readonly nat?: NodeNAT;
  /** CIDR of the ingress network. */
  readonly subnet: string;
  /**
   * Prefix of the mesh's IPv6 addresses, which `ipv6Of` derives from the IPv4 ones. Without it the mesh has no IPv6.
   */
  readonly subnet6?: string;
  /** MTU of the tunnel. The uplink's less the overhead when absent. */
  readonly mtu?: number;
  readonly vni: number;
  /** Whether the packets of published ports are encrypted between nodes. */
  readonly encrypted?: true;
  /**
   * Whether a peer gets no packets through the tunnel. Then all tunnel packets take the VXLAN devices, so that a firewall
   * which blocks some of them blocks whole connections.
   */
  readonly tunnelBroken?: true;
  /** UDP port of the VXLAN tunnel. */
  readonly dataPathPort: number;
  /** Services in the ingress network, without starting endpoints. */
  readonly services: readonly MeshService[];
  /** Overlay networks with a container on this node. */
  readonly networks: readonly OverlayNetwork[];
  readonly hostPorts: readonly HostPort[];
  readonly localLinks: readonly LocalLink[];
  /** Links of local containers in overlay networks. */
  readonly overlayLinks: readonly OverlayLink[];
  /**
   * Keys of the published ports that the keeper has reserved. The mesh answers no other port, because a process of the
   * host may use it. Each service of a shared port has a key of its own (`keyOfSharer`).
   */
  readonly reservedPorts: ReadonlySet<string>;
  /**
   * The keeper listens at all addresses for a port that is limited to some, as for a moment after a handover. The rules then
   * refuse clients at the other addresses.
   */
  readonly reservesTooWidely?: true;
  /** TCP ports that pass from a service to the HTTP proxy. New connections get no answer meanwhile. */
  readonly handedOver?: readonly number[];
  /** Whether any port has a `sharer`. The rules for such ports exist only then. */
  readonly sharesPorts?: true;
}

/** The part of a view that no service or task changes: the nodes, the subnets and the tunnel. */
export type Topology = Omit<MeshView, (typeof CHANGING)[number]>;

/** Every other field of a view belongs to its topology, so a plan cannot overlook a new one. */
const CHANGING = [
  "revision",
  "tunnelBroken",
  "services",
  "networks",
  "hostPorts",
  "localLinks",
  "overlayLinks",
  "reservedPorts",
] as const satisfies readonly (keyof MeshView)[];

export function isSameTopology(a: MeshView, b: MeshView): boolean {
  const cleared = Object.fromEntries(CHANGING.map((field) => [field, undefined]));
  return isDeepStrictEqual({ ...a, ...cleared }, { ...b, ...cleared });
}

export function hasFloatingIPv4({ floating = [] }: MeshService): boolean {
  return !floating.every(isOfIPv6);
}
