/** The question of `weft trace` to one node, and the answer of its datapath. */

import type { ReasonCount } from "../../base/metrics/meters.ts";
import type { MeshBalance, MeshProtocol } from "./mesh.ts";

/** The first packet of a new connection as it arrives at a node. */
export interface TraceQuestion {
  readonly from:
    | { readonly kind: "process" }
    | { readonly kind: "uplink" }
    | { readonly kind: "tunnel"; readonly etherSource: string }
    /** A task on this node. */
    | { readonly kind: "task"; readonly address: string };
  readonly source: string;
  readonly destination: string;
  readonly protocol: MeshProtocol;
  readonly port: number;
  /** The client's port, if its existing connections are wanted too. */
  readonly clientPort?: number;
}

/** The first packet of a connection. */
export interface Probe {
  /** The node ID for a packet of a local process. Otherwise the host and the link by which it arrives. */
  readonly from:
    | { readonly process: string }
    /** `etherSource`: the sender's MAC address, for packets from the tunnel. */
    | { readonly host: string; readonly link: string; readonly etherSource?: string };
  readonly source: string;
  readonly destination: string;
  readonly protocol: MeshProtocol;
  readonly port: number;
}

type NetfilterHook = "prerouting" | "input" | "forward" | "output" | "postrouting";

export type Outcome =
  /** `replyThrough`: the node that gets the task's answer first. The task's own node if no other is needed. */
  | {
      readonly kind: "task";
      readonly at: string;
      readonly to: string;
      readonly seenAs: string;
      readonly replyThrough: string;
    }
  /** The packet leaves by the tunnel to a member whose state is unknown here. */
  | { readonly kind: "tunnel"; readonly at: string; readonly to: string; readonly packet: Probe }
  /** The packet reaches a local process without the mesh. */
  | { readonly kind: "process"; readonly at: string }
  | { readonly kind: "refused"; readonly at: string }
  | { readonly kind: "dropped"; readonly at: string; readonly in: NetfilterHook }
  /** The packet leaves by a link outside the mesh. */
  | { readonly kind: "gone"; readonly at: string; readonly source: string };

export interface KnownConnection {
  /** The state in conntrack's words. For UDP, whether an answer was seen. */
  readonly state: string;
  /** The address that answers: the task, or the original destination. */
  readonly to: string;
}

export interface HostTrace {
  /** The endpoint revision that the node applied last. */
  readonly revision: number;
  /** The node's facts about the port. */
  readonly port: TracedPort;
  /** Number of endpoints between which the kernel chooses with equal chances. 1 without a choice. */
  readonly endpoints: number;
  /** The paths of the kernel's actual state, one for each endpoint up to `PATHS_MAX`. */
  readonly ways: readonly TracedPath[];
  /** The paths of the desired state. Absent if they are equal. */
  readonly wanted?: readonly TracedPath[];
  /** Existing connections of the client's port. Absent if the question names no port. */
  readonly known?: readonly KnownConnection[];
  /** Chains with rules that another version of Weft wrote. Their effect is unknown. */
  readonly unknown: readonly string[];
  /** The node's packets by the reason for which they left flow offload, without zeros. */
  readonly offload?: readonly ReasonCount[];
}

export interface TracedPort {
  /** Whether the keeper has reserved the port, according to the kernel. */
  readonly held: boolean;
  /** Whether the kernel forwards the port to an endpoint. For IPv6 also whether the keeper can proxy it. */
  readonly answered: boolean;
  /** For a shared port: the services that have it at other addresses than the packet's destination. */
  readonly others?: readonly { readonly name: string; readonly boundTo: readonly string[] }[];
  readonly service?: {
    readonly id: string;
    readonly name: string;
    /** As in `MeshPort`. */
    readonly sharer?: number;
    readonly allowedSources?: readonly string[];
    readonly boundTo?: readonly string[];
    /** The addresses at which the port is answered, with interfaces resolved. Absent without a named interface. */
    readonly answeredAt?: readonly string[];
    readonly live: number;
    readonly draining: number;
    /** Endpoints that do not answer or are out of reach. Absent for none. */
    readonly hidden?: number;
    /** No task serves at the moment, and the next one is starting. */
    readonly awaited?: true;
    readonly balance?: TracedBalance;
  };
  /** Why the keeper has not reserved the port. */
  readonly problem?: string;
}

export type TracedBalance = Omit<MeshBalance, "zones">;

export interface TracedPath {
  /** The share of new connections that take this path. Absent if all paths have equal chances. */
  readonly percent?: number;
  readonly steps: readonly string[];
  readonly outcome: Outcome;
}

/** Paths in one result. The chances are still those of all endpoints. */
export const PATHS_MAX = 32;

/** A packet that passes more nodes is in a loop. */
export const HOPS_MAX = 4;
