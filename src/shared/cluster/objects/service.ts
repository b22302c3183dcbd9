/** A service: the specification of its tasks, their number and placement, and its updates. */

import type { NetworkID, ServiceID, TaskID } from "../../../base/ids.ts";
import type { Autoscaling } from "./autoscaling.ts";
import { containerSpec, NO_CONTAINER } from "./container-spec.ts";
import type { ObjectMeta, Version } from "./meta.ts";
import { limits, resources } from "./node.ts";
import { endpointSpec, portConfig } from "./ports.ts";
import {
  counter,
  type Decoded,
  defaulted,
  duration,
  float32,
  hidden,
  int64,
  labels,
  list,
  marker,
  named,
  omittedWhenEmpty,
  oneOf,
  optional,
  required,
  struct,
  text,
  textOf,
  texts,
  uint64,
  unlessEmpty,
} from "./schema.ts";

const resourceRequirements = struct("swarm.ResourceRequirements", {
  limits: optional("Limits", limits),
  reservations: optional("Reservations", resources),
  /** Swap space in addition to the memory limit, -1 for no limit. If absent, as much as the memory limit. */
  swapBytes: optional("SwapBytes", int64),
  /** The tendency to swap, from 0 to 100. The host's value if absent or -1. */
  memorySwappiness: optional("MemorySwappiness", int64),
});
export type ResourceRequirements = Decoded<typeof resourceRequirements>;

/** When tasks start again. Durations are in nanoseconds. The defaults for absent fields are Docker's: any, 5 s, no limit. */
const restartPolicy = struct("swarm.RestartPolicy", {
  condition: defaulted(
    "Condition",
    oneOf(
      "swarm.RestartPolicyCondition",
      ["any", "none", "on-failure"],
      (word) => `invalid RestartCondition: "${word}"`,
    ),
    "any",
  ),
  delay: optional("Delay", duration),
  maxAttempts: defaulted("MaxAttempts", uint64, 0),
  window: optional("Window", duration),
});
export type RestartPolicy = Decoded<typeof restartPolicy>;

const preference = struct("swarm.PlacementPreference", {
  spread: required(
    "Spread",
    struct("swarm.SpreadOver", {
      spreadDescriptor: required("SpreadDescriptor", text, ""),
    }),
    { spreadDescriptor: "" },
  ),
});

const placement = struct("swarm.Placement", {
  constraints: unlessEmpty("Constraints", texts),
  preferences: unlessEmpty("Preferences", list(preference)),
  maxReplicas: unlessEmpty("MaxReplicas", uint64),
  platforms: unlessEmpty(
    "Platforms",
    list(
      struct("swarm.Platform", {
        architecture: unlessEmpty("Architecture", text),
        os: unlessEmpty("OS", text),
      }),
    ),
  ),
});
export type Placement = Decoded<typeof placement>;

const networkAttachment = struct("swarm.NetworkAttachmentConfig", {
  target: omittedWhenEmpty("Target", text, ""),
  aliases: unlessEmpty("Aliases", texts),
  driverOpts: unlessEmpty("DriverOpts", labels),
});
export type NetworkAttachmentConfig = Decoded<typeof networkAttachment>;

export const logDriver = struct("swarm.Driver", {
  name: unlessEmpty("Name", text),
  options: unlessEmpty("Options", labels),
});

/** An image of a manager's Engine, which nodes copy from each other. */
export interface PinnedImage {
  /** The image's ID in that Engine, as "sha256:…". */
  readonly id: string;
  /** A digest of the layers and settings. It is the same in both of the Engine's image stores. */
  readonly content: string;
  /** As "amd64". */
  readonly architecture: string;
  /** The user did not want the image resolved. A node that has an image of that name runs its own. */
  readonly isSpare?: true;
}

/** The problem of a pinned image. `lost`: no reachable node has the image. `unarchived`: a prune can remove its last copy. */
export type ImageProblem = "lost" | "unarchived";

export const taskSpec = struct("swarm.TaskSpec", {
  containerSpec: required("ContainerSpec", containerSpec, NO_CONTAINER),
  resources: optional("Resources", resourceRequirements),
  restartPolicy: optional("RestartPolicy", restartPolicy),
  placement: optional("Placement", placement),
  networks: unlessEmpty("Networks", list(networkAttachment)),
  logDriver: optional("LogDriver", logDriver),
  /** A counter that `service update --force` increases. */
  forceUpdate: required("ForceUpdate", counter, 0),
  runtime: defaulted("Runtime", textOf("swarm.RuntimeType"), "container"),
  /** Only in requests, which are refused: the Engine plugin that the service would install. */
  pluginSpec: optional("PluginSpec", marker("runtime.PluginSpec")),
  /** The image that tasks run if no registry has `containerSpec.image`. The API does not show it. */
  pinnedImage: hidden<PinnedImage>(),
});
export type TaskSpec = Decoded<typeof taskSpec>;

/** The settings of an update or a rollback. Durations are in nanoseconds. Docker's defaults apply to absent fields. */
const updateConfig = struct("swarm.UpdateConfig", {
  parallelism: required("Parallelism", uint64, 0),
  delay: unlessEmpty("Delay", duration),
  failureAction: defaulted(
    "FailureAction",
    oneOf(
      "string",
      ["pause", "continue", "rollback"],
      (word) => `unrecognized update failure action ${word}`,
    ),
    "pause",
  ),
  monitor: unlessEmpty("Monitor", duration),
  maxFailureRatio: defaulted("MaxFailureRatio", float32, 0),
  order: defaulted(
    "Order",
    oneOf("string", ["stop-first", "start-first"], (word) => `unrecognized update order ${word}`),
    "stop-first",
  ),
});
export type UpdateConfig = Decoded<typeof updateConfig>;

/** How many tasks a service has. Exactly one field is set. */
const serviceMode = struct("swarm.ServiceMode", {
  replicated: optional(
    "Replicated",
    struct("swarm.ReplicatedService", {
      replicas: required("Replicas", uint64, 1),
    }),
  ),
  global: optional("Global", marker("swarm.GlobalService")),
  replicatedJob: optional(
    "ReplicatedJob",
    struct("swarm.ReplicatedJob", {
      /** Tasks at a time, by default 1. */
      maxConcurrent: optional("MaxConcurrent", uint64),
      /** Tasks in total, by default as many as `maxConcurrent`. */
      totalCompletions: optional("TotalCompletions", uint64),
    }),
  ),
  globalJob: optional("GlobalJob", marker("swarm.GlobalJob")),
});
export type ServiceMode = Decoded<typeof serviceMode>;

/** The state of a job. Written by the API together with the spec, and by the orchestrator for a schedule. */
export interface JobStatus {
  /** The job's iteration, which each change of the service increases. All of the job's tasks run again in each iteration. */
  readonly jobIteration: number;
  readonly lastExecution: string;
  /** The stack has gone back to this version. The iteration starts no task, and counts as complete. */
  readonly isSkipped?: true;
  /** The state of the schedule, with `weft.schedule`. A change of the service then begins no iteration, unless it is forced. */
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

export const serviceSpec = struct("swarm.ServiceSpec", {
  name: required("Name", text, ""),
  labels: required("Labels", labels, {}),
  taskTemplate: required("TaskTemplate", taskSpec, {
    containerSpec: NO_CONTAINER,
    forceUpdate: 0,
  }),
  mode: required("Mode", serviceMode, {}),
  updateConfig: optional("UpdateConfig", updateConfig),
  rollbackConfig: optional("RollbackConfig", updateConfig),
  networks: unlessEmpty("Networks", list(networkAttachment)),
  endpointSpec: optional("EndpointSpec", endpointSpec),
});
export type ServiceSpec = Decoded<typeof serviceSpec>;

const virtualIP = struct("swarm.EndpointVirtualIP", {
  networkID: named<NetworkID>("NetworkID"),
  /** The address with prefix length, as "10.255.0.7/16". */
  addr: omittedWhenEmpty("Addr", text, ""),
});
export type VirtualIP = Decoded<typeof virtualIP>;

/** A task's port for the route with this name. */
export interface RouteTarget {
  readonly name?: string;
  readonly port: number;
  readonly scheme?: "https";
}

/** The ports and virtual IPs for `spec.endpointSpec`. */
export const endpoint = struct("swarm.Endpoint", {
  spec: required("Spec", endpointSpec, { mode: "vip", ports: [] }),
  ports: omittedWhenEmpty("Ports", list(portConfig), []),
  virtualIPs: omittedWhenEmpty("VirtualIPs", list(virtualIP), []),
  /** See `RouteTargets`. */
  httpPort: hidden<number>(),
  httpTargets: hidden<readonly RouteTarget[]>(),
});
export type Endpoint = Decoded<typeof endpoint>;

export const UPDATE_STATES = [
  "updating",
  "paused",
  "completed",
  "rollback_started",
  "rollback_paused",
  "rollback_completed",
] as const;

export const updateStatus = struct("swarm.UpdateStatus", {
  state: required(
    "State",
    oneOf("swarm.UpdateState", UPDATE_STATES, (word) => `invalid update state: "${word}"`),
    "updating",
  ),
  startedAt: unlessEmpty("StartedAt", text),
  completedAt: unlessEmpty("CompletedAt", text),
  message: omittedWhenEmpty("Message", text, ""),
  /** The first failed task of each slot in this update. Not shown to users. */
  failedTasks: hidden<readonly TaskID[]>(),
  /** The update is paused because this task does not listen, and continues by itself when that ends. */
  awaitedTask: hidden<TaskID>(),
  /** The version and the error of the task that began the rollback. The rollback may remove that task with its slot. */
  failure: hidden<{ readonly specVersion: number; readonly error: string }>(),
  /** A user's rollback has left a version that has never run. That one is the previous spec, and no way back. */
  leavesUnrunVersion: hidden<true>(),
});
export type UpdateStatus = Decoded<typeof updateStatus>;

/** Whether an update or a rollback is under way or paused. */
export function isUnfinished(status: UpdateStatus | undefined): boolean {
  return status !== undefined && !status.state.endsWith("completed");
}

/** Whether an update or a rollback is replacing tasks. */
export function isUnderWay(status: UpdateStatus | undefined): boolean {
  return status?.state === "updating" || status?.state === "rollback_started";
}

/** The defaults of `weft deploy` for one update. They are no part of the spec, which stays as its file has it. */
export interface ReleaseDefaults {
  readonly specVersion: Version;
  /**
   * The update starts each new task before it stops the old one. The orchestrator removes this if a new task has no room
   * beside the old one.
   */
  readonly startsFirst?: true;
  /** An update that a failure has paused continues when the new tasks have recovered. */
  readonly resumes?: true;
}

export interface Service extends ObjectMeta {
  readonly id: ServiceID;
  /** Written by the API, and by the updater in an automatic rollback. */
  readonly spec: ServiceSpec;
  readonly previousSpec?: ServiceSpec;
  /**
   * The revision of the last change of `spec` that can replace tasks. A write that continues an update keeps it. Each task has
   * the value that it was created with.
   */
  readonly specVersion: Version;
  readonly jobStatus?: JobStatus;
  /**
   * The update's canary. It is present until `weft promote`, and valid only for this `specVersion`. `previousSpec` is the
   * stable version, and its new tasks get `stableVersion`. Written by the API.
   */
  readonly canary?: { readonly specVersion: Version; readonly stableVersion: Version };
  /**
   * The defaults of a release. They are valid only for its `specVersion`, so Docker's commands keep Docker's defaults.
   * Written by a release and its undo.
   */
  readonly releaseDefaults?: ReleaseDefaults;
  /** The autoscaler's state. Written by the autoscaler, which also sets the number of replicas in `spec`. */
  readonly autoscaling?: Autoscaling;
  /** Written by the allocator. */
  readonly endpoint?: Endpoint;
  /** The twins that have run beside it on a local volume, and need not wait for it. Written by the orchestrator. */
  readonly sharesVolumeWith?: readonly ServiceID[];
  /** The targets of its mounts that its image declares as `VOLUME`, as nodes have last reported. Written by the orchestrator. */
  readonly declaredMounts?: readonly string[];
  /** The answer of `isDatabase` in the last plan. Written by the orchestrator. */
  readonly isDatabase?: true;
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
