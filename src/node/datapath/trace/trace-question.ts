import type { MeshProtocol } from "../../../shared/mesh/mesh.ts";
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
