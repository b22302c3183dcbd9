/**
 * The name of Weft's network plugin and the options of its networks. The Engine sets them, and the keeper reads them.
 * A network without options is routed like the mesh's own: each task has an address of its own, and there is no bridge.
 */

/** For the driver (`--opt`) and IPAM (`--ipam-opt`). `overlay` is a bridged network. */
export const KIND_OPTION = "weft.kind";
export const KIND_OVERLAY = "overlay";
/** For the driver: the VXLAN network identifier of a bridged network. */
export const VNI_OPTION = "weft.vni";
/** For the driver: the bytes by which the MTU of an encrypted network is smaller than that of the mesh's tunnel. */
export const OVERHEAD_OPTION = "weft.encryption-overhead";
/** For a container's endpoint, as `DriverOpts`: what its interface's name begins with, in place of `eth`. */
export const INTERFACE_OPTION = "weft.interface";
/** For a container's endpoint too: its aliases, which the Engine must not resolve. */
export const ALIASES_OPTION = "weft.aliases";

/** The name of Weft's network and IPAM driver on the local Engine, and of the plugin socket. */
export const PLUGIN_NAME = "weft";

/** The Engine's records of the plugin's networks and endpoints. The Engine never repeats the calls that created them. */
export interface PluginRecords {
  readonly networks: readonly PluginNetwork[];
  readonly endpoints: readonly PluginEndpoint[];
}

export interface PluginNetwork {
  readonly networkID: string;
  /** The driver's options. */
  readonly options?: unknown;
  /** The IPv4 subnets. */
  readonly subnets: readonly string[];
}

/** An endpoint of a running container. Its addresses have no prefix length. */
export interface PluginEndpoint {
  readonly networkID: string;
  readonly endpointID: string;
  readonly address: string;
  readonly addressIPv6?: string;
  readonly sandboxKey: string;
}

/** The plugin's refusal of an endpoint in an unknown network. The Engine passes on only this text. */
export const UNKNOWN_NETWORK = "Weft's keeper has lost its record of this network";
/** The plugin's refusal of a container without an address from the managers. The Engine passes on only this text. */
export const NO_ADDRESS = "no address was requested";
