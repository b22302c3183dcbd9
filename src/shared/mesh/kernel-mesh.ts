/** The mesh and its traffic as one node's kernel has them. `weft mesh` and `weft ui` show that. */

import type { MeshProtocol } from "./mesh.ts";
import type { RouteCounts } from "./route-counts.ts";
import type { HistoryStep } from "./traffic-history.ts";

/**
 * - `all`: the mesh as the kernel has it, and its traffic.
 * - `traffic`: only the traffic, without reading the rules.
 * - `history`: the traffic, with that of the last 15 minutes.
 */
export type KernelQuestion = "all" | "traffic" | "history";

export interface KernelMesh {
  /** The endpoint revision that was applied last. 0 if the daemon has applied none. */
  readonly revision: number;
  readonly ports: readonly KernelPort[];
  /** Addresses of all endpoints with a route, live or not. */
  readonly routed: readonly string[];
  /** Number of TCP and SCTP connections in conntrack, by endpoint address. */
  readonly connections: Readonly<Record<string, number>>;
  /** Networks of the node's addresses that answer ports without a limit of their own. All when absent. */
  readonly publishDefault?: readonly string[];
  /** Traffic between this node's clients and published ports. Absent if flows are not counted. */
  readonly traffic?: KernelTraffic;
  /** The requests at this node's proxy, by service ID. Only in answers about traffic, and while the proxy runs. */
  readonly routes?: Readonly<Record<string, RouteCounts>>;
}

/** A published port with the endpoints of new connections. */
export interface KernelPort {
  readonly protocol: MeshProtocol;
  readonly publishedPort: number;
  /** As in `MeshPort`, but absent for 0. */
  readonly sharer?: number;
  readonly live: readonly string[];
  /** The share of each of these, from 0 to 1. Absent if they are equal. */
  readonly shares?: readonly number[];
}

export interface KernelTraffic {
  /** Counters since the daemon's start. */
  readonly endpoints: readonly EndpointSum[];
  /** Only on request. */
  readonly history?: readonly HistoryStep[];
}

export interface EndpointSum {
  readonly protocol: MeshProtocol;
  readonly publishedPort: number;
  readonly sharer?: number;
  readonly taskID: string;
  readonly connections: number;
  /** Bytes from clients. */
  readonly receivedBytes: number;
  readonly sentBytes: number;
}
