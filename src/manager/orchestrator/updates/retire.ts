/**
 * Stops the old tasks of a slot when their replacement can take over. `update.ts` creates the replacements.
 */
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { isTaskStateAtLeast, isUnderWay, type Task } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import {
  followedVolumesOf,
  staysWithVolumes,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import { hasClaimOn } from "../../local-volumes/volume-claims.ts";
import { FreedRoom } from "../../scheduler/freed-room.ts";
import type { Snapshot } from "../../store/store.ts";
import { isHopeless, isPrepared } from "../placement/drain-handover.ts";
import { isWaiting } from "../placement/failover.ts";
import { isDelayOver } from "../restart.ts";
import {
  configOf,
  isStopFirst,
  type PlacementRules,
  type ServiceContext,
} from "../service-context.ts";
import {
  isOutOfReach,
  isRunning,
  isServing,
  isWell,
  type Slot,
  slotsOf,
  withDesiredState,
} from "../slots.ts";
import { isOverdue } from "./awaited-ports.ts";
import { isComing, isDirty } from "./unavailable-tasks.ts";

/** A node that has returned reports ended tasks within this time. After a reboot all of its tasks have ended. */
const RETURNED_MS_MAX = 5_000;
/** A replacement without room is checked at this interval, because any node, volume or task may make room for it. */
const ROOM_POLL_MS = 2_000;

/**
 * Stops tasks whose replacement runs. With stop-first, a task also stops when its replacement is prepared or needs its
 * room, and the replacement's delay is over. `restartStep` handles tasks that have to leave their node.
 */
export function retireStep(
  context: ServiceContext,
  snapshot: Snapshot,
  tasks: readonly Task[],
  { mustLeave }: Pick<PlacementRules, "mustLeave">,
): readonly Task[] {
  const slots = slotsOf(tasks);
  const crowded = slots.filter((slot) => slot.wanted.length > 1);
  if (crowded.length === 0) return tasks;
  // Many replacements may become ready together, for example when a registry returns. The parallelism still limits how
  // many slots stop serving.
  const atOnceMax = configOf(context.service).parallelism || Number.POSITIVE_INFINITY;
  let room = atOnceMax - slots.filter((slot) => isBetween(context, slot)).length;
  const freed = freedByUpdates(context, snapshot, crowded);
  const retired = new Set<Task>();
  for (const slot of crowded) {
    const wanted = slot.wanted.filter((task) => !mustLeave(task));
    if (wanted.length < 2) continue;
    const clean = wanted.filter((task) => !isDirty(context, task));
    const [best] = [...clean].sort((a, b) => Number(isWell(b)) - Number(isWell(a)));
    if (best === undefined) {
      // All tasks of the slot are out of date. If one of them serves, the others need not start.
      const serving = wanted.findLast((task) => isServing(task, context.nodes));
      if (serving === undefined) continue;
      // A slot that keeps its version has two such tasks when a node returns.
      const isTwin = (task: Task) =>
        task !== serving && task.specVersion.index === serving.specVersion.index;
      for (const task of wanted) {
        if (!isRunning(task) || (context.mustWait && isTwin(task))) retired.add(task);
      }
      continue;
    }
    const mustWait = wanted.some((task) => isWaiting(context, task));
    if (mustWait && !isServing(best, context.nodes)) continue;
    const turn = turnOf(context, best, wanted, freed);
    const isOver = turn === "over" || (turn === "with a gap" && room > 0);
    if (isOver && turn === "with a gap") room--;
    for (const task of wanted) {
      if (task === best || mustStay(context, task, best)) continue;
      if (isOver || clean.includes(task) || isOvertaken(context, task, best)) retired.add(task);
    }
  }
  return withDesiredState(tasks, retired, "shutdown");
}

/**
 * Whether the slot's old tasks may stop. "with a gap": its replacement starts only when they have stopped, so the slot
 * does not serve for a moment.
 */
function turnOf(
  context: ServiceContext,
  replacement: Task,
  wanted: readonly Task[],
  freed: FreedRoom,
): "over" | "with a gap" | "not over" {
  if (isWell(replacement)) return "over";
  if (!isStopFirst(context.service)) return "not over";
  const isNext =
    isPrepared(replacement) ||
    (isHopeless(context, replacement) &&
      !isOutOfReach(replacement, context.nodes) &&
      !awaitsClosedHome(context, replacement, wanted) &&
      holdAddressesFor(wanted, replacement) &&
      wouldFit(context, replacement, freed));
  if (!isNext || !isDelayOver(context, replacement)) return "not over";
  return wanted.some((task) => isServing(task, context.nodes)) ? "with a gap" : "over";
}

/** Keeps a task that has a node, in case the replacement has ended. A task without a node can be created again. */
function mustStay(context: ServiceContext, task: Task, replacement: Task): boolean {
  return isTaskStateAtLeast(task.status.state, "assigned") && mayHaveEnded(context, replacement);
}

/**
 * Whether the task was about to start when a later update requested the replacement's version again. That one already
 * has the order to run.
 */
function isOvertaken({ service }: ServiceContext, task: Task, replacement: Task): boolean {
  return isStopFirst(service) && replacement.desiredState === "running" && !isRunning(task);
}

/** The old tasks of other services' updates count too, because two services may swap their ports. */
function freedByUpdates(
  context: ServiceContext,
  snapshot: Snapshot,
  crowded: readonly Slot[],
): FreedRoom {
  const old = crowded.flatMap(({ wanted }) => wanted.filter((task) => isDirty(context, task)));
  const oldIDs = new Set(old.map(({ id }) => id));
  const isReplaced = ({ id, serviceID, specVersion }: Task) => {
    if (serviceID === context.service.id) return oldIDs.has(id);
    const other = snapshot.get("service", serviceID);
    return isUnderWay(other?.updateStatus) && specVersion.index !== other?.specVersion.index;
  };
  return new FreedRoom(snapshot, (task) => isWanted(task) && !isReplaced(task));
}

function wouldFit({ deadlines }: ServiceContext, replacement: Task, freed: FreedRoom): boolean {
  const fits = freed.fits(replacement);
  if (!fits) deadlines.planAgainIn(ROOM_POLL_MS);
  return fits;
}

/** Whether the replacement waits for the old task's node, and stopping that task would not open the node. */
function awaitsClosedHome({ nodes }: ServiceContext, task: Task, wanted: readonly Task[]): boolean {
  if (task.status.state !== "pending" || followedVolumesOf(task).length === 0) return false;
  const stays = staysWithVolumes(task.serviceAnnotations.labels);
  return wanted.some((old) => {
    const node = nodes.get(old.nodeID ?? "");
    if (node === undefined || !isRunning(old)) return false;
    return meetsExpressions(task.spec.placement?.constraints, node)
      ? node.spec.availability === "pause" && old.volumes === undefined
      : stays && hasClaimOn(node, task);
  });
}

/** Whether these tasks have an address in each network that is too full for the replacement. */
function holdAddressesFor(tasks: readonly Task[], { status }: Task): boolean {
  const used = tasks.flatMap((task) => task.networksAttachments.map(({ network }) => network.id));
  return (status.fullNetworks ?? []).every((id) => used.includes(id));
}

/**
 * Whether no task of the slot serves, and one could start at once. Slots with a failed replacement do not count,
 * because they could delay the update for ever.
 */
function isBetween(context: ServiceContext, { tasks, wanted }: Slot): boolean {
  if (wanted.some((task) => isServing(task, context.nodes))) return false;
  const hasFailed = (task: Task) => task.status.state === "failed" || isOverdue(task);
  if (tasks.some((task) => hasFailed(task) && !isDirty(context, task))) return false;
  const isStarting = (task: Task) =>
    isComing(task) &&
    isTaskStateAtLeast(task.status.state, "ready") &&
    !isOutOfReach(task, context.nodes) &&
    isDelayOver(context, task);
  return wanted.some(isStarting);
}

/** Whether the node returned so recently that it may not have reported the task's end. */
function mayHaveEnded({ nodes, deadlines }: ServiceContext, task: Task): boolean {
  const node = nodes.get(task.nodeID ?? "");
  if (task.orchestration?.wasAway !== true || node === undefined) return false;
  return !deadlines.reached(task.id, Date.parse(node.updatedAt), RETURNED_MS_MAX);
}
