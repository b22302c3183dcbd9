/** Links of overlay networks as data. Desired and actual state have the same form. */

/** The VXLAN device of a network. */
export interface TunnelLink {
  readonly vni: number;
  readonly port: number;
  readonly local: string;
  readonly learning: boolean;
  /** Whether the device answers for neighbours, so that ARP requests do not leave the host. */
  readonly proxy: boolean;
  readonly mtu: number;
  /** Whether its packets pass the namespace of encrypted tunnels. */
  readonly encrypted?: true;
}

/** A link that is a port of a network's bridge. */
export interface BridgePort {
  readonly bridge: string;
  readonly learning: boolean;
  /** Whether frames for unknown addresses go to this port. */
  readonly flood: boolean;
  readonly up: boolean;
}

/**
 * The maps' keys and values:
 *
 * - bridges, tunnels and ports: link name
 * - entries: "BRIDGE MAC", with the port as value
 * - remotes: "TUNNEL MAC", with the underlay address
 * - neighbours: "TUNNEL ADDRESS", with the MAC address
 * - sysctls: path below /proc/sys
 */
export interface OverlayState {
  /** Whether each bridge is up. */
  readonly bridges: ReadonlyMap<string, boolean>;
  readonly tunnels: ReadonlyMap<string, TunnelLink>;
  /** Tunnels and links of containers. */
  readonly ports: ReadonlyMap<string, BridgePort>;
  readonly entries: ReadonlyMap<string, string>;
  readonly remotes: ReadonlyMap<string, string>;
  readonly neighbours: ReadonlyMap<string, string>;
  readonly sysctls: ReadonlyMap<string, string>;
}

export const EMPTY_OVERLAYS: OverlayState = {
  bridges: new Map(),
  tunnels: new Map(),
  ports: new Map(),
  entries: new Map(),
  remotes: new Map(),
  neighbours: new Map(),
  sysctls: new Map(),
};

/** Splits a key such as "wb001001 02:42:…". */
export function wordsOf(key: string): readonly [device: string, what: string] {
  const [device = "", what = ""] = key.split(" ");
  return [device, what];
}
