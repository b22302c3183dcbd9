/** The answer of `/weft/mesh`. */
import type { CauseAnswer } from "../reports/cause-answer.ts";
import type { FloatingAddressAnswer } from "./floating-answer.ts";

/**
 * The state of an endpoint in a node's kernel. `hidden`: new connections are not forwarded to it, because it is
 * starting, has ended or cannot be reached from this node.
 */
export type StateInKernel = "live" | "draining" | "hidden";

export interface MeshAnswer {
  /** The endpoint revision that the managers have sent. */
  readonly Revision: number;
  readonly Nodes: readonly MeshNodeAnswer[];
  readonly Services: readonly MeshServiceAnswer[];
  /** The floating addresses of these services. Absent for none. */
  readonly Floating?: readonly FloatingAddressAnswer[];
  /** True if one node has answered without a manager. The other nodes were not asked. */
  readonly Local?: true;
}

export interface MeshNodeAnswer {
  readonly ID: string;
  readonly Hostname: string;
  /** False when it has no session, or did not answer in time. */
  readonly Answered: boolean;
  /** The endpoint revision that its kernel has. */
  readonly Revision: number;
  /** Networks of host addresses at which the node answers ports by default. Absent: all addresses. */
  readonly PublishDefault?: readonly string[];
  /** Published ports that the node does not answer. Absent without such ports. */
  readonly Unanswered?: readonly UnansweredPort[];
}

export interface UnansweredPort {
  readonly Protocol: string;
  readonly PublishedPort: number;
  /** That of the port that is concerned. */
  readonly Sharer?: number;
  /** As "address already in use", or "no interface eth1". */
  readonly Reason: string;
}

export interface MeshServiceAnswer {
  readonly ID: string;
  readonly Name: string;
  readonly Ports: readonly MeshPortAnswer[];
  /** How nodes choose a task, as short sentences. Absent if all live tasks get equal shares. */
  readonly Balance?: readonly string[];
  /** The service's causes, the worst first. Absent for none. */
  readonly Causes?: readonly CauseAnswer[];
}

export interface MeshPortAnswer {
  readonly Protocol: string;
  readonly PublishedPort: number;
  readonly TargetPort: number;
  /** For a port that several services share: this service's addresses and networks. */
  readonly Addresses?: readonly string[];
  /** The service's number among those. One of them may have none. */
  readonly Sharer?: number;
  readonly Endpoints: readonly MeshEndpointAnswer[];
}

export interface MeshEndpointAnswer {
  readonly TaskID: string;
  readonly Slot?: number;
  /** The task is a canary that waits for its promotion. */
  readonly Canary?: true;
  readonly Address: string;
  /** The node that runs it. */
  readonly NodeID: string;
  /** As the managers want it. */
  readonly Wanted: string;
  /** By the node's id, as its kernel has it. */
  readonly Kernels: Readonly<Record<string, MeshKernelAnswer>>;
}

export interface MeshKernelAnswer {
  readonly State: StateInKernel;
  /** A live endpoint's share of the node's new connections, or of a sticky service's clients. Only with `Balance`. */
  readonly Percent?: number;
  /** TCP connections that are open. */
  readonly Connections: number;
  /** Counted since the node's daemon started. Absent without connections. */
  readonly Opened?: number;
  /** In both directions, since then. */
  readonly Bytes?: number;
}
