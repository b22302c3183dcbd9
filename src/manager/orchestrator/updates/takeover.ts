/** Reads which of a slot's wanted tasks stop, because another one can take over. departures.ts has the leaving tasks. */

import { onceForEach } from "../../../base/data/memo.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { RETURNED_MS_MAX } from "../../../shared/cluster/nodes/failure-times.ts";
import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import { isTaskStateAtLeast, isUnderWay, type Task } from "../../../shared/cluster/objects.ts";
import { isStopFirst } from "../../../shared/cluster/services/update-config.ts";
import { keepsData } from "../../../shared/cluster/tasks/failover.ts";
import {
  isHealthy,
  isPrepared,
  isServing,
  isWanted,
  phaseOf,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { followedVolumesOf, hasFiles } from "../../../shared/cluster/volumes/local-volumes.ts";
import { awaitedFormerCopiesOf } from "../../local-volumes/former-copies.ts";
import { isSentToUsersCopy, placeOf } from "../../local-volumes/task-place.ts";
import { hasClaimOn } from "../../local-volumes/volume-claims.ts";
import { staysWithVolumes } from "../../local-volumes/volume-policy.ts";
import { FreedRoom } from "../../scheduler/freed-room.ts";
import { awaitsNodeIn } from "../placement/failover.ts";
import { isDirty, type ServiceContext, type SlotContext } from "../service-context.ts";
import { isRestartDelayOver } from "../slots/restart-policy.ts";
import type { SlotState } from "../slots/slot-state.ts";
import { isCompleteJob, type Slot, slotsOf } from "../slots/slots.ts";
import { isRefusalFinal, ROOM_POLL_MS } from "./missing-room.ts";

/** A slot has two tasks of one version when a node returns. It may also have the replacement of an abandoned update. */
export function duplicatesIn(context: SlotContext, slot: Slot): SlotState | undefined {
  if (slot.wanted.length < 2) return undefined;
  const { latest, old } = stayingIn(context, slot);
  const tasks = [latest, old].flatMap(([best, ...others]) => {
    if (best === undefined || !mayTakeOver(context, slot, best)) return [];
    const isDuplicate = (task: Task) =>
      !isDirty(context, task) ||
      task.specVersion.index === best.specVersion.index ||
      (isServing(best, context.nodes) && task.status.state !== "running");
    return others.filter((task) => isDuplicate(task) && !isKeptInReserve(context, task, best));
  });
  return tasks.length === 0 ? undefined : { kind: "unneeded", tasks };
}

/** Old tasks stop when their replacement runs. With stop-first, they stop when it waits for nothing else. */
export function takeoverIn(context: SlotContext, slot: Slot): SlotState | undefined {
  if (slot.wanted.length < 2) return undefined;
  const {
    latest: [replacement],
    old,
  } = stayingIn(context, slot);
  if (replacement === undefined || old.length === 0 || !mayTakeOver(context, slot, replacement))
    return undefined;
  const isDue = isHealthy(replacement) || awaitsOldTasks(context, slot, replacement);
  const tasks = old.filter(
    (task) =>
      (isDue || isOvertaken(context, task, replacement)) &&
      !isKeptInReserve(context, task, replacement),
  );
  if (tasks.length === 0) return undefined;
  const leavesGap = !isHealthy(replacement) && tasks.some((task) => isServing(task, context.nodes));
  return { kind: leavesGap ? "obstructing" : "unneeded", tasks };
}

/**
 * Whether an old task needs no successor beside this replacement. With stop-first the slot has a gap in any case, so a
 * replacement without a failure is enough. That also holds for a task with data, whose successor would compete for the volume.
 */
export function takesSlotSoon(context: SlotContext, slot: Slot, replacement: Task): boolean {
  if (isHealthy(replacement)) return true;
  if (!isStopFirst(context.service) && !keepsData(replacement.spec)) return false;
  if (replacement.desiredState === "running" || awaitsOldTasks(context, slot, replacement))
    return true;
  const hasTrouble =
    phaseOf(replacement) === "exited" || replacement.orchestration?.failures !== undefined;
  return !hasTrouble && !isRefusalFinal(context, replacement);
}

/** The tasks that may stay on their nodes, the healthy ones first. */
function stayingIn(
  context: SlotContext,
  { wanted }: Slot,
): Record<"latest" | "old", readonly Task[]> {
  const staying = wanted
    .filter((task) => !context.rules.mustLeave(task) && !isCompleteJob(task))
    .sort((a, b) => Number(isHealthy(b)) - Number(isHealthy(a)));
  const { latest = [], old = [] } = Object.groupBy(staying, (task) =>
    isDirty(context, task) ? "old" : "latest",
  );
  return { latest, old };
}

/** A slot that waits for an absent node keeps its tasks, unless one of them serves. */
function mayTakeOver(context: SlotContext, { wanted }: Slot, task: Task): boolean {
  return isServing(task, context.nodes) || !wanted.some((other) => awaitsNodeIn(context, other));
}

/** With stop-first: whether the replacement is prepared or needs the old tasks' room, and its delay is over. */
function awaitsOldTasks(context: SlotContext, slot: Slot, replacement: Task): boolean {
  if (!isStopFirst(context.service)) return false;
  const staying = slot.wanted.filter((task) => !context.rules.mustLeave(task));
  const isNext =
    isPrepared(replacement) ||
    (isRefusalFinal(context, replacement) &&
      presenceIn(context.nodes, replacement) !== "absent" &&
      !awaitsClosedHome(context, replacement, staying) &&
      holdAddressesFor(staying, replacement) &&
      wouldFit(context, replacement, freedByUpdates(context)));
  return isNext && isRestartDelayOver(context, replacement);
}

/** Keeps a task that has a node, in case the replacement has ended. A task without a node can be created again. */
function isKeptInReserve(context: ServiceContext, task: Task, replacement: Task): boolean {
  return isTaskStateAtLeast(task.status.state, "assigned") && hasJustReturned(context, replacement);
}

/**
 * Whether the task was about to start when a later update requested the replacement's version again. That one already
 * has the order to run.
 */
function isOvertaken({ service }: ServiceContext, task: Task, replacement: Task): boolean {
  return (
    isStopFirst(service) &&
    replacement.desiredState === "running" &&
    task.status.state !== "running"
  );
}

/** The old tasks of other services' updates count too, because two services may swap their ports. */
const freedByUpdates = onceForEach((context: SlotContext): FreedRoom => {
  const { snapshot, service, tasks } = context;
  const crowded = slotsOf(tasks).flatMap(({ wanted }) => (wanted.length > 1 ? wanted : []));
  const oldIDs = new Set(crowded.filter((task) => isDirty(context, task)).map(({ id }) => id));
  const isReplaced = ({ id, serviceID, specVersion }: Task) => {
    if (serviceID === service.id) return oldIDs.has(id);
    const other = snapshot.get("service", serviceID);
    return isUnderWay(other?.updateStatus) && specVersion.index !== other?.specVersion.index;
  };
  return new FreedRoom(snapshot, (task) => isWanted(task) && !isReplaced(task));
});

function wouldFit({ deadlines }: ServiceContext, replacement: Task, freed: FreedRoom): boolean {
  const fits = freed.fits(replacement);
  if (!fits) deadlines.planAgainIn(ROOM_POLL_MS);
  return fits;
}

/** Whether the replacement waits for the old task's node, and stopping that task would not open the node. */
function awaitsClosedHome(
  { nodes, snapshot }: ServiceContext,
  task: Task,
  wanted: readonly Task[],
): boolean {
  const volumes = followedVolumesOf(task);
  if (task.status.state !== "pending") return false;
  if (awaitedFormerCopiesOf(snapshot, task).length > 0 && placeOf(snapshot, task).kind === "wait")
    return true;
  if (volumes.length === 0) return false;
  const stays =
    staysWithVolumes(snapshot, task.serviceAnnotations.labels) &&
    !isSentToUsersCopy(snapshot, task);
  return wanted.some((old) => {
    const node = nodes.get(old.nodeID ?? "");
    if (node === undefined || old.status.state !== "running") return false;
    return meetsExpressions(task.spec.placement?.constraints, node)
      ? node.spec.availability === "pause" && old.volumes === undefined
      : stays &&
          hasClaimOn(node, task) &&
          !volumes.every(({ name }) => hasFiles(node, name) === false);
  });
}

/** Whether these tasks have an address in each network that is too full for the replacement. */
function holdAddressesFor(tasks: readonly Task[], { status }: Task): boolean {
  const used = tasks.flatMap((task) => task.networksAttachments.map(({ network }) => network.id));
  return (status.fullNetworks ?? []).every((id) => used.includes(id));
}

/** Whether the node returned so recently that it may not have reported the task's end. */
function hasJustReturned({ nodes, deadlines }: ServiceContext, task: Task): boolean {
  const node = nodes.get(task.nodeID ?? "");
  if (task.orchestration?.wasAway !== true || node === undefined) return false;
  return !deadlines.reached(task.id, Date.parse(node.updatedAt), RETURNED_MS_MAX);
}
