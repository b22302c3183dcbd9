/** A service: the specification of its tasks, their number and placement, and its updates. */
import type { NetworkID, ServiceID, TaskID } from "../../../base/ids.ts";
import type { ContainerSpec } from "./container-spec.ts";
import type { Labels, ObjectMeta, Version } from "./meta.ts";
import type { Resources } from "./node.ts";
import type { EndpointSpec, PortConfig } from "./ports.ts";

/** Durations in nanoseconds. The defaults for absent fields are Docker's: any, 5 s, no limit. */
export interface RestartPolicy {
  readonly condition?: "none" | "on-failure" | "any";
  readonly delay?: number;
  readonly maxAttempts?: number;
  readonly window?: number;
}

export interface Placement {
  readonly constraints?: readonly string[];
  readonly preferences?: readonly { readonly spread: { readonly spreadDescriptor: string } }[];
  readonly maxReplicas?: number;
  readonly platforms?: readonly { readonly architecture?: string; readonly os?: string }[];
}

export interface NetworkAttachmentConfig {
  readonly target: string;
  readonly aliases?: readonly string[];
  readonly driverOpts?: Labels;
}

export interface ResourceRequirements {
  readonly limits?: Resources;
  readonly reservations?: Resources;
  /** Swap space in addition to the memory limit, -1 for no limit. If absent, as much as the memory limit. */
  readonly swapBytes?: number;
  /** 0 to 100. The host's value if absent or -1. */
  readonly memorySwappiness?: number;
}

/** An image of a manager's Engine, which nodes copy from each other. */
export interface PinnedImage {
  /** As "sha256:…", from that Engine. */
  readonly id: string;
  /** A digest of the layers and settings. It is the same in both of the Engine's image stores. */
  readonly content: string;
  /** As "amd64". */
  readonly architecture: string;
  /** The user did not want the image resolved. A node that has an image of that name runs its own. */
  readonly isSpare?: true;
}

/** `lost`: no reachable node has the image. `unarchived`: a prune can remove its last copy. */
export type ImageProblem = "lost" | "unarchived";

export interface TaskSpec {
  readonly containerSpec: ContainerSpec;
  /** The image that tasks run if no registry has `containerSpec.image`. The API does not show it. */
  readonly pinnedImage?: PinnedImage;
  readonly resources?: ResourceRequirements;
  readonly restartPolicy?: RestartPolicy;
  readonly placement?: Placement;
  readonly networks?: readonly NetworkAttachmentConfig[];
  readonly logDriver?: { readonly name?: string; readonly options?: Labels };
  /** `service update --force` increases it. */
  readonly forceUpdate: number;
  readonly runtime?: string;
  /** Only in requests, which are refused: the Engine plugin that the service would install. */
  readonly pluginSpec?: Readonly<Record<string, never>>;
}

/** Durations in nanoseconds. Docker's defaults apply to absent fields. */
export interface UpdateConfig {
  readonly parallelism: number;
  readonly delay?: number;
  readonly failureAction?: "pause" | "continue" | "rollback";
  readonly monitor?: number;
  readonly maxFailureRatio?: number;
  readonly order?: "stop-first" | "start-first";
}

/** Exactly one field is set. */
export interface ServiceMode {
  readonly replicated?: { readonly replicas: number };
  readonly global?: Readonly<Record<string, never>>;
  readonly replicatedJob?: {
    /** Tasks at a time, by default 1. */
    readonly maxConcurrent?: number;
    /** Tasks in total, by default as many as `maxConcurrent`. */
    readonly totalCompletions?: number;
  };
  readonly globalJob?: Readonly<Record<string, never>>;
}

/** The state of a job. Written by the API together with the spec, and by the orchestrator for a schedule. */
export interface JobStatus {
  /** Each change of the service increases it. All of the job's tasks run again in each iteration. */
  readonly jobIteration: number;
  readonly lastExecution: string;
  /** Present with `weft.schedule`. A change of the service then begins no iteration, unless it is forced. */
  readonly schedule?: ScheduleStatus;
  readonly lastSuccess?: RunSuccess;
  /** The schedule's first time that no successful run has followed. Absent until that time has come. */
  readonly dueSince?: string;
}

/** A run of a job with a schedule in which all tasks have completed. */
export interface RunSuccess {
  readonly jobIteration: number;
  /** The end of its last task. */
  readonly at: string;
}

export interface ScheduleStatus {
  /** The schedule's times up to this one have had their run, or were skipped. */
  readonly handledUntil: string;
  /** The present iteration. Tasks are created only while it is open. */
  readonly run: "none" | "open" | "ended";
  /** The last write of the service has begun the present iteration. */
  readonly isForced?: true;
  /** Why the last time had no run. */
  readonly skipped?: "overlap" | "late";
}

export function isJob({ mode }: Pick<ServiceSpec, "mode">): boolean {
  return mode.replicatedJob !== undefined || mode.globalJob !== undefined;
}

export interface ServiceSpec {
  readonly name: string;
  readonly labels: Labels;
  readonly taskTemplate: TaskSpec;
  readonly mode: ServiceMode;
  readonly updateConfig?: UpdateConfig;
  readonly rollbackConfig?: UpdateConfig;
  readonly networks?: readonly NetworkAttachmentConfig[];
  readonly endpointSpec?: EndpointSpec;
}

export interface VirtualIP {
  readonly networkID: NetworkID;
  /** With prefix length, as "10.255.0.7/16". */
  readonly addr: string;
}

/** The ports and virtual IPs for `spec.endpointSpec`. */
export interface Endpoint {
  readonly spec: EndpointSpec;
  readonly ports: readonly PortConfig[];
  readonly virtualIPs: readonly VirtualIP[];
  /** The tasks' port for `weft.http.host`. A task that an update is about to replace keeps its own. */
  readonly httpPort?: number;
}

export const UPDATE_STATES = [
  "updating",
  "paused",
  "completed",
  "rollback_started",
  "rollback_paused",
  "rollback_completed",
] as const;

export interface UpdateStatus {
  readonly state: (typeof UPDATE_STATES)[number];
  readonly startedAt?: string;
  readonly completedAt?: string;
  readonly message: string;
  /** Failed replacements in this update. Not shown to users. */
  readonly failedTasks?: readonly TaskID[];
  /** Why the update is rolled back, if Docker's text does not say that. It follows the message at the end as well. */
  readonly cause?: string;
}

/** Whether an update or a rollback is replacing tasks. */
export function isUnderWay(status: UpdateStatus | undefined): boolean {
  return status?.state === "updating" || status?.state === "rollback_started";
}

export interface Service extends ObjectMeta {
  readonly id: ServiceID;
  /** Written by the API, and by the updater in an automatic rollback. */
  readonly spec: ServiceSpec;
  readonly previousSpec?: ServiceSpec;
  /**
   * The revision of the last change of `spec` that can replace tasks. Scaling during an update keeps it. Each task has
   * the value that it was created with.
   */
  readonly specVersion: Version;
  readonly jobStatus?: JobStatus;
  /**
   * Present until `weft promote`, and valid only for this `specVersion`. `previousSpec` is the stable version, and its
   * new tasks get `stableVersion`. Written by the API.
   */
  readonly canary?: { readonly specVersion: Version; readonly stableVersion: Version };
  /** Written by the allocator. */
  readonly endpoint?: Endpoint;
  /** Why the orchestrator cannot plan the service. Absent while it can. */
  readonly problem?: string;
  /** By the ID of a pinned image of `spec` or `previousSpec`. Written by the dispatcher. */
  readonly imageProblems?: Readonly<Record<string, ImageProblem>>;
  /** Written by the updater. */
  readonly updateStatus?: UpdateStatus;
  /**
   * The user's registry credentials from the CLI (X-Registry-Auth). They are sent to the agents that pull the image,
   * and never appear in the API or a log.
   */
  readonly registryAuth?: string;
  /** The credentials for `previousSpec`, for a rollback. */
  readonly previousRegistryAuth?: string;
}
