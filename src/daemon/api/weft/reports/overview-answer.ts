/** The answer of `/weft/overview`. */

import type { FloatingAddressAnswer } from "../mesh/floating-answer.ts";
import type { ReleaseAnswer } from "../stacks/stack-answers.ts";
import type { CauseAnswer, Condition } from "./cause-answer.ts";

export interface OverviewAnswer {
  /** The time of the answer, in milliseconds since the epoch. */
  readonly At: number;
  readonly Nodes: readonly OverviewNode[];
  readonly Services: readonly OverviewService[];
  readonly Tasks: readonly OverviewTask[];
  /** The newest release of each stack that has one, by the stack's name. Absent for none. */
  readonly Releases?: Readonly<Record<string, OverviewRelease>>;
  /** The names of the stacks in maintenance. Absent for none. */
  readonly Maintenance?: readonly string[];
  /** The state of the snapshots. Absent while snapshots are disabled. */
  readonly Snapshots?: OverviewSnapshots;
  /** Counters since each daemon's start, by node ID and port ("tcp/8080"): connections, and bytes in both directions. */
  readonly Traffic: Readonly<Record<string, Readonly<Record<string, readonly [number, number]>>>>;
  /** Counters of the nodes' proxies, by node ID and service ID. Absent while no proxy runs. */
  readonly Requests?: Readonly<Record<string, Readonly<Record<string, OverviewRequests>>>>;
  /** Flows that ended in the last 15 minutes, over all nodes. Only with `history=true`. */
  readonly History?: readonly OverviewHistoryStep[];
  /** Updates and node failures of the last 15 minutes, as far as this manager remembers them. */
  readonly Marks: readonly OverviewMark[];
}

export interface OverviewRelease extends Pick<ReleaseAnswer, "Number" | "Result" | "Repeats"> {
  /** When it got its result, or else when it began. */
  readonly Since: string;
  /** The release whose versions the services have. Absent if other commands have changed them. */
  readonly Running?: number;
}

export interface OverviewSnapshots {
  /** The start of the last snapshot that lacks nothing. Absent before the first one. */
  readonly CompleteAt?: number;
}

export interface OverviewRequests {
  /** Ended requests by class, as "2xx". "other" had no response. */
  readonly Statuses: Readonly<Record<string, number>>;
  /** Responses in each bucket of the metric weft_http_response_duration_seconds. Not cumulative. */
  readonly Latencies: readonly number[];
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
  /** Weft's version. Absent until the node connects. */
  readonly Version?: string;
  /** The node's problems as text. Empty without problems. */
  readonly Message: string;
  /** The same problems and those of snapshots, each with its fix. */
  readonly Causes: readonly CauseAnswer[];
  /** The tasks of `weft run` that have not ended. Absent for none. */
  readonly OneOffs?: readonly OverviewOneOff[];
}

export interface OverviewOneOff {
  readonly ID: string;
  /** The service whose settings the task has. */
  readonly ServiceID: string;
  readonly Name: string;
  readonly State: string;
}

export interface OverviewService {
  readonly ID: string;
  readonly Name: string;
  readonly Image: string;
  readonly Mode: "replicated" | "global" | "job";
  readonly Running: number;
  readonly Desired: number;
  readonly Stack?: string;
  readonly Condition: Condition;
  /** The state in one line, as "2 of 3 tasks run". */
  readonly Summary: string;
  /** With `weft.scale.max`: the range, and the last decision with its reason. */
  readonly Scaling?: readonly string[];
  /** Its problems, the worst first. */
  readonly Causes: readonly CauseAnswer[];
  /** Facts that are no problems. */
  readonly Remarks?: readonly string[];
  /** Restarts of its tasks since their last update. */
  readonly Restarts: number;
  /** A job's tasks in its present iteration. Failed ones are not tried again. */
  readonly Job?: { readonly Completed: number; readonly Failed: number; readonly Total: number };
  readonly Ports: readonly OverviewPort[];
  /** Its floating addresses with their holders. Absent for none. */
  readonly Floating?: readonly Pick<FloatingAddressAnswer, "Address" | "Holder">[];
  /** Its host names with their path, as "shop.example.com/api". The first 20. */
  readonly Routes?: readonly string[];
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
  /** The service's number among those that share the port. The key of its traffic is then as "udp/53#2". */
  readonly Sharer?: number;
  /** The value of `weft.publish.address` for the port. */
  readonly Addresses?: readonly string[];
  readonly Mode: string;
}

export interface OverviewTask {
  readonly ID: string;
  readonly ServiceID: string;
  /** The replica's number. Absent for a global service and for a job. */
  readonly Slot?: number;
  readonly NodeID: string;
  readonly State: string;
  readonly DesiredState: string;
  /** When it reached its state. */
  readonly Since: string;
  /** The error, or what it is doing: "draining, 3 connections". A worker gets no error. */
  readonly Message: string;
  /** Restarts of its slot before this task. */
  readonly Restarts: number;
  /** Its node is away, so `State` is only the last known one. */
  readonly Lost?: true;
  /** The task is a canary that has not been promoted. */
  readonly Canary?: true;
}

export interface OverviewHistoryStep {
  readonly At: number;
  readonly Ports: Readonly<Record<string, readonly [number, number]>>;
}
