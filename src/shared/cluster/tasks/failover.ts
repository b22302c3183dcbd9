/** Which tasks wait for an absent node, and which have their data there (docs/internals/decisions/0018). */

import type { Wait } from "../labels/basic-values.ts";
import { LABELS } from "../labels/label-table.ts";
import { FAILOVER_WAIT, REBOOT_WAIT } from "../nodes/failure-times.ts";
import { isDrainedOrGone, isSuspected, nodeStateOf, presenceOf } from "../nodes/node-state.ts";
import {
  isTaskStateAtLeast,
  isTerminal,
  type Mount,
  type Node,
  type Task,
  type TaskSpec,
} from "../objects.ts";
import { isSocket, isSystemPath } from "../volumes/system-paths.ts";
import { hasEnded, isWanted, phaseOf } from "./task-lifecycle.ts";

const NO_WAIT: Wait = { ms: 0, text: "0" };

const STORING_TYPES: ReadonlySet<Mount["type"]> = new Set(["volume", "bind", "cluster"]);
const NETWORK_TYPES: ReadonlySet<string> = new Set([
  "nfs",
  "nfs4",
  "cifs",
  "smb3",
  "ceph",
  "glusterfs",
]);

/** Whether the task writes to its host's files or to a volume, which two copies must not do at once. */
export function keepsData({ containerSpec }: TaskSpec): boolean {
  return containerSpec.mounts?.some(isWritable) === true;
}

export function isWritable({ type, readOnly, source = "", target }: Mount): boolean {
  if (type === "bind" && (isSystemPath(source) || isSocket(target))) return false;
  return STORING_TYPES.has(type) && readOnly !== true;
}

/**
 * Whether a replacement on another node starts without the task's data. A cluster volume follows the replacement, so
 * the task cannot continue after that.
 */
function hasLocalData({ spec, orchestration }: Task): boolean {
  const writable = (spec.containerSpec.mounts ?? []).filter(isWritable);
  if (orchestration?.isOnSharedStorage === true) return false;
  return writable.every(({ type }) => type !== "cluster") && !writable.every(isShared);
}

/** Whether the task may write to storage that is bound to its node. Only a plugin knows where its volumes lie. */
function writesToNode({ spec, orchestration }: Task): boolean {
  const isOfNode = (mount: Mount) => isWritable(mount) && !hasAddress(mount);
  return (
    orchestration?.isOnSharedStorage !== true && spec.containerSpec.mounts?.some(isOfNode) === true
  );
}

interface WithDriver {
  readonly volumeOptions?: { readonly driverConfig?: object };
}

/** Whether all nodes reach the volume's storage: it has a plugin, or a network address as with NFS. */
export function isShared(mount: WithDriver): boolean {
  return hasPlugin(mount) || hasAddress(mount);
}

function hasPlugin({ volumeOptions }: WithDriver): boolean {
  const { name = "" } = (volumeOptions?.driverConfig ?? {}) as DriverConfig;
  return name !== "" && name !== "local";
}

/** Whether the Engine itself mounts the volume from a server. */
export function hasAddress(mount: WithDriver): boolean {
  const { options } = (mount.volumeOptions?.driverConfig ?? {}) as DriverConfig;
  const { type = "", o = "", device = "" } = options ?? {};
  if (hasPlugin(mount) || /(^|,)r?bind(,|$)/.test(o)) return false;
  return (
    o.includes("addr=") ||
    device.includes(":/") ||
    device.startsWith("//") ||
    NETWORK_TYPES.has(type)
  );
}

interface DriverConfig {
  readonly name?: string;
  readonly options?: Readonly<Record<string, string>>;
}

/** The default wait for a node that has a task's data. */
export function dataWaitOf(node: Node | undefined): Wait {
  return node?.description?.isShuttingDown === true ? REBOOT_WAIT : FAILOVER_WAIT;
}

/** An anonymous volume ends with its task, and one in memory with its host. A reboot brings neither back, and shared storage stays. */
function outlastsReboot(mount: Mount, node: Node | undefined): boolean {
  const { memoryVolumes = [], sharedVolumes = [] } = node?.description ?? {};
  if ([...memoryVolumes, ...sharedVolumes].includes(mount.source ?? "")) return false;
  return isWritable(mount) && !isShared(mount) && mount.type !== "cluster" && Boolean(mount.source);
}

/** The task's `weft.failover.after`, or its default for this node. A global service's task is never replaced elsewhere. */
export function failoverOf(task: Task, node?: Node): Wait {
  const { serviceAnnotations, spec, slot, status } = task;
  if (slot === undefined) return NO_WAIT;
  const mustWait =
    writesToNode(task) || (task.jobIteration !== undefined && !isTerminal(status.state));
  const isOnDisk = spec.containerSpec.mounts?.some((mount) => outlastsReboot(mount, node));
  const wait = isOnDisk ? dataWaitOf(node) : FAILOVER_WAIT;
  return LABELS.failover.of(serviceAnnotations.labels) ?? (mustWait ? wait : NO_WAIT);
}

/** Whether the task's successors belong on its node. A job's task only waits, and may be tried again anywhere. */
export function makesHome(task: Task): boolean {
  const hasLabel = LABELS.failover.isSet(task.serviceAnnotations.labels);
  return writesToNode(task) || (hasLabel && failoverMsOf(task) > 0);
}

/** How long the task waits for an absent node. Infinite for `never`. */
export function failoverMsOf(task: Task, node?: Node): number {
  return failoverOf(task, node).ms;
}

/**
 * Whether the task is a database on shared storage that may still write. No time and no drain proves its end, so only a
 * node's report, the node's removal or the user's `weft.failover.after` lets a successor start.
 */
export function holdsSharedFiles(task: Task, node: Node | undefined): boolean {
  const { orchestration, desiredState, serviceAnnotations } = task;
  if (orchestration?.database !== "shared" || orchestration.isGivenUp === true) return false;
  if (desiredState === "ready" || LABELS.failover.isSet(serviceAnnotations.labels)) return false;
  return !hasEnded(task) && presenceOf(task, node) !== "orphaned";
}

/** Whether the node cannot stop or start the task at present, and no other task may take its slot. */
export function awaitsNode(task: Task, node: Node | undefined): boolean {
  if (nodeStateOf(node).kind === "ready") return false;
  if (task.slot !== undefined && holdsSharedFiles(task, node)) return true;
  if (isDrainedOrGone(node)) return false;
  if (task.orchestration?.isGivenUp === true || phaseOf(task) === "history") return false;
  return failoverMsOf(task) > 0 || outlastsSuspicion(task, node);
}

/**
 * Whether the task keeps its slot because its node may only be paused. The user's `weft.failover.after` replaces this wait,
 * and a global service's task has no slot to lose.
 */
export function outlastsSuspicion(task: Task, node: Node | undefined): boolean {
  if (!isSuspected(node) || task.slot === undefined || hasEnded(task)) return false;
  return !LABELS.failover.isSet(task.serviceAnnotations.labels);
}

/** Whether a job has begun on a host that still answers. It runs or is done, and only the absent daemon knows which. */
export function isJobOutcomeUnknown(
  { jobIteration, status }: Task,
  node: Node | undefined,
): boolean {
  const hasBegun = isTaskStateAtLeast(status.state, "starting") && !isTerminal(status.state);
  return jobIteration !== undefined && hasBegun && nodeStateOf(node).kind === "daemon away";
}

/** Whether the task's wait is over, and it takes its slot back when its node returns with the data. */
export function mayReclaimSlot(task: Task, node: Node | undefined): boolean {
  const { isGivenUp, isAtHome, isDismissed } = task.orchestration ?? {};
  if (isGivenUp !== true || isAtHome !== true || task.jobIteration !== undefined) return false;
  return isDismissed !== true && isWanted(task) && !isDrainedOrGone(node) && hasLocalData(task);
}
