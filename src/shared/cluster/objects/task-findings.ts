/** A node's findings about one of its tasks. Each finding is optional. */
import type { PortProtocol } from "./ports.ts";

/** The store keeps findings, so longer lists and texts are cut. */
export const FINDING_LIMITS = {
  networks: 64,
  mounts: 16,
  ranges: 16,
  listeners: 8,
  peers: 8,
  logLines: 5,
  lineLength: 200,
  outputLength: 300,
} as const;

/** Both ends are included. They are equal for a single port. */
export interface PortRange {
  readonly protocol: PortProtocol;
  readonly first: number;
  readonly last: number;
}

/** A socket on which a task's program waits for clients. */
export interface Listener {
  readonly protocol: PortProtocol;
  readonly port: number;
  /**
   * Set if clients of published ports cannot reach the socket: its address, such as "127.0.0.1", "::1" or the task's
   * address in another network.
   */
  readonly onlyAt?: string;
}

/** The task's sockets, compared with the target ports of its published ports. */
export interface Listening {
  /** Target ports on which the task listens. */
  readonly served: readonly PortRange[];
  /** Target ports on which it does not listen. Empty if all is well. */
  readonly unserved: readonly PortRange[];
  /** Its other sockets, if a port is unserved. Those with the number of an unserved port come first. */
  readonly instead: readonly Listener[];
  /**
   * The time from the container's start until it listened on all of `served`, or on all of `instead` if it serves no port.
   * Absent if the node did not see that.
   */
  readonly afterMs?: number;
}

export interface FailedCheck {
  /** -1 if the check timed out or could not start. */
  readonly exitCode: number;
  /** One line, which may be empty. */
  readonly output: string;
}

/** The progress of an image's copy from another node. */
export interface ImageCopy {
  readonly receivedBytes: number;
  /** An estimate, until the copy is complete. */
  readonly sizeBytes: number;
}

export const MISSING_KINDS = ["image", "mount", "command", "device"] as const;
export type MissingKind = (typeof MISSING_KINDS)[number];

/** A shorter wait needs no reason. */
export const SILENT_WAIT_MS = 5_000;

/** In the order in which a node takes them. */
export const START_STEPS = [
  "files",
  "volumes",
  "image",
  "networks",
  "container",
  "ports",
  "start",
  "route",
] as const;
export type StartStep = (typeof START_STEPS)[number];

export interface Waiting {
  readonly step: StartStep;
  /** Set if the step fails and is repeated. */
  readonly error?: string;
}

/** A TCP port at an IPv4 address. */
export interface Destination {
  readonly address: string;
  readonly port: number;
}

/** The name of a container's host in Docker Desktop. The Engine on Linux does not know it. */
export const HOST_NAME = "host.docker.internal";

/** Whether a name in lower case may be meant for a service or the task's host, as "db" and "tasks.db.back". Other names belong to the public DNS. */
export function isInternalName(name: string): boolean {
  return /^(?:tasks\.)?[a-z0-9][\w-]{0,62}(?:\.[\w-]{1,63}|\.[\w.-]{1,63}\.(?:local|internal))?$/.test(
    name,
  );
}

/** A line of a log about a file that the program may not use. */
export const ACCESS_ERROR =
  /permission denied|operation not permitted|not writable|read-only file system/i;

/** Texts have no control characters, and the values of the task's secrets are masked in them. */
export interface TaskFindings {
  /** Set on a running task with published ports, and on a starting one that lacks a port for which an update waits. */
  readonly listening?: Listening;
  /** The task has no published port and no health check, and listens on none of the ports that its image exposes. */
  readonly isWorker?: true;
  /** The kernel killed a process of the task for lack of memory. If that was a child, the task may still run. */
  readonly outOfMemory?: true;
  /** The last health check of a task that is unhealthy, or that is starting and has not passed a check yet. */
  readonly failedCheck?: FailedCheck;
  /** The last lines that a failed task wrote, oldest first. For a running task, the `ACCESS_ERROR`s that it repeats. */
  readonly logLines?: readonly string[];
  /** The node lacks this to start the task. The status's `err` has the Engine's text. */
  readonly missing?: MissingKind;
  /** Set while a preparing task waits for its image from another node. */
  readonly imageCopy?: ImageCopy;
  /** Set while a step of the task's start takes long. */
  readonly waiting?: Waiting;
  /** Internal names for which the task keeps asking in vain. */
  readonly unresolved?: readonly string[];
  /** Ports in its networks or at 127.0.0.1 to which it keeps connecting in vain. */
  readonly unreached?: readonly Destination[];
  /** Set while clients keep trying a closed port of the task. Only loopback addresses count for `onlyAt`. */
  readonly refusing?: { readonly listeners: readonly Listener[] };
  /** A volume that exists with other driver options than its mount has. The options stay on the node: they may hold a password. */
  readonly outdatedVolume?: string;
  /** The path of an image's `VOLUME` without a mount. The Engine puts an anonymous volume there. */
  readonly imageVolume?: string;
  /** Such a path with the program's files, although the task has a mount above or below it. */
  readonly strandedVolume?: string;
  /** The targets of the mounts that the image declares as its `VOLUME`. Set from `ready` on, if the task keeps data. */
  readonly declaredMounts?: { readonly targets: readonly string[] };
  /** The container is paused, as by `docker pause`. */
  readonly paused?: true;
  /** The IDs of the networks that the running container has left, as by `docker network disconnect`. */
  readonly disconnected?: readonly string[];
  /** The task is at its CPU limit most of the time. */
  readonly throttled?: true;
  /** The task asks its worker's API for what only managers answer. */
  readonly needsManager?: true;
}
