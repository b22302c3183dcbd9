/** A node: its specification, its own description, and its status. */

import { InvalidParameterError } from "../../../base/errors.ts";
import type { NodeID } from "../../../base/ids.ts";
import type { HiddenRoute } from "../networks/hidden-routes.ts";
import { type EncodedRecord, type EncodedStoredRecord, type MovedCopy } from "./copy-record.ts";
import type { FloatingStatus } from "./floating-status.ts";
import type { HostProblem } from "./host-problem.ts";
import type { Labels, ObjectMeta } from "./meta.ts";
import type { PortProtocol } from "./ports.ts";
import type { FailingRoute, ProxyProblem } from "./proxy-problem.ts";
import {
  type Decoded,
  type Field,
  int64,
  labels,
  list,
  omittedWhenEmpty,
  optional,
  required,
  struct,
  text,
  textOf,
  unlessEmpty,
} from "./schema.ts";
import type { Topology } from "./volume.ts";

export const NODE_AVAILABILITIES = ["active", "pause", "drain"] as const;
export type NodeAvailability = (typeof NODE_AVAILABILITIES)[number];
/** The state in Docker's API. `nodeStateOf` gives the finer one on which Weft decides. */
export type DockerNodeState = "unknown" | "down" | "ready" | "disconnected";
export type NodeRole = NodeSpec["role"];

export const nodeSpec = struct("swarm.NodeSpec", {
  name: unlessEmpty("Name", text),
  labels: required("Labels", labels, {}),
  role: mandatory("Role", "swarm.NodeRole", ["worker", "manager"]),
  availability: mandatory("Availability", "swarm.NodeAvailability", NODE_AVAILABILITIES),
});
export type NodeSpec = Decoded<typeof nodeSpec>;

/** A resource that users define, such as GPUs: a number of equal ones, or one with a name. One field is set. */
const genericResource = struct("swarm.GenericResource", {
  namedResourceSpec: optional(
    "NamedResourceSpec",
    struct("swarm.NamedGenericResource", {
      kind: omittedWhenEmpty("Kind", text, ""),
      value: omittedWhenEmpty("Value", text, ""),
    }),
  ),
  discreteResourceSpec: optional(
    "DiscreteResourceSpec",
    struct("swarm.DiscreteGenericResource", {
      kind: omittedWhenEmpty("Kind", text, ""),
      value: omittedWhenEmpty("Value", int64, 0),
    }),
  ),
});
export type GenericResource = Decoded<typeof genericResource>;

/** The generic resources that a node offers, or a task reserves. */
export const genericResources = unlessEmpty("GenericResources", list(genericResource));

const amounts = {
  nanoCPUs: unlessEmpty("NanoCPUs", int64),
  memoryBytes: unlessEmpty("MemoryBytes", int64),
  pids: unlessEmpty("Pids", int64),
};

/** A resource of a node, or of a service's reservation. */
export const resources = struct("swarm.Resources", { ...amounts, genericResources });
export type Resources = Decoded<typeof resources>;

export const limits = struct("swarm.Limit", amounts);

/** The roots that a node trusts, and the issuer of its certificate. */
export interface TLSInfo {
  /** PEM, one or more certificates. */
  readonly trustRoot: string;
  /** DER in base64. */
  readonly certIssuerSubject: string;
  readonly certIssuerPublicKey: string;
}

/** A node's part in encrypted networks. Its private keys exist only in its kernel. */
export interface NodeEncryption {
  /** The node's public keys. None until the managers ask for one. Two while keys change. */
  readonly keys: readonly { readonly generation: number; readonly publicKey: string }[];
  /** The oldest generation with which the node still sends. */
  readonly sendsWith: number;
  /** Why the node cannot encrypt, for example because its kernel has no WireGuard. */
  readonly problem?: string;
}

/** A node as one of its CSI plugins describes it. */
export interface NodeCSIInfo {
  readonly pluginName: string;
  /** The plugin's own ID of the node. */
  readonly nodeID: string;
  /** No limit when absent. */
  readonly maxVolumesPerNode?: number;
  readonly accessibleTopology?: Topology;
}

/** The node's own description, sent when its session begins and after each change. */
export interface NodeDescription {
  readonly hostname: string;
  /** The node's version of Weft. The dispatcher adds it from the node's hello. */
  readonly version?: string;
  readonly platform: { readonly architecture: string; readonly os: string };
  readonly resources: Resources;
  readonly engine: {
    readonly engineVersion: string;
    readonly labels: Labels;
    readonly plugins: readonly { readonly type: string; readonly name: string }[];
  };
  /**
   * All addresses of the host, except loopback, link-local IPv6 and Weft's own. The mesh identifies members as clients
   * by them.
   */
  readonly addresses: readonly string[];
  /** The addresses of each interface, for service names that resolve to ports on a named interface. */
  readonly interfaces?: readonly { readonly name: string; readonly addresses: readonly string[] }[];
  /**
   * Networks and interfaces at which the node answers a published port without a label of its own. Absent for all
   * addresses.
   */
  readonly publishDefault?: readonly string[];
  /** The smallest MTU of the routes to the other nodes. Absent for Ethernet's 1500. */
  readonly uplinkMTU?: number;
  readonly tlsInfo?: TLSInfo;
  /** Names from `NODE_FEATURES` of the node's version. */
  readonly features?: readonly string[];
  /** The daemon runs with `--no-container-options`. */
  readonly forbidsContainerOptions?: true;
  /** By path, whether the host has a device that a service names. */
  readonly devices?: Readonly<Record<string, boolean>>;
  readonly encryption?: NodeEncryption;
  /** Its CSI plugins for cluster volumes. */
  readonly csi?: readonly NodeCSIInfo[];
  /** The cluster volumes that the node has mounted, or may have. */
  readonly volumes?: readonly string[];
  /**
   * The names of the Engine's volumes on the host's own disks, without anonymous ones. Absent if the Engine has thousands, or
   * has not listed them.
   */
  readonly localVolumes?: readonly string[];
  /** The digests of the volumes that no task needs, if `localVolumes` has no room for them. */
  readonly otherVolumes?: string;
  /** The sources of bind mounts that are directories, and those that are other files. Only those that tasks need count. */
  readonly boundPaths?: readonly string[];
  readonly filePaths?: readonly string[];
  /** The awaited volumes and paths that the lists cover. */
  readonly lookedFor?: readonly string[];
  /** The volumes and bound paths that lie in memory, as with the option `type=tmpfs`. */
  readonly memoryVolumes?: readonly string[];
  /** The volumes and bound paths without files, with files, and on a shared file system. One in no list is unknown. */
  readonly emptyVolumes?: readonly string[];
  readonly filledVolumes?: readonly string[];
  readonly sharedVolumes?: readonly string[];
  /** The records of bind mounts. */
  readonly bindRecords?: readonly EncodedRecord[];
  /**
   * The records of the volumes' copies. Those of missing copies come first. Absent in the store, which has
   * `Node.copyRecords`.
   */
  readonly copyRecords?: readonly EncodedRecord[];
  /** The host shuts down in order, as for a reboot. Managers keep this until the node can run tasks again. */
  readonly isShuttingDown?: true;
  /** Its part in each floating address. `addresses` and `interfaces` never have these. */
  readonly floating?: readonly FloatingStatus[];
  /** Why the Engine is away. The node's status is then down. All versions send and store it under this name. */
  readonly runtimeProblem?: string;
  /** With `runtimeProblem` and the Engine's `live-restore`: the tasks that still run. They keep their slots and clients. */
  readonly survivingTasks?: readonly string[];
  /** The Engine stops or restarts, so the node gets no new tasks. */
  readonly isEngineStopping?: true;
  readonly hostProblems?: readonly HostProblem[];
  /** The host's routes that a network of the cluster hides. */
  readonly hiddenRoutes?: readonly HiddenRoute[];
  /** Rules of the mesh that the node's kernel refuses, one sentence each. */
  readonly kernelProblems?: readonly string[];
  /** The problems of the node's HTTP proxy. Absent while the node's HTTP proxy serves all routes, or is not needed. */
  readonly proxyProblems?: readonly ProxyProblem[];
  readonly failingRoutes?: readonly FailingRoute[];
}

/** A published port that a node does not answer, because it could not bind the port or lacks the interface. */
export interface PortProblem {
  readonly protocol: PortProtocol;
  readonly publishedPort: number;
  /** As in the `PortConfig` of the service that is concerned. */
  readonly sharer?: number;
  /** For example "address already in use" or "no interface eth1". */
  readonly reason: string;
}

export interface NodeStatus {
  readonly state: DockerNodeState;
  readonly message?: string;
  /** The source address of its session, or its advertised address. */
  readonly addr: string;
  /** The destination of VXLAN packets, if it differs from `addr`. */
  readonly dataPathAddr?: string;
  /**
   * The node's running tasks that do not answer probes. It is set in the state `unknown`, when the daemon has been away
   * for longer than a restart takes.
   */
  readonly lostTasks?: readonly string[];
}

/** A time in which a node did not answer. It ended before the node was down. */
export interface Silence {
  readonly endedAt: string;
  readonly ms: number;
}

/** A node with a copy of a local volume. The name outlives the node. */
export interface VolumePlace {
  readonly nodeID: NodeID;
  readonly name: string;
  /** The copy was there before the replica's first start. It may have the data, or be empty. */
  readonly isUnknown?: true;
  /** The replica has returned from this copy to an earlier one. */
  readonly isLater?: true;
  /** The replica has left it for a user's files. The removal of its node then gives it up. */
  readonly isCopied?: true;
  /** The node does not list the copy. The record stays, because a disk may only be unmounted. */
  readonly isMissing?: true;
  /** When the replica first and last ran on the copy. Absent if that is unknown. */
  readonly firstUse?: string;
  readonly lastUse?: string;
}

/** The record that a replica has its data in a node's copy of a local volume. */
export interface VolumeClaim {
  readonly volume: string;
  /** The service by its name, which a stack keeps when it is removed and deployed again. */
  readonly service: string;
  /** The replica's slot, or 0 for a job. */
  readonly slot: number;
  /** When the replica first ran on this copy. */
  readonly firstUse?: string;
  /** The node has listed the volume. It never lists one with a plugin or a network address. */
  readonly wasListed?: true;
  /** The volume has vanished under a service that stays. A removal of the service then gives no fresh start. */
  readonly isAwaited?: true;
  /** Whether the replica has always run beside one with a lower slot. A user who scales down expects to leave its data behind. */
  readonly isAdded?: boolean;
  /** The other copies that the replica has written, in the order in which it left them. */
  readonly left?: readonly VolumePlace[];
}

/** The record that a node's copy of a local volume is no replica's data. */
export interface SpareCopy {
  readonly volume: string;
  /** `unwritten`: the Engine has created it for a read-only mount. `forgotten`: a user has given it up. */
  readonly state: "unwritten" | "forgotten";
}

/**
 * The kind of a problem on the network. `loss`: a link loses packets at random. `tunnel`: a tunnel loses all packets, or
 * all of one sort. `path`: the node runs, and the leader does not reach it.
 */
export type NetworkProblemKind = "loss" | "tunnel" | "path" | "other";

/** Ends a wait for a node's report. It names a replica that another node still holds, or only the volume of a user's choice. */
export interface Exemption {
  readonly volume: string;
  readonly service?: string;
  readonly slot?: number;
}

export interface Node extends ObjectMeta {
  readonly id: NodeID;
  /** Written by the API. */
  readonly spec: NodeSpec;
  /** Written by the dispatcher, from the node's description. */
  readonly description?: NodeDescription;
  /** Written by the dispatcher. */
  readonly status: NodeStatus;
  /** The ports that the node does not answer. Written by the dispatcher, from the node's reports. */
  readonly portProblems?: readonly PortProblem[];
  /** The node's problems on the network. Written by the dispatcher, from the reports of all nodes. */
  readonly networkProblems?: readonly string[];
  /** The kind of each of these problems, by its text. */
  readonly networkProblemKinds?: Readonly<Record<string, NetworkProblemKind>>;
  /** The node's latest silences, the oldest first. Written by the dispatcher. */
  readonly silences?: readonly Silence[];
  /** The replicas that have their data on the node. Written by local-volumes, and by the API when a user gives up a copy. */
  readonly volumeClaims?: readonly VolumeClaim[];
  readonly spareCopies?: readonly SpareCopy[];
  /** The last reported records. They lie outside the description, so they outlast one without records. */
  readonly copyRecords?: readonly EncodedStoredRecord[];
  readonly movedCopies?: readonly MovedCopy[];
  /**
   * The node has yet to report its copies. This is set from the start of the only manager or a forced cluster, at this
   * revision, until the node's next session.
   */
  readonly unreported?: {
    readonly revision: number;
    readonly exemptions: readonly Exemption[];
    /** The only replicas that wait for the node, if it was already down. */
    readonly only?: readonly VolumeClaim[];
    /** Nothing suggests that the store is old, so tasks wait for the node only while it reconnects. */
    readonly isOrdinary?: true;
  };
  readonly managerStatus?: {
    readonly leader: boolean;
    readonly reachability: "unknown" | "unreachable" | "reachable";
    readonly addr: string;
  };
  /**
   * The node's number in the mesh, 1 to 16383. It is the conntrack zone and mark of connections that came in through
   * the node. Written by the allocator.
   */
  readonly index?: number;
  /** The node's own address in the ingress network, without prefix length. Written by the allocator. */
  readonly ingressAddress?: string;
}

/** A field with one of several words, whose absence is an error. A node's spec must be complete. */
function mandatory<const Word extends string>(
  wire: string,
  goType: string,
  words: readonly Word[],
): Field<Word> {
  return {
    wire,
    write: (word) => word,
    read(value, at) {
      const given = textOf(goType).decode(value, at);
      const word = words.find((candidate) => candidate === given.toLowerCase());
      if (word === undefined) throw new InvalidParameterError(`invalid ${wire}: "${given}"`);
      return word;
    },
  };
}
