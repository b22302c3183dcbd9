/**
 * The meaning of the messages in weft.proto, without their encoding. The dispatcher makes these values from the store, and
 * the agent acts on them.
 */

import type { Duplex } from "node:stream";
import type { DiskSpace } from "../../base/disk/disk-space.ts";
import type {
  Labels,
  LocalNetwork,
  NodeDescription,
  NodeRole,
  PortProblem,
  Task,
  TaskState,
  TaskStatus,
  VolumeAccessMode,
  VolumeSecret,
} from "../cluster/objects.ts";
import type { ContainerNames } from "../cluster/tasks/task-names.ts";
import type { VolumeWriter } from "../cluster/volumes/volume-writers.ts";
import { GOSSIP_PROBLEMS, TUNNEL_PROBLEMS } from "../mesh/gossip-report.ts";
import type { KernelMesh, KernelQuestion } from "../mesh/kernel-mesh.ts";
import type { Mesh } from "../mesh/mesh.ts";
import type { HostTrace, TraceQuestion } from "../mesh/trace-result.ts";
import type { KeyedNode } from "../mesh/tunnel-peers.ts";
import type { NodeCertificates } from "./host-certificates.ts";

/** A task that this node must run, or must end. */
export interface TaskAssignment {
  /**
   * The stored task, except for `desiredState`, which is what the agent may do now. A task that must stop keeps its old
   * state until every reachable node has confirmed that it forwards no new connection there, and the store has its
   * release. An unhealthy task must stop from then on, although the store still wants it to run.
   */
  readonly task: Task;
  readonly registryAuth?: string;
  /**
   * The task must stop, and no other task of its service serves. It accepts new clients until its present connections are
   * done. Then its status reports `renewed`.
   */
  readonly isLast?: true;
  /** The task's cluster volumes that are available to this node. The task waits for the others. */
  readonly volumes?: readonly VolumeAssignment[];
}

/** A cluster volume that a node may mount, with what its CSI plugin needs. */
export interface VolumeAssignment {
  readonly id: string;
  /** The plugin's own ID. */
  readonly volumeID: string;
  /** The plugin's name. */
  readonly driver: string;
  readonly accessMode: VolumeAccessMode;
  readonly volumeContext?: Labels;
  readonly publishContext?: Labels;
  readonly secrets?: readonly VolumeSecret[];
}

/** Data of secrets and configs by ID. It is kept in memory only. */
export interface Payloads {
  readonly secrets: ReadonlyMap<string, Uint8Array>;
  readonly configs: ReadonlyMap<string, Uint8Array>;
  /** IDs of the templates. Their placeholders are filled in for each task. */
  readonly templates: ReadonlySet<string>;
}

export const NO_PAYLOADS: Payloads = {
  secrets: new Map(),
  configs: new Map(),
  templates: new Set(),
};

/** The managers' mesh, and the mesh in each node's kernel. Nodes that did not answer are missing. */
export interface MeshSurvey {
  readonly mesh: Mesh;
  readonly kernels: ReadonlyMap<string, KernelMesh>;
}

/** The path of a packet through one node. */
export interface NodeTrace {
  /** Absent if the node has no session, or did not answer in time. */
  readonly trace?: HostTrace;
  /** The endpoint revision of the managers' mesh. */
  readonly revision: number;
}

export const PEER_PROBLEM_KINDS = ["silent", ...GOSSIP_PROBLEMS, ...TUNNEL_PROBLEMS] as const;
export type PeerProblemKind = (typeof PEER_PROBLEM_KINDS)[number];

/** A problem between two nodes, as one of them sees it. */
export interface PeerProblem {
  /** `silent`: the peer does not gossip. For the other kinds see gossip-report.ts. */
  readonly kind: PeerProblemKind;
  readonly peer: string;
  /** For `silent` the reason, for `name` the other host's address. */
  readonly detail?: string;
}

/** A task's newest status, from its node. */
export interface TaskStatusUpdate {
  readonly taskID: string;
  readonly status: TaskStatus;
}

/** A reported status that the manager does not store, and why. */
export interface RefusedStatus {
  readonly taskID: string;
  readonly reason: string;
}

/** The number of statuses in one report. A node spreads more over several, and a larger report ends its session. */
export const STATUSES_PER_REPORT_MAX = 1_000;

/** A request for log lines of these tasks. */
export interface LogSubscription {
  readonly id: string;
  readonly taskIDs: readonly string[];
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly follow: boolean;
  readonly tail?: number;
  readonly since?: string;
  readonly until?: string;
  /** The lines of all tasks come in order of time. A followed log cannot have that. */
  readonly isOrdered?: true;
  /** By task, the time of the last line that the reader has. It replaces `tail` and `since` for that task. */
  readonly after?: Readonly<Record<string, string>>;
}

export interface TaskLogMessage {
  readonly taskID: string;
  readonly nodeID: string;
  readonly stream: "stdout" | "stderr";
  /** RFC 3339 in UTC, with nine decimals. */
  readonly timestamp: string;
  /** Details from the log driver (`--log-opt env=…`, `labels=…`) in the Engine's form: `a=1,b=2`, escaped as in a URL. */
  readonly details?: string;
  /** One line with its newline, or raw output of a TTY. */
  readonly data: Uint8Array;
  /** The task's log cannot be read any further, and `data` has the reason. */
  readonly isError?: true;
}

export interface TaskUsage {
  readonly taskID: string;
  /** The CPU load, where 1,000,000,000 is one core. */
  readonly nanoCPUs: number;
  readonly memoryBytes: number;
  /** The CPU time since the task's start, at a time of its daemon's monotonic clock. */
  readonly counter?: { readonly cpuMs: number; readonly atMs: number };
}

export interface MeasuredUsage {
  readonly tasks: readonly TaskUsage[];
  /** The host's memory that programs can still get without swapping. */
  readonly availableMemoryBytes?: number;
  /** The file system with the Engine's images, containers and volumes. */
  readonly disk?: DiskSpace;
}

/** The usage of a node and its running tasks, or the reason why a node with a session has sent none. */
export type NodeUsage = MeasuredUsage | "silent";

/** A node's tasks, as managers may reach them. */
export interface TaskAccess {
  /** Opens a connection for one relay to the leader at this address. */
  connect(addr: string): Promise<Duplex>;
  /** The ID of the task's container. Undefined unless the task is assigned to this node and has one. */
  containerOf(taskID: string): string | undefined;
  /** Answers the HTTP requests on a connection that may reach only this container. */
  serve(connection: Duplex, containerID: string): void;
  /** Answers one request for the files of this node's volumes. */
  serveFiles(connection: Duplex): void;
  usage(): Promise<MeasuredUsage>;
  readonly volumes: VolumeAccess;
}

/** A named volume of one Engine. */
export interface NamedVolume {
  readonly name: string;
  /** The stack in its label, or empty. */
  readonly stack: string;
  /** It mounts a directory, a share or a disk, whose files outlive the volume. */
  readonly hasDevice: boolean;
}

/** A node's named volumes, as managers may reach them. */
export interface VolumeAccess {
  namedVolumes(): Promise<readonly NamedVolume[]>;
  /**
   * Deletes the volume, and the ended tasks' containers that have it. Throws if any other container has it. Succeeds if it
   * is gone.
   */
  deleteVolume(name: string): Promise<void>;
}

/** The data that nodes need to encrypt the traffic between them. */
export interface TunnelKeys {
  /** The generation of which all nodes make a key. 0 without encrypted networks. */
  readonly generation: number;
  /** The port for tunnel packets. */
  readonly port: number;
  /** The nodes' keys by node ID, this node's included. */
  readonly nodes: ReadonlyMap<string, KeyedNode>;
}

/** The part of the agent that handles a session's messages. The session calls it in order, and never after `stop`. */
export interface SessionHandler {
  /** All tasks of this node with their secrets and configs, after each change. */
  onTasks(assignments: readonly TaskAssignment[], payloads: Payloads): void;
  /** The complete mesh, after each change. */
  onMesh(mesh: Mesh): void;
  /** Everything that concerns encryption, after each change. Not called in clusters without an encrypted network. */
  onTunnelKeys?(keys: TunnelKeys): void;
  /** All certificates of host names, after each change. Not called in clusters without routes. */
  onCertificates?(certificates: NodeCertificates): void;
  /** The paths of the devices that services name, after each change. Not called in clusters without any. */
  onWantedDevices?(paths: readonly string[]): void;
  /** The volumes and bound paths for which tasks wait, after each change. */
  onAwaitedDirectories?(names: readonly string[]): void;
  /** Log lines for one request. Ends after the last line, or with the signal. */
  onLogs(
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<readonly TaskLogMessage[]>;
  /** The mesh in this node's kernel, read back. */
  onInspect(question: KernelQuestion): Promise<KernelMesh>;
  /** The path of a packet through this node. */
  onTrace(packet: TraceQuestion): Promise<HostTrace>;
  /** The tasks that write to this node's volumes, for the beginning of a session. */
  volumeWriters?(): readonly VolumeWriter[];
  /** The cluster no longer knows this node. */
  onRemoved(reason: string): void;
  onRole(role: NodeRole): void;
}

/**
 * The part of a session that sends the agent's reports. It keeps each report until a manager has acknowledged it,
 * across reconnects as well.
 */
export interface SessionReporter {
  reportStatus(update: TaskStatusUpdate): void;
  /** The endpoint revision that this node's kernel has applied. */
  reportApplied(revision: number): void;
  /** The ACME thumbprint that this node's proxy has. */
  reportThumbprint?(thumbprint: string): void;
  reportPortProblems(problems: readonly PortProblem[]): void;
  reportDescription(description: NodeDescription): void;
}

/** A user's own container that joins one of the cluster's networks. */
export interface AttachmentRequest {
  /** The network's name, ID or the beginning of an ID. */
  readonly network: string;
  readonly containerName: string;
  readonly aliases: readonly string[];
  /** The wanted IPv4 address. Any free address when absent. */
  readonly address?: string;
}

/** The address and the network of the container. */
export interface AssignedAttachment {
  readonly attachmentID: string;
  readonly networkID: string;
  readonly networkName: string;
  /** The container's addresses without prefix length, IPv4 first. */
  readonly addresses: readonly string[];
  /** The network, if each node makes it by itself. Its Engine assigns the address. */
  readonly localNetwork?: LocalNetwork;
}

/** Asks the managers for attachments. */
export interface AttachmentClient {
  /** Reserves an address. Resolves when this node knows the network as well. Rejects with the managers' refusal. */
  attach(request: AttachmentRequest): Promise<AssignedAttachment>;
  /** Gives attachments back. Callers repeat this while the mesh lists them, since a session may lose it. */
  detach(attachmentIDs: readonly string[]): void;
  /**
   * Reports the container that uses an attachment, if managers do not know it or know another name. Callers repeat this as
   * well.
   */
  reportContainer(attachmentID: string, holder: ContainerNames): void;
}

/** Whether the agent must end a task with this desired state. */
export function mustStop(desiredState: TaskState): boolean {
  return desiredState === "shutdown" || desiredState === "remove" || desiredState === "complete";
}
