/**
 * The agent's interface to the Docker Engine. One contract suite (engine-contract.ts) runs on a real Engine and on the
 * fake. Times are milliseconds, and IDs are the Engine's own.
 */

import type { DiskSpace } from "../../base/disk/disk-space.ts";
import { SystemError } from "../../base/errors.ts";
import type {
  Directory,
  DNSConfig,
  FailedCheck,
  HealthConfig,
  Labels,
  LocalNetwork,
  Mount,
  NodeDescription,
  Privileges,
  Resources,
  Ulimit,
} from "../../shared/cluster/objects.ts";
import type { ContainerOptions } from "../../shared/cluster/tasks/container-labels.ts";
import type { ContainerNames } from "../../shared/cluster/tasks/task-names.ts";
import type { PluginRecords } from "../../shared/plugins/network-plugin.ts";
import type { VolumeAccess } from "../../shared/protocol/assignment.ts";

/**
 * The time within which a restarted Engine answers again. If it is away for longer, the node goes down, and managers
 * replace its tasks that do not survive with `live-restore`. The node still forwards published ports.
 */
export const ENGINE_AWAY_MS = 10_000;

/**
 * A container cannot start, but a new one could. Either its network was pruned, which a container that never ran does not
 * prevent. Or the Engine or the daemon ended while it created the container, so the container has no address.
 */
export class IncompleteContainerError extends SystemError {}

/** A container to create, without templates and with defaults filled in. */
export interface ContainerConfig {
  /** The container's name, which is unique on the node: `service.slot.taskID`. */
  readonly name: string;
  readonly taskID: string;
  readonly image: string;
  readonly labels: Labels;
  readonly entrypoint?: readonly string[];
  readonly args?: readonly string[];
  readonly env: readonly string[];
  readonly hostname?: string;
  readonly workingDir?: string;
  readonly user?: string;
  readonly groups?: readonly string[];
  readonly tty?: boolean;
  readonly openStdin?: boolean;
  /** The end of an attached client's input is the end of the program's. */
  readonly stdinOnce?: boolean;
  /** The terminal's first size. Engines before 23 ignore it. */
  readonly terminal?: { readonly rows: number; readonly columns: number };
  readonly readOnly?: boolean;
  readonly init?: boolean;
  readonly stopSignal?: string;
  readonly stopGraceMs: number;
  readonly mounts: readonly ContainerMount[];
  /** Mounts of /var/run/docker.sock give access to the Engine's own API, not to the cluster's. */
  readonly engineSocket?: true;
  readonly healthcheck?: HealthConfig;
  /** The health check, which may be the image's, runs each second until it passes. That needs Engine 25. */
  readonly checksEarly?: true;
  readonly extraHosts?: readonly string[];
  readonly dns?: DNSConfig;
  readonly sysctls?: Labels;
  readonly capabilityAdd?: readonly string[];
  readonly capabilityDrop?: readonly string[];
  readonly ulimits?: readonly Ulimit[];
  readonly privileges?: Privileges;
  readonly options?: ContainerOptions;
  readonly oomScoreAdj?: number;
  readonly limits?: Resources;
  /** Swap in addition to the memory limit. -1 for no limit. As much as the memory limit when absent. */
  readonly swapBytes?: number;
  /** The tendency to swap, from 0 to 100. The host's own when absent. */
  readonly memorySwappiness?: number;
  readonly logDriver?: { readonly name?: string; readonly options?: Labels };
  /** Uses the host's own network. */
  readonly hostNetwork?: boolean;
  /** The container's networks with its addresses. Without networks it is on the Engine's default bridge. */
  readonly networks?: readonly ContainerNetwork[];
}

export interface ContainerMount extends Mount {
  /** A file that Weft has made for this container alone. The Engine may change its SELinux label. */
  readonly isOwnFile?: true;
}

/** A user and a group of the host. */
export interface FileOwner {
  readonly uid: number;
  readonly gid: number;
}

/** A container's addresses in one network. */
export interface ContainerNetwork {
  readonly name: string;
  /** The addresses without prefix length, IPv4 first. */
  readonly addresses: readonly string[];
  /** The ingress network, which connects published ports. Other tasks cannot reach the container there. */
  readonly isMesh?: true;
  /** Further names that the container's own /etc/hosts has for these addresses. */
  readonly ownNames?: readonly string[];
  /** Prefix of the interface's name; `eth` when absent. */
  readonly interfacePrefix?: string;
  /** The service's `driver_opts` for this network. */
  readonly driverOpts?: Readonly<Record<string, string>>;
}

/** One of the cluster's networks on the local Engine. It is created again after a prune. */
export interface PlaceholderNetwork {
  readonly name: string;
  /** CIDRs, IPv4 first. */
  readonly subnets: readonly string[];
  /** For users' overlay networks, which are bridged. The ingress network is routed. */
  readonly overlay?: {
    readonly networkID: string;
    readonly vni: number;
    readonly internal: boolean;
  };
  /** MTU of the containers' links. The uplink's MTU minus the tunnel's overhead when absent. */
  readonly mtu?: number;
  /** Bytes that encryption adds to each packet. The default MTU is smaller by this. */
  readonly encryptionOverhead?: number;
}

export type ContainerPhase = "created" | "running" | "exited";
export type ContainerHealth = "none" | "starting" | "healthy" | "unhealthy";

export interface ContainerState {
  readonly containerID: string;
  readonly taskID: string;
  readonly phase: ContainerPhase;
  readonly health: ContainerHealth;
  /** The Engine has only listed the container, so the fields about its settings are missing. */
  readonly isOutline?: true;
  /** The processes of a running container are frozen. */
  readonly isPaused?: true;
  /** The container has a health check, which may not have begun. */
  readonly isChecked?: true;
  /** The last health check if it has failed, with its whole output. */
  readonly failedCheck?: FailedCheck;
  readonly pid?: number;
  /** The file of a running container's network namespace. */
  readonly sandboxKey?: string;
  /** The gateway of each address that has one, for a running container in several networks. */
  readonly gateways?: Readonly<Record<string, string>>;
  /** The stop signal, as "SIGTERM" or "15". The Engine's default when absent. */
  readonly stopSignal?: string;
  /** Ports that the image exposes, as "tcp/80". */
  readonly exposedPorts?: readonly string[];
  /** The paths of the image's `VOLUME`. */
  readonly imageVolumes?: readonly string[];
  /** The host's path of each mount, by its path in the container. Only for an image with a `VOLUME`. */
  readonly mountSources?: Readonly<Record<string, string>>;
  readonly exitCode?: number;
  /** The Engine's error of the last start. */
  readonly error?: string;
  readonly oomKilled?: boolean;
}

/** An event of a container with a task's label, which may be a user's copy of the task's container. */
export interface ContainerEvent {
  readonly taskID: string;
  readonly containerID: string;
  /** `signal`: the container got a signal and may end. `oom`: the kernel has killed a process of it for lack of memory. */
  readonly kind: "start" | "signal" | "oom" | "die" | "health" | "pause" | "unpause" | "remove";
  /** The signal's number, as "15". */
  readonly signal?: string;
}

export type EngineEvent =
  | ContainerEvent
  /** The Engine has read its settings again, so its description may differ. */
  | { readonly kind: "reload" }
  /** A named volume was created or removed, or a container has stopped using it. */
  | { readonly kind: "volume" };

export interface VolumeList extends Pick<NodeDescription, "localVolumes" | "memoryVolumes"> {
  /** The volumes' paths, by the volume's name. */
  readonly paths?: ReadonlyMap<string, VolumePath>;
}

/** The place of a volume's files while no container mounts it. A volume on a block device has no such path. */
export interface VolumePath {
  readonly path: string;
  /** The path is the volume's `device`. Any other volume is local, wherever the Engine keeps it. */
  readonly isBound: boolean;
}

export interface EngineVolume {
  /** Tells the volume from an earlier one of its name. Absent unless its data is on this host's disks. */
  readonly identity?: string;
  readonly files?: VolumePath;
  readonly driver: string;
  readonly options: Readonly<Record<string, string | undefined>>;
  readonly labels: Readonly<Record<string, string | undefined>>;
}

export interface EnsureImageInit {
  /** The CLI's X-Registry-Auth: base64url of JSON. */
  readonly registryAuth?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: (text: string) => void;
  /** Uses a local image without a pull, also for a tag: set when this task has pulled it already. */
  readonly acceptLocal?: boolean;
  /** The caller has another source of the image. A pull then fails as it does with a local image. */
  readonly hasSubstitute?: boolean;
  /** The Engine lacked an image of this name, and has pulled it. */
  readonly onAdded?: () => void;
  /**
   * The pull failed and the local image is used, which may be older than the registry's. `isUnpublished`: nothing suggests
   * that a registry has the image.
   */
  readonly onPullFailed?: (reason: string, isUnpublished: boolean) => void;
}

export interface LogOptions {
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly follow: boolean;
  readonly timestamps: boolean;
  /** Adds the log driver's details and a space after the time. */
  readonly details?: boolean;
  /** Lines from the end; absent for all. */
  readonly tail?: number;
  /** RFC 3339 or Unix seconds. */
  readonly since?: string;
  readonly until?: string;
}

export interface LogFrame {
  readonly stream: "stdout" | "stderr";
  readonly data: Uint8Array;
}

/** The Engine's description of itself and its host. */
export interface EngineDescription extends Omit<NodeDescription, "addresses"> {
  /** Containers continue while the Engine is stopped, and it adopts them when it returns. */
  readonly keepsContainers?: true;
}

export interface Engine extends VolumeAccess {
  /** Describes the node. Throws UnavailableError if the Engine does not answer. */
  describe(): Promise<EngineDescription>;
  /**
   * Whether the Engine accepts new clients. False while the Engine stops, although it may still answer other calls. Never
   * rejects.
   */
  acceptsClients(): Promise<boolean>;
  /** Whether plugins were installed, enabled, loaded or removed since the last description. */
  hasOtherPlugins(): Promise<boolean>;
  /** The sorted names of the volumes that only this host has, without anonymous ones. */
  localVolumes(): Promise<VolumeList>;
  /** The directory at each path, or undefined if it cannot be read. It never rejects, and needs no Engine. */
  lookInto(paths: readonly string[]): Promise<readonly (Directory | undefined)[]>;
  /** The identity of the directory with all volumes. It differs while their disk is not mounted. */
  volumeDisk(): Promise<string>;
  /** Describes a volume. Undefined if none has this name. */
  inspectVolume(name: string): Promise<EngineVolume | undefined>;
  /** The file systems with images, containers and volumes. Known after `describe`, and also while the Engine is away. */
  disks(): Promise<readonly DiskSpace[]>;
  /** The host's IDs of root in containers. Their other users and groups count from there. */
  containerRoot(): Promise<FileOwner>;
  /** Pulls the image, unless its reference has a digest and it is local. Falls back to the local image. */
  ensureImage(image: string, init?: EnsureImageInit): Promise<void>;
  /** Creates the network unless it exists. Containers get no IPv6 address in a network without such a subnet. */
  ensureNetwork(network: PlaceholderNetwork): Promise<void>;
  /** Makes a network with a driver of the Engine's own. Throws if it needs settings that this host lacks. */
  ensureLocalNetwork(network: LocalNetwork): Promise<void>;
  /** Containers by their address in one of the cluster's networks, running or not. Empty if the network is gone. */
  addressesIn(network: string): Promise<ReadonlyMap<string, ContainerNames>>;
  /**
   * Removes the cluster's networks that are not wanted. `isWanted` is called right before each removal. Throws if
   * containers use one. With `forGood`, stopped containers do not count, although they cannot start without it.
   */
  sweepNetworks(isWanted: (name: string) => boolean, forGood?: boolean): Promise<void>;
  /** The networks of Weft's plugin, and the endpoints in them whose IDs are not among these. */
  pluginRecords(knownEndpoints: ReadonlySet<string>): Promise<PluginRecords>;
  /** Creates a container, or adopts an existing one of the same task. Resolves with its ID. */
  create(config: ContainerConfig): Promise<string>;
  /** Starts the container. Throws `IncompleteContainerError` if it must be created again. */
  start(containerID: string): Promise<void>;
  /**
   * Sends the stop signal, and kills after the grace period. Resolves when the container has ended, also if it had ended
   * before. Without `init`, the grace period is the one that the container was created with.
   */
  stop(containerID: string, init?: { readonly stopGraceMs: number }): Promise<void>;
  /** Removes the container by force, with its anonymous volumes. Succeeds also if it is gone. */
  remove(containerID: string): Promise<void>;
  inspect(containerID: string): Promise<ContainerState | undefined>;
  /** All containers that Weft has created, running or not. A renamed one is listed only if its ID is `recorded`. */
  list(recorded?: ReadonlySet<string>): Promise<readonly ContainerState[]>;
  /** Whether containers of tasks came, went, or have another state than in the last list. Costs the Engine little. */
  hasOtherContainers(): Promise<boolean>;
  /** Events of the Engine and of tasks' containers until the signal. Throws UnavailableError when the Engine goes away. */
  events(signal: AbortSignal): AsyncIterable<EngineEvent>;
  /** Events since the last read one, such as those from before the Engine answered again. */
  missedEvents(): Promise<readonly EngineEvent[]>;
  /** Batches of frames. None is empty. */
  logs(
    containerID: string,
    options: LogOptions,
    signal: AbortSignal,
  ): AsyncIterable<readonly LogFrame[]>;
}
