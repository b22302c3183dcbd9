/**
 * The protocol between daemon and keeper: HTTP with JSON on the keeper's unix socket. The daemon always sends
 * the whole desired state, so repeating a call is harmless. Names are the exception: there may be ten thousand,
 * so they are sent as changes to a known revision.
 */

import type { PortProtocol } from "../../shared/cluster/objects/ports.ts";
import { sharerKey } from "../../shared/mesh/mesh.ts";
import type { PluginRecords } from "../../shared/plugins/network-plugin.ts";
import type { NameSetChange } from "./dns/name-sets.ts";

export const KEEPER_SOCKET = "/run/weft/keeper.sock";
export const PLUGIN_SOCKET = "/run/docker/plugins/weft.sock";
/** The keeper's floating addresses. It is beside the keeper's socket. */
export const HELD_FILE = "/run/weft/floating.json";

/** A host keeps its floating addresses for this time without its daemon. Then another node takes them, if one can. */
export const HOLDER_AWAY_MS_MAX = 60_000;

/** A floating address on this host. */
export interface HeldAddress {
  readonly address: string;
  readonly link: string;
  /** The keeper remembers it for the next daemon. */
  readonly term: number;
  /** The underlay addresses of nodes that can take it over. */
  readonly successors?: readonly string[];
}

export interface PortRequest {
  readonly protocol: PortProtocol;
  readonly port: number;
  /** The networks and interfaces at whose addresses the port is reserved. All addresses when absent. */
  readonly boundTo?: readonly string[];
  /** From 1, for further services of the port. Each is reserved or busy on its own. */
  readonly sharer?: number;
}

/** As "tcp/8080", or "udp/53#2" for a further service of the port. */
export function reservationKey({ protocol, port, sharer }: PortRequest): string {
  return sharerKey(protocol, port, sharer);
}

/**
 * `held`: the keeper has bound the port. `busy`: another process has it. The keeper takes it some time after it
 * becomes free, and reports that.
 */
export type PortResult =
  | (PortRequest & { readonly state: "held" })
  | (PortRequest & { readonly state: "busy"; readonly reason: string });

/** An endpoint that the Engine created through the plugin. */
export interface KeeperEndpoint {
  readonly networkID: string;
  readonly endpointID: string;
  /** Without prefix length. */
  readonly address: string;
  /** For overlay networks with IPv6, without prefix length. */
  readonly addressIPv6?: string;
  /** The host's end of the veth pair. */
  readonly link: string;
  /**
   * The VXLAN network identifier of an overlay network. Absent for the mesh's own network, whose links are
   * routed to.
   */
  readonly vni?: number;
  /**
   * The file of the container's network namespace. Only set while joined. The Engine may not have created it
   * yet.
   */
  readonly sandboxKey?: string;
  readonly state: "created" | "joined";
}

/** A signal that the Engine has sent to a task's container. */
export interface TaskSignal {
  readonly taskID: string;
  /** A user's copy of the container has the same task's label. A signal without this ID counts for each container of the task. */
  readonly containerID?: string;
  /** As "15". */
  readonly signal: string;
  /** The same Engine has accepted a client since then, so its own stop was not the cause. */
  readonly isCommand?: true;
}

export interface KeeperStatus {
  readonly version: string;
  readonly pid: number;
  /**
   * The network namespace that it serves, as in /proc/self/ns/net. A daemon in another one must not use it.
   */
  readonly networkNamespace: string;
  /** The location of its state. A daemon with another data directory must not use it. */
  readonly dataDir: string;
  readonly ports: readonly PortResult[];
  readonly endpoints: readonly KeeperEndpoint[];
}

export type KeeperEvent =
  | { readonly kind: "ports"; readonly ports: readonly PortResult[] }
  | { readonly kind: "endpoints"; readonly endpoints: readonly KeeperEndpoint[] };

/** The daemon's interface to the keeper. */
export interface KeeperClient {
  status(): Promise<KeeperStatus>;
  /** Reserves exactly these ports. Resolves with the result for each, after trying to bind it. */
  reservePorts(ports: readonly PortRequest[]): Promise<readonly PortResult[]>;
  /**
   * Changes a set of names. Rejects with a conflict if the keeper does not have the base revision. Then send the
   * whole set.
   */
  changeNames(change: NameSetChange): Promise<void>;
  /** Removes all other sets of names. */
  keepNames(sets: readonly string[]): Promise<void>;
  /** Adds the networks and endpoints that the keeper lacks. */
  restore(records: PluginRecords): Promise<void>;
  /** Names all overlay endpoints that have their rules. Starting containers wait for it while `events` has a reader. */
  confirmEndpoints(endpointIDs: readonly string[]): Promise<void>;
  /** Announces the stop of the container with this sandbox. It then keeps its links until its clients have its last bytes. */
  expectStop(sandboxKey: string): Promise<void>;
  /**
   * Has the keeper record the signals that tasks get, until the Engine stops. Resolves with those of all containers that
   * still exist. Call it only while the Engine runs.
   */
  followSignals(): Promise<readonly TaskSignal[]>;
  /** Answers the other nodes' probes at this address, or nowhere. */
  answerProbes(address: string | undefined): Promise<void>;
  /** Holds exactly these floating addresses. */
  holdAddresses(addresses: readonly HeldAddress[]): Promise<void>;
  heldAddresses(): Promise<readonly HeldAddress[]>;
  /** Yields the whole state at once, then each change, until the signal aborts or the keeper exits. */
  events(signal: AbortSignal): AsyncIterable<KeeperEvent>;
  /** Stops the keeper, which releases all ports. Resolves when it has exited. */
  stop(): Promise<void>;
}
