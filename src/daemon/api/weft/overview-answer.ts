/** The answer of `/weft/overview`. */

export interface OverviewAnswer {
  /** Milliseconds since the epoch. */
  readonly At: number;
  readonly Nodes: readonly OverviewNode[];
  readonly Services: readonly OverviewService[];
  readonly Tasks: readonly OverviewTask[];
  /** Counters since each daemon's start, by node ID and port ("tcp/8080"): connections, and bytes in both directions. */
  readonly Traffic: Readonly<Record<string, Readonly<Record<string, readonly [number, number]>>>>;
  /** Flows that ended in the last 15 minutes, over all nodes. Only with `history=true`. */
  readonly History?: readonly OverviewHistoryStep[];
  /** Updates and node failures of the last 15 minutes, as far as this manager remembers them. */
  readonly Marks: readonly OverviewMark[];
}

export interface OverviewMark {
  readonly At: number;
  /** The service or node. */
  readonly ID: string;
  readonly Name: string;
  readonly Kind: "service" | "node";
  /** Its new state: "down", "ready", "updating", "rollback_started". */
  readonly State: string;
}

export interface OverviewNode {
  readonly ID: string;
  readonly Hostname: string;
  readonly Role: string;
  readonly Leader: boolean;
  readonly State: string;
  readonly Availability: string;
  readonly Addr: string;
  /** Weft's version. Absent until the node connects to a leader with 0.3.0 or newer. */
  readonly Version?: string;
  /** The node's problems as text. Empty without problems. */
  readonly Message: string;
}

export interface OverviewService {
  readonly ID: string;
  readonly Name: string;
  readonly Image: string;
  readonly Mode: "replicated" | "global" | "job";
  readonly Running: number;
  readonly Desired: number;
  readonly Ports: readonly OverviewPort[];
  readonly Update?: {
    readonly State: string;
    readonly Message: string;
    readonly StartedAt?: string;
  };
}

export interface OverviewPort {
  readonly Protocol: string;
  readonly PublishedPort: number;
  readonly TargetPort: number;
  readonly Mode: string;
}

export interface OverviewTask {
  readonly ID: string;
  readonly ServiceID: string;
  readonly Slot?: number;
  readonly NodeID: string;
  readonly State: string;
  readonly DesiredState: string;
  /** When it reached its state. */
  readonly Since: string;
  /** The error, or what it is doing: "draining, 3 connections". */
  readonly Message: string;
}

export interface OverviewHistoryStep {
  readonly At: number;
  readonly Ports: Readonly<Record<string, readonly [number, number]>>;
}
