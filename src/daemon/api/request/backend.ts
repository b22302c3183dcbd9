/** The node behind the API. `manager()` is undefined on a worker, and the manager paths then answer Docker's refusal. */

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import type { MetricFamily } from "../../../base/metrics/metrics.ts";
import type { Notifier } from "../../../manager/alerts/notifier.ts";
import type { RootChange, RotationPlan } from "../../../manager/ca/root-rotation.ts";
import type { VolumeRequests } from "../../../manager/dispatcher/volume-requests.ts";
import type { OneOffs } from "../../../manager/one-offs/one-offs.ts";
import type { Snapshots } from "../../../manager/snapshots/snapshots.ts";
import type { Store } from "../../../manager/store/store.ts";
import type { ManagerWarning } from "../../../shared/cluster/nodes/manager-warning.ts";
import type {
  ClusterSpec,
  Network,
  Node,
  NodeAvailability,
  NodeRole,
  PortConfig,
  Task,
} from "../../../shared/cluster/objects.ts";
import type { FloatingAccess } from "../../../shared/mesh/floating-report.ts";
import type { GossipReport } from "../../../shared/mesh/gossip-report.ts";
import type { KernelQuestion } from "../../../shared/mesh/kernel-mesh.ts";
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import type { OwnKernel } from "../../../shared/mesh/own-kernel.ts";
import type { TraceQuestion } from "../../../shared/mesh/trace-result.ts";
import type { EncryptionReport } from "../../../shared/mesh/tunnel-peers.ts";
import type {
  AssignedAttachment,
  AttachmentRequest,
  LogSubscription,
  MeshSurvey,
  NodeTrace,
  NodeUsage,
  TaskLogMessage,
} from "../../../shared/protocol/assignment.ts";

export type LocalNodeState = "inactive" | "pending" | "active" | "error" | "locked";

/** The reason why a manager's copy of the store may lack changes. */
export interface Outdated {
  readonly warning: ManagerWarning;
  /** Present if the manager reaches no leader. It has the managers in reach, this one included. */
  readonly withoutLeader?: { readonly reachable: readonly string[] };
}

/**
 * The condition for which a request waits. Each includes the ones before, and each wait has a limit.
 * `role`: the end of a promotion or demotion, and a manager's newest state.
 * `store`: a store that cannot be read yet.
 * `leader`: the end of an election.
 */
export type Prerequisite = "nothing" | "role" | "store" | "leader";

/** The fields of the Swarm section of `docker info` that concern this node. */
export interface LocalNodeStatus {
  readonly state: LocalNodeState;
  readonly nodeID: string;
  readonly controlAvailable: boolean;
  readonly error: string;
  readonly warnings?: readonly ManagerWarning[];
  readonly outdated?: Outdated | undefined;
  /** The warning about a manager's nearly full disk, with the fix. Empty or absent if it has room. */
  readonly diskProblem?: string | undefined;
  /** The cause and the fix if the cluster continues without this manager. Otherwise empty or absent. */
  readonly exclusion?: string | undefined;
  readonly remoteManagers: readonly { readonly nodeID: string; readonly addr: string }[];
}

export interface LocalAddress {
  /** The node's address. Empty outside a cluster. */
  readonly nodeAddr: string;
  /** The cause and the fix if a change of addresses keeps an active node from working. Otherwise empty. */
  readonly problem: string;
}

export interface InitRequest {
  readonly listenAddr: string;
  /** An address or interface name, with or without a port. Empty to choose one. */
  readonly advertiseAddr: string;
  readonly dataPathAddr: string;
  readonly dataPathPort: number;
  readonly defaultAddrPool: readonly string[];
  readonly subnetSize: number;
  readonly forceNewCluster: boolean;
  /** The ID of a Swarm whose services are copied. A new one when absent. */
  readonly clusterID?: string;
  readonly availability: NodeAvailability;
  /** Whether the managers lock their keys. The spec has the same setting, and clients set either. */
  readonly autoLockManagers?: boolean;
  readonly spec: ClusterSpec;
}

export interface JoinRequest {
  readonly listenAddr: string;
  readonly advertiseAddr: string;
  readonly dataPathAddr: string;
  readonly remoteAddrs: readonly string[];
  readonly joinToken: string;
  readonly availability: NodeAvailability;
}

/** The new addresses of `weft reconnect`. Each address is empty if it stays as it is. */
export interface ReconnectRequest {
  /** The address of one manager, with or without a port. */
  readonly manager: string;
  readonly advertiseAddr: string;
  readonly dataPathAddr: string;
  /** A join token, to renew an expired certificate. Otherwise empty. */
  readonly token: string;
}

/** The parts of the node that only a manager has. */
export interface ManagerBackend {
  /** The cluster's state. On a manager that does not lead, `update` rejects with NotLeaderError. */
  readonly store: Store;
  /** Whether this manager may write to the store. False on a manager that does not lead. */
  readonly mayWrite: boolean;
  /** Throws NotLeaderError on a manager that does not lead: it has no sessions with nodes. */
  requireLeadership(): void;
  /** A signal that is aborted when this manager's present leadership ends. An answer that stays open has to end then. */
  leadership(): AbortSignal;
  rotateJoinToken(role: NodeRole): Promise<void>;
  /**
   * Resolves when the managers' keys are as the cluster's settings say. `rotatesKey` replaces the unlock key of a cluster
   * with autolock.
   */
  applyAutolock(rotatesKey: boolean): Promise<void>;
  /** The unlock key, as "SWMKEY-1-…"; empty without autolock. */
  readonly unlockKey: string;
  /** Computes the rotation that a change of the root starts, and passes it to `write`. Changes run one at a time. */
  changeRoot(asked: RootChange, write: (plan: RotationPlan) => Promise<void>): Promise<void>;
  /** Log lines of the tasks from all nodes, until the signal. */
  logs(
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<readonly TaskLogMessage[]>;
  /** The tasks of `weft run`. */
  readonly oneOffs: () => OneOffs;
  /** The leader's way to the repository of `weft snapshot`, and to the nodes' files. */
  readonly snapshots: () => Pick<Snapshots, "jobFor">;
  readonly notifier: () => Pick<Notifier, "failureOf">;
  /** Rejects if this host has no plugin of this name that provides secrets. */
  checkSecretDriver(name: string): Promise<void>;
  /** Networks that this host has routes to at the moment. */
  hostRoutes(): readonly string[];
  /** Reads the mesh from each node's kernel, and adds the managers' state. */
  surveyMesh(what?: KernelQuestion): Promise<MeshSurvey>;
  /** Asks the nodes for the CPU and memory of their tasks. Nodes without a session are missing. */
  surveyUsage(): Promise<ReadonlyMap<string, NodeUsage>>;
  /** Waits for the nodes to apply the routes of these services. Resolves with the nodes that have not. */
  awaitRoutes(serviceIDs: readonly string[]): Promise<readonly Node[]>;
  /** Asks single nodes about their volumes. */
  readonly nodeVolumes: () => Pick<VolumeRequests, "list" | "delete">;
  /** The connections to the tasks' nodes. Absent on a manager that does not lead. */
  readonly relays?: { reach(taskID: string): Duplex } | undefined;
  /** Asks a node what its kernel does with a packet. */
  traceOn(nodeID: string, packet: TraceQuestion): Promise<NodeTrace>;
  /** Creates a key for the gossip. Rejects with ConflictError while the previous one is still being distributed. */
  rotateGossipKey(): Promise<void>;
  /** All nodes make new keys for encrypted networks. Rejects with ConflictError while they change to the last ones. */
  rotateTunnelKeys(): Promise<void>;
}

export interface NetworkPeer {
  readonly hostname: string;
  readonly address: string;
}

/** A request that another manager sends to the leader. */
export interface LeaderRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly body: Uint8Array;
  readonly signal?: AbortSignal;
}

export interface BackupRequest {
  /** Whether a manager that cannot reach most of the others sends what it has. */
  readonly allowsOutdated: boolean;
  /** Sends the backup. The archive ends with an error if it is not complete. */
  readonly send: (archive: AsyncIterable<Uint8Array>, isCurrent: boolean) => Promise<void>;
}

/** Changes this node's membership in a cluster. */
export interface LifeBackend {
  /** Resolves when this node is not changing its role or restarting its components, or that takes too long. */
  settled(): Promise<void>;
  /** Creates a cluster with this node as its manager. Resolves with the node's ID. */
  init(request: InitRequest): Promise<string>;
  join(request: JoinRequest): Promise<void>;
  leave(force: boolean): Promise<void>;
  /** Gives this node new addresses: a manager's, or its own. */
  reconnect(request: ReconnectRequest): Promise<void>;
  /** Starts a manager that is locked. */
  unlock(unlockKey: string): Promise<void>;
}

/** Users' own containers in the cluster's networks. */
export interface AttachmentsBackend {
  /**
   * Reserves an address for a container of this node in a network of the cluster. Its network exists on the Engine
   * afterwards.
   */
  attach(request: AttachmentRequest): Promise<AssignedAttachment>;
  /** Ends the reservation of `attach`, because the container was created or will not be. */
  settle(attachmentID: string): void;
  /** A container may have left a network. The agent then returns the addresses that no container has. */
  markDirty(): void;
  /**
   * The Engine's name for a network of the cluster. Undefined for any other network, and for one that this node does
   * not have.
   */
  localName(reference: string): string | undefined;
}

/** The fields of the agent's table of facts that the API reads. */
export interface MemberFacts {
  readonly mesh: Mesh | undefined;
  /** This node's tasks, by ID. */
  readonly tasks: ReadonlyMap<string, { readonly task: Task; readonly status: Task["status"] }>;
  /** Their host-mode ports, including those that Weft chose. */
  readonly claims: ReadonlyMap<
    string,
    { readonly ports: readonly PortConfig[]; readonly granted: boolean }
  >;
}

/** The parts that every node of a cluster has. */
export interface MemberBackend {
  readonly agent: {
    readonly facts: { readonly now: MemberFacts };
    readonly attachments: AttachmentsBackend;
    readonly encryptor: { report(): Promise<EncryptionReport> };
    readonly worker: { noteRefusal(pid: number): void };
    /** The questions to this node's kernel. `ownKernel` is undefined until this node has a mesh. */
    readonly queries: { ownKernel(): OwnKernel | undefined };
  };
  readonly floating: FloatingAccess;
  gossip(): GossipReport;
  /** Pulls an image for a release that is about to be committed. */
  pullImage(image: string, registryAuth: string | undefined, signal: AbortSignal): Promise<void>;
}

export interface NodeBackend {
  status(): LocalNodeStatus;
  /** Lists the host's interfaces, which is slow beside many containers. So it is no part of `status`. */
  address(): LocalAddress;
  /** Sends the whole cluster as a compressed archive. */
  backup(request: BackupRequest): Promise<void>;
  /** Resolves when this manager's store is as new as the cluster, or most managers are away. */
  refresh(needs: Prerequisite): Promise<void>;
  /** Resolves when this manager's store has this revision. */
  caughtUp(revision: number): Promise<void>;
  /** Whether this manager reaches most managers, so that a request can wait for their leader. */
  expectsLeader(): boolean;
  /** Sends a request to the leader. Rejects with NotLeaderError where the leader cannot have got it. */
  askLeader(request: LeaderRequest): Promise<IncomingMessage>;
  /** Opens a connection to the container of a task on any node, for one HTTP request. Only a manager may. */
  reachTask(taskID: string): Duplex;
  readonly life: LifeBackend;
  manager(): ManagerBackend | undefined;
  /** The parts that every member has. Undefined outside a cluster. */
  member(): MemberBackend | undefined;
  /** All networks on a manager. On a worker, the networks that its containers are in. */
  networks(): readonly Network[];
  metrics(): Promise<readonly MetricFamily[]>;
}
