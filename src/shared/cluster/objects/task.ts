/** A task: one container of a service on one node, and its state. */
import type { NetworkID, NodeID, ServiceID, TaskID } from "../../../base/ids.ts";
import { type MovedCopy } from "./copy-record.ts";
import type { Labels, ObjectMeta, Version } from "./meta.ts";
import type { LocalNetwork } from "./network.ts";
import type { GenericResource } from "./node.ts";
import type { PortConfig } from "./ports.ts";
import type { Endpoint, TaskSpec } from "./service.ts";
import type { PortRange, TaskFindings } from "./task-findings.ts";
import type { VolumeAttachment } from "./volume.ts";

/**
 * The states of a task, in order. A task's state never goes back (SwarmKit: design/task_model.md). `remove` is only a
 * desired state.
 */
export const TASK_STATES = [
  "new",
  "pending",
  "assigned",
  "accepted",
  "preparing",
  "ready",
  "starting",
  "running",
  "complete",
  "shutdown",
  "failed",
  "rejected",
  "remove",
  "orphaned",
] as const;
export type TaskState = (typeof TASK_STATES)[number];

const RANKS = Object.fromEntries(TASK_STATES.map((state, rank) => [state, rank])) as Readonly<
  Record<TaskState, number>
>;

export function isTaskStateAtLeast(state: TaskState, bound: TaskState): boolean {
  return RANKS[state] >= RANKS[bound];
}

/** Whether the task has ended. It never runs again. */
export function isTerminal(state: TaskState): boolean {
  return isTaskStateAtLeast(state, "complete");
}

export interface ContainerStatus {
  readonly containerID?: string;
  readonly pid?: number;
  readonly exitCode?: number;
}

export interface TaskStatus {
  readonly timestamp: string;
  readonly state: TaskState;
  /** Docker's text, such as "started", "preparing" or "pending task scheduling". */
  readonly message: string;
  readonly err?: string;
  /** The networks without a free address for a new task. */
  readonly fullNetworks?: readonly NetworkID[];
  readonly containerStatus?: ContainerStatus;
  /** Host-mode ports as the node has published them. */
  readonly portStatus?: { readonly ports: readonly PortConfig[] };
  /** The health check fails. The task gets no new connections and is about to be stopped. */
  readonly unhealthy?: true;
  /** A stopping task's connections have ended or used up their time. It gets no new connections. */
  readonly renewed?: true;
  /**
   * The task has ended by a restart of its container, its Engine or its host. Or it runs, and is about to end with its
   * host. It gets no new connections.
   */
  readonly interrupted?: true;
  /** The task is starting, and has no health check. Others may look for it before it listens. */
  readonly unchecked?: true;
  /** The task has passed a health check, which may be its image's, and has begun to run. */
  readonly passedCheck?: true;
  /**
   * Target ports that also answer over IPv6, such as "tcp/80". For others, a userspace proxy forwards IPv6 clients to
   * IPv4.
   */
  readonly ipv6Ports?: readonly string[];
  readonly findings?: TaskFindings;
}

export interface NetworkAttachment {
  /** The network. `overlay` marks a user's network, in which tasks are bridged. In the ingress network they are routed. */
  readonly network: { readonly id: NetworkID; readonly name: string; readonly overlay?: true };
  /** The task's addresses with prefix length, as "10.255.0.9/16". */
  readonly addresses: readonly string[];
}

/**
 * The orchestrator's notes on a task, which let delays and attempts survive a restart of the daemon. Not shown to
 * users.
 */
export interface Orchestration {
  /**
   * Why the predecessor makes way: it is outdated, has ended, or has to leave its node. A slot's first task has no origin.
   * The origin says nothing about this task's version, nor whether an update waits for it.
   */
  readonly origin?: "update" | "restart" | "move";
  /**
   * The node was away while the task should run. If the task ended meanwhile, that does not count as a failed attempt.
   */
  readonly wasAway?: true;
  /** The slot has its data on the task's node: the task has run there, or follows one that has. */
  readonly isAtHome?: true;
  /** The task's node has found all of its writable mounts on shared file systems, so the slot has no data there. */
  readonly isOnSharedStorage?: true;
  /** The task's service is a database, and has its files on the task's node or on shared storage. */
  readonly database?: "local" | "shared";
  /** The wait for the task's absent node is over. Another task may take the slot. */
  readonly isGivenUp?: true;
  /** Why the task was given up, such as "node2 did not answer for 15 s". Users see it once the task is replaced. */
  readonly absence?: string;
  /** A user has chosen another copy of the task's volume. The task leaves its node. Written by the API. */
  readonly isDismissed?: true;
  /** The slot did not serve when the update reached it. The update does not wait for this task if no node has room. */
  readonly isExcused?: true;
  /** The predecessor was interrupted. This task starts soon, and clients wait for it. */
  readonly isAwaited?: true;
  /** The task waits for the services in `weft.after`. The scheduler leaves it pending. */
  readonly isDeferred?: true;
  /** The desired state stays `ready` until this time. */
  readonly notBefore?: string;
  /** When the slot was restarted with this spec. Kept only if the restart policy limits the attempts. */
  readonly restarts?: readonly string[];
  /** How often the slot was restarted with this spec. */
  readonly restartCount?: number;
  /** The series of failures directly before this task, and how long the last failed task lived. */
  readonly failures?: { readonly inRow: number; readonly lastLifeMs: number };
  /** The predecessor of this task in a rebalancing. It keeps the slot until this one has proved to work. */
  readonly onTrialFor?: TaskID;
  /** A canary's share of new connections, from 0 to 100. It is set until the promotion. */
  readonly canaryPercent?: number;
  /** When the task was first seen running, if an update or a rebalancing monitors it. */
  readonly runningAt?: string;
  /** The ports for which an update's new task waits. Its node keeps it `starting` until it listens on one of them. */
  readonly awaitedPorts?: AwaitedPorts;
  /** The task is new in an update, and no old task listens on a port that its image exposes. Its node does not wait for one. */
  readonly followsWorkers?: true;
}

export interface AwaitedPorts {
  /** Target ports on which the service's old tasks listened. */
  readonly ports: readonly PortRange[];
  /** The longest time that an old task needed for that. */
  readonly afterMs: number;
  /** When the task was first seen without any of the ports. */
  readonly lackingSince?: string;
  /** No other task of the service serves, so this one may run without the ports. */
  readonly mayRun?: true;
  /** The wait has lasted so long that the update pauses. */
  readonly isOverdue?: true;
}

/** The service that a task of `weft run` imitates. The task's own `serviceID` is that of no service. */
export interface OneOff extends Pick<Task, "serviceID" | "serviceAnnotations" | "slot"> {
  /** The volumes and bound paths that have lost their files on its node. Their other tasks wait until this one ends. */
  readonly restores?: readonly string[];
  /** The paths with stored files that the task gets read-only, because another task writes them. */
  readonly readOnly?: readonly string[];
  readonly terminal?: { readonly rows: number; readonly columns: number };
}

export interface Task extends ObjectMeta {
  readonly id: TaskID;
  readonly serviceID: ServiceID;
  /** The replica's number, from 1 in a replicated service. Absent in a global service, which has one task for each node. */
  readonly slot?: number;
  /**
   * The revision in which the task was created. It gives the order of tasks even if clocks were changed. A task without
   * it is ordered by its time.
   */
  readonly madeAt?: number;
  /**
   * The task's node. Written by the scheduler, and by the orchestrator for global services and for tasks that stay with
   * their data.
   */
  readonly nodeID?: NodeID;
  readonly spec: TaskSpec;
  /** The service's `specVersion` for this `spec`. A successor that keeps its version keeps this too. */
  readonly specVersion: Version;
  /** A release or its undo had written the service when the task was created. Its health check then begins early. */
  readonly isOfRelease?: true;
  /** The job's iteration. Absent in other services. */
  readonly jobIteration?: number;
  /** The service's name and labels when the task was created, so that a task can be shown without its service. */
  readonly serviceAnnotations: { readonly name: string; readonly labels: Labels };
  /** The service that a task of `weft run` imitates. The leader's `OneOffs` then takes the orchestrator's part. */
  readonly oneOff?: OneOff;
  /** The task returns its service from a failed version. No user waits for it, so no conflict of files may stop it. */
  readonly isUndo?: true;
  /** Written by the orchestrator. */
  readonly desiredState: TaskState;
  /** Written by the orchestrator. */
  readonly orchestration?: Orchestration;
  /** The task's node may have the order to stop, so the task gets no more clients. Written by the dispatcher. */
  readonly isReleased?: true;
  /** Written by the allocator and the scheduler up to `assigned`, then by the agent through the dispatcher. */
  readonly status: TaskStatus;
  /** A copy of the service's endpoint, written by the allocator. */
  readonly endpoint?: Endpoint;
  /** Written by the allocator. */
  readonly networksAttachments: readonly NetworkAttachment[];
  /** Its networks with local drivers. Written by the allocator. */
  readonly localNetworks?: readonly LocalNetwork[];
  /** The node's generic resources that the task has. Written by the scheduler. */
  readonly assignedGenericResources?: readonly GenericResource[];
  /** The local volumes that its node must not create anew. The scheduler sets them, and local-volumes updates them until the start. */
  readonly requiredVolumes?: readonly string[];
  /** The volumes and bound paths that have had files on its node. The task waits while one of them has lost them. */
  readonly requiredFiles?: readonly string[];
  /** The directories that have been on a shared file system. The node rejects the task if it has only an empty directory there. */
  readonly requiredShares?: readonly string[];
  /** In the files of 0.8.0: the bound paths in which its replica has files on another node. The task waits while one is empty. */
  readonly requiredBinds?: readonly string[];
  /** Orders the writers of local volumes without a clock. It exceeds each turn that a node had reported at the assignment. */
  readonly volumeTurn?: number;
  readonly movedCopies?: readonly MovedCopy[];
  /** The volumes that the task sends to another node, as a part of a move. */
  readonly sentVolumes?: readonly string[];
  /** The cluster volumes for its mounts. Written by the scheduler. */
  readonly volumes?: readonly VolumeAttachment[];
}
