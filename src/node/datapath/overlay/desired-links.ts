/**
 * The links of overlay networks that this node should have: a bridge and a VXLAN device for each network, with entries
 * for all endpoints. Addresses are not learned, and frames are not flooded to other hosts: unknown addresses are
 * unreachable, and broadcasts stay on their host.
 */

import { defined } from "../../../base/data/defined.ts";
import { byFamily, canonicalIPv6, isOfIPv6 } from "../../../base/net/ip-address.ts";
import { MTU_MAX } from "../../../shared/cluster/networks/network-constants.ts";
import { addressesOf, endpointsOf, type OverlayNetwork } from "../../../shared/mesh/mesh.ts";
import {
  bridgeName,
  bridgeSettings,
  type LinkSetting,
  macOf,
  noLinkLocal,
  tunnelName,
} from "../../../shared/mesh/overlay-links.ts";
import { tunnelSource } from "../desired/encrypted-underlay.ts";
import { disableIPv6 } from "../desired/host-facts.ts";
import type { OverlayLink } from "../desired/mesh-view.ts";
import type { BridgePort, OverlayState, TunnelLink } from "./overlay-state.ts";

/** Properties that all networks of a node share. */
export interface OverlayHost {
  readonly selfIndex: number;
  /** This node's address for tunnel packets. */
  readonly tunnelAddress: string;
  /** The host's own address, if a router translates it to `tunnelAddress`. */
  readonly localAddress?: string;
  /** UDP port of all tunnels. */
  readonly dataPathPort: number;
  /** Whether the kernel has IPv6. */
  readonly ipv6: boolean;
  /** Tunnel addresses of the other members, by index. */
  readonly peers: ReadonlyMap<number, string>;
}

/** A network with a container on this node. */
export interface OverlayOnHost {
  readonly vni: number;
  /**
   * Undefined before the managers have sent the network, and after its removal. Then there is only a bridge for the
   * remaining containers.
   */
  readonly network: OverlayNetwork | undefined;
  /** Existing links of local containers. */
  readonly links: readonly OverlayLink[];
}

/** An address in the kernel's spelling. IPv6 addresses have several. */
export function canonical(address: string): string {
  return isOfIPv6(address) ? canonicalIPv6(address) : address;
}

/** A tunnel keeps IPv6 without an address, because it takes IPv6 neighbours only then. */
export function tunnelSettings(name: string): readonly LinkSetting[] {
  return [noLinkLocal(name), [disableIPv6(name), "0"]];
}

/** The links that this node should have. */
export function desiredLinks(host: OverlayHost, networks: readonly OverlayOnHost[]): OverlayState {
  const made = new Draft(host);
  for (const network of networks) made.add(network);
  return made.state;
}

interface RemotePath {
  readonly bridge: string;
  readonly tunnel: string;
  /** The other node's underlay address. */
  readonly peer: string;
}

class Draft {
  readonly #host: OverlayHost;
  readonly state = {
    bridges: new Map<string, boolean>(),
    tunnels: new Map<string, TunnelLink>(),
    ports: new Map<string, BridgePort>(),
    entries: new Map<string, string>(),
    remotes: new Map<string, string>(),
    neighbours: new Map<string, string>(),
    sysctls: new Map<string, string>(),
  };

  constructor(host: OverlayHost) {
    this.#host = host;
  }

  add({ vni, network, links }: OverlayOnHost): void {
    const bridge = bridgeName(vni);
    const { bridges, ports, entries, sysctls } = this.state;
    bridges.set(bridge, true);
    const { ipv6 } = this.#host;
    for (const [path, value] of bridgeSettings(bridge)) {
      if (ipv6 || !path.startsWith("net/ipv6/")) sysctls.set(path, value);
    }
    if (network !== undefined) this.#addTunnel(bridge, network);
    for (const { link, address } of links) {
      ports.set(link, { bridge, learning: false, flood: true, up: true });
      entries.set(`${bridge} ${macOf(address)}`, link);
    }
  }

  #addTunnel(bridge: string, network: OverlayNetwork): void {
    const { tunnelAddress, localAddress, dataPathPort, selfIndex, peers, ipv6 } = this.#host;
    const tunnel = tunnelName(network.vni);
    this.state.tunnels.set(tunnel, {
      vni: network.vni,
      port: dataPathPort,
      local: tunnelSource(tunnelAddress, localAddress, network.encrypted),
      learning: false,
      proxy: true,
      // A bridge drops frames that are too long for a port. The device answers with the route's MTU instead.
      mtu: MTU_MAX,
      ...defined({ encrypted: network.encrypted }),
    });
    this.state.ports.set(tunnel, { bridge, learning: false, flood: false, up: true });
    for (const [path, value] of ipv6 ? tunnelSettings(tunnel) : []) {
      if (path !== disableIPv6(tunnel) || network.subnets.some(isOfIPv6))
        this.state.sysctls.set(path, value);
    }
    for (const endpoint of endpointsOf(network)) {
      const peer = peers.get(endpoint.nodeIndex);
      if (endpoint.nodeIndex !== selfIndex && peer !== undefined) {
        const addresses = addressesOf(endpoint);
        const reached = ipv6 ? addresses : byFamily(addresses).ipv4;
        this.#addRemote({ bridge, tunnel, peer }, reached);
      }
    }
  }

  #addRemote({ bridge, tunnel, peer }: RemotePath, addresses: readonly string[]): void {
    const { entries, remotes, neighbours } = this.state;
    const mac = macOf(addresses[0] ?? "");
    entries.set(`${bridge} ${mac}`, tunnel);
    remotes.set(`${tunnel} ${mac}`, peer);
    for (const address of addresses) neighbours.set(`${tunnel} ${canonical(address)}`, mac);
  }
}
