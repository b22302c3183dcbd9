/**
 * The centre of a node: one table with everything that its parts need to know of each other. Each field has one writer,
 * which `Writers` names. All other parts read the field and watch it, so that no part has to call the next one.
 *
 * Values are never changed in place. The mesh may hold ten thousand services, so readers cache their results by an
 * object's identity. Pass the same object on wherever nothing has changed.
 */

import type { HiddenRoute } from "../../shared/cluster/networks/hidden-routes.ts";
import { MTU_ETHERNET } from "../../shared/cluster/networks/network-constants.ts";
import type { FloatingStatus } from "../../shared/cluster/objects/floating-status.ts";
import type { HostProblem } from "../../shared/cluster/objects/host-problem.ts";
import type { FailingRoute } from "../../shared/cluster/objects/proxy-problem.ts";
import type {
  NodeCSIInfo,
  NodeDescription,
  NodeEncryption,
  PortConfig,
  PortProblem,
  ProxyProblem,
  Task,
  TaskStatus,
} from "../../shared/cluster/objects.ts";
import { type CopyRecord } from "../../shared/cluster/objects.ts";
import type { Mesh } from "../../shared/mesh/mesh.ts";
import type { TaskAssignment, TunnelKeys } from "../../shared/protocol/assignment.ts";
import type { NodeCertificates } from "../../shared/protocol/host-certificates.ts";
import type { MeshView } from "../datapath/index.ts";
import type { EngineDescription } from "../engine/engine.ts";
import type { KeeperEndpoint, PortResult } from "../keeper/protocol.ts";
import type { EndpointOverrides } from "./mesh/corrected-mesh.ts";

export interface NodeFacts {
  /** The mesh as managers have it, without invalid parts. Undefined until a session or the last daemon's files bring it. */
  readonly mesh: Mesh | undefined;
  /** This node's tasks as managers want them. */
  readonly assigned: AssignedTasks;
  /** From the last daemon's files. */
  readonly last: RememberedTasks;
  /** This node's tasks as they are, by ID. Empty until the Engine has listed its containers. */
  readonly tasks: ReadonlyMap<string, LocalTask>;
  /** Whether the Engine answers. */
  readonly engineContact: EngineContact;
  /** From the first container that a stopping Engine signals, until the next Engine answers. */
  readonly isEngineStopping: boolean;
  /** How often the Engine has reported a new or removed volume. */
  readonly volumeEvents: number;
  /** How often the directory of a volume or bind mount has got or lost its files, or has lost its writer. */
  readonly directoryEvents: number;
  /** The writers of each local volume and bound path. */
  readonly copyRecords: readonly CopyRecord[];
  /** The host shuts down in order. */
  readonly isShuttingDown: boolean;
  /** Corrections of the managers' endpoints: the nodes' own announcements, and the results of this node's probes. */
  readonly announced: EndpointOverrides;
  /** Endpoints that the keeper has made for containers. Undefined until it has answered once. */
  readonly endpoints: readonly KeeperEndpoint[] | undefined;
  /** Ports that the keeper was asked to reserve, by key, and the result. */
  readonly portResults: ReadonlyMap<string, PortResult>;
  /** Host-mode ports of local tasks, by task ID. */
  readonly claims: ReadonlyMap<string, PortClaim>;
  /** Local tasks that count as running, but get no new connections: their sockets are gone, or the host shuts down. */
  readonly silent: ReadonlySet<string>;
  /** Local tasks that still run while the Engine has a problem. Undefined if it would end them. */
  readonly surviving: readonly string[] | undefined;
  /** The mesh that the kernel has. Set again by each pass. */
  readonly applied: AppliedMesh | undefined;
  /** The value of `applied` that the HTTP proxy has as well. Managers get its revision. */
  readonly confirmed: AppliedMesh | undefined;
  /** The value of `certificates` that the HTTP proxy has, while it answers at port 80. Managers get its thumbprint. */
  readonly proxyCertificates: NodeCertificates | undefined;
  /** The ports that the HTTP proxy has bound, or has failed to bind. */
  readonly proxyPorts: readonly number[];
  readonly proxyProblems: readonly ProxyProblem[];
  readonly failingRoutes: readonly FailingRoute[];
  readonly hiddenRoutes: readonly HiddenRoute[];
  readonly hostProblems: readonly HostProblem[];
  /** The mesh has IPv6 on this host. Undefined until the kernel has a mesh. */
  readonly ipv6: boolean | undefined;
  /** The smallest MTU of the routes to the peers. */
  readonly uplinkMTU: number;
  /** Addresses of local tasks that the kernel routes to. */
  readonly reachable: ReadonlySet<string>;
  /** Local tasks without a link that the mesh still lists. Set again by each pass. */
  readonly gone: readonly string[];
  /** Published ports that this node does not answer. */
  readonly portProblems: readonly PortProblem[];
  /** Parts of the mesh that the kernel refuses, each as a sentence. */
  readonly kernelProblems: readonly string[];
  /** The managers' view of the keys of encrypted networks. Undefined without such networks. */
  readonly tunnelKeys: TunnelKeys | undefined;
  /** The certificates of host names, with their keys. Undefined until a session brings them: the daemon stores none. */
  readonly certificates: NodeCertificates | undefined;
  /** Whether a peer gets no packets through the tunnel. */
  readonly tunnelBroken: boolean;
  /** This node's keys. Undefined until the kernel has been asked for them. */
  readonly encryption: NodeEncryption | undefined;
  /** Undefined until the Engine has described itself, or is known to be away. */
  readonly description: NodeDescription | undefined;
  /** The Engine's part of the description, also from the last daemon's files. */
  readonly engineDescription: EngineDescription | undefined;
  /** This node as its CSI plugins describe it. */
  readonly csi: readonly NodeCSIInfo[];
  /** Cluster volumes that are mounted here, or may be. */
  readonly volumes: readonly string[];
  /** By path, whether this host has a device that a service names. */
  readonly devices: Readonly<Record<string, boolean>>;
  /** The floating addresses, with this node's part in each. */
  readonly floating: readonly FloatingStatus[];
  /** Links of local tasks that were deleted, as `linksOf` names them. */
  readonly lostLinks: ReadonlySet<string>;
}

export interface AssignedTasks {
  readonly tasks: readonly TaskAssignment[];
  /** False for the tasks in the last daemon's files: a manager may have removed some of them. */
  readonly isCurrent: boolean;
}

export interface RememberedTasks {
  /** By task ID. */
  readonly statuses: Readonly<Record<string, TaskStatus>>;
  /** When tasks began to drain, in milliseconds since 1970. */
  readonly drainingSince: Readonly<Record<string, number>>;
}

export interface LocalTask {
  readonly task: Task;
  readonly status: TaskStatus;
  /** False while a task that managers have removed is being ended. */
  readonly isAssigned: boolean;
  /** Undefined until the task listens on its ports, or the time limit for that is over. */
  readonly readiness: Readiness | undefined;
  /** In milliseconds since 1970. */
  readonly drainingSince?: number;
  /** When its container last got a signal, by the monotonic clock. */
  readonly signalledAt?: number;
}

/** Whether the node forwards connections to a task's host-mode ports. */
export type Readiness =
  | "running"
  /** It listens, and its health check has not succeeded yet. */
  | "listening"
  /** It is about to stop, or has stopped serving. Clients are refused, so that they can turn to another node. */
  | "closed";

export interface EngineContact {
  /** `away`: it has answered before, and does not now. */
  readonly state: "unknown" | "answers" | "away";
  /** The cause, once the Engine has been away for longer than a restart takes. */
  readonly problem?: string;
}

export interface AppliedMesh {
  /** The endpoint revision. */
  readonly revision: number;
  /** The value of `mesh` that the kernel's state was made from. */
  readonly mesh: Mesh;
  /** The endpoints that this node uses, after the nodes' announcements. */
  readonly view: MeshView;
}

export type FactName = keyof NodeFacts;

/** The facts that each part writes. */
export interface Writers {
  Agent:
    | "mesh"
    | "assigned"
    | "last"
    | "announced"
    | "tunnelKeys"
    | "tunnelBroken"
    | "certificates";
  Worker: "tasks" | "engineContact" | "isEngineStopping" | "volumeEvents";
  CopyRecorder: "copyRecords" | "directoryEvents";
  NodeDeparture: "isShuttingDown";
  KeeperLink: "endpoints" | "portResults";
  NodePorts: "claims";
  SilentTasks: "silent";
  SurvivingTasks: "surviving";
  MeshApplier:
    | "applied"
    | "ipv6"
    | "uplinkMTU"
    | "reachable"
    | "gone"
    | "portProblems"
    | "kernelProblems";
  ProxyLink: "confirmed" | "proxyCertificates" | "proxyPorts" | "proxyProblems" | "failingRoutes";
  NodeEncryptor: "encryption";
  NodeDescriber: "description" | "engineDescription";
  NodeVolumes: "csi" | "volumes";
  DeviceWatch: "devices";
  HostWatch: "hostProblems" | "hiddenRoutes";
  LinkWatch: "lostLinks";
  FloatingAddresses: "floating";
}

/** The table for a part that writes nothing. */
export type FactReader = Pick<FactTable, "now" | "watch">;

/** The table for a part that writes these facts. */
export interface FactWriter<Name extends FactName> extends FactReader {
  readonly set: (...change: Changes[Name]) => void;
}

/** The table for one of the `Writers`. */
export type FactsOf<Part extends keyof Writers> = FactWriter<Writers[Part]>;

type Changes = { [Name in FactName]: [name: Name, value: NodeFacts[Name]] };

const NOTHING_KNOWN: NodeFacts = {
  mesh: undefined,
  assigned: { tasks: [], isCurrent: false },
  last: { statuses: {}, drainingSince: {} },
  tasks: new Map(),
  engineContact: { state: "unknown" },
  isEngineStopping: false,
  volumeEvents: 0,
  directoryEvents: 0,
  copyRecords: [],
  isShuttingDown: false,
  announced: new Map(),
  endpoints: undefined,
  portResults: new Map(),
  claims: new Map(),
  silent: new Set(),
  surviving: undefined,
  applied: undefined,
  confirmed: undefined,
  proxyCertificates: undefined,
  proxyPorts: [],
  proxyProblems: [],
  failingRoutes: [],
  hiddenRoutes: [],
  hostProblems: [],
  ipv6: undefined,
  uplinkMTU: MTU_ETHERNET,
  reachable: new Set(),
  gone: [],
  portProblems: [],
  kernelProblems: [],
  tunnelKeys: undefined,
  certificates: undefined,
  tunnelBroken: false,
  encryption: undefined,
  description: undefined,
  engineDescription: undefined,
  csi: [],
  volumes: [],
  devices: {},
  floating: [],
  lostLinks: new Set(),
};

interface Watcher {
  readonly names: readonly FactName[];
  readonly onChange: () => void;
}

export class FactTable {
  #now: NodeFacts;
  readonly #watchers: Watcher[] = [];

  constructor(known: Partial<NodeFacts> = {}) {
    this.#now = { ...NOTHING_KNOWN, ...known };
  }

  /** The facts of this moment. The object never changes; ask again for later ones. */
  get now(): NodeFacts {
    return this.#now;
  }

  /** The same table, with a type that allows only this part's changes. */
  of<Part extends keyof Writers>(_part: Part): NoInfer<FactsOf<Part>> {
    return this;
  }

  /** The same value again is no change. */
  set(...[name, value]: Changes[FactName]): void {
    if (this.#now[name] === value) return;
    this.#now = { ...this.#now, [name]: value };
    for (const { names, onChange } of this.#watchers) if (names.includes(name)) onChange();
  }

  /** Calls back within each `set` that changes one of these fields, in the order in which parts began to watch. */
  watch(names: readonly FactName[], onChange: () => void): void {
    this.#watchers.push({ names, onChange });
  }
}

/** The task's status. Until the Engine has listed its containers, it is the one in the last daemon's files. */
export function statusOf({ tasks, last }: NodeFacts, taskID: string): TaskStatus | undefined {
  return tasks.get(taskID)?.status ?? last.statuses[taskID];
}

/** Until the Engine has listed its containers, a task with claimed ports counts as listening: it started long ago. */
export function readinessOf(facts: NodeFacts, taskID: string): Readiness | undefined {
  // The kernel drops the resets of a draining task, so new clients would get no answer at all.
  if (facts.silent.has(taskID)) return "closed";
  const local = facts.tasks.get(taskID);
  if (local !== undefined) return local.readiness;
  return statusOf(facts, taskID)?.state === "running" ? "running" : "listening";
}

/** A task's host-mode ports with their numbers. */
export interface PortClaim {
  readonly address: string;
  readonly ports: readonly PortConfig[];
  /** The service's labels, which limit the access to ports. */
  readonly labels: Readonly<Record<string, string>>;
  /** False until the keeper has reserved the ports. The task gets no connections before. */
  readonly granted: boolean;
}
