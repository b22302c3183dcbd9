/** Chooses the node for `weft run`. A user waits for the answer, so an obstacle is a refusal and no pending task. Pure. */

import { defined, present } from "../../base/data/defined.ts";
import { ConflictError } from "../../base/errors.ts";
import { commandLine } from "../../base/text/shell-command.ts";
import { isJob, type Node, type Service, type Task } from "../../shared/cluster/objects.ts";
import { asReplica } from "../../shared/cluster/tasks/one-off.ts";
import { isInPhase, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  bindsAgainOn,
  directoriesOn,
  hasCopy,
  hasDirectories,
  writesOnlySharesOn,
} from "../../shared/cluster/volumes/local-volumes.ts";
import { nodeName } from "../causes/words.ts";
import { withRequiredVolumes } from "../local-volumes/closed-copies.ts";
import { mountsAny, volumeMoves } from "../local-volumes/move-marks.ts";
import { placeOf } from "../local-volumes/task-place.ts";
import { spareStateOf } from "../local-volumes/volume-claims.ts";
import { writersBeside } from "../orchestrator/placement/one-off-writers.ts";
import { unavailability } from "../scheduler/filters.ts";
import { NodeInfo, usageOf } from "../scheduler/node-info.ts";
import { Pipeline } from "../scheduler/pipeline.ts";
import { VolumeUses } from "../scheduler/volume-uses.ts";
import { restoreHolding } from "../store/records/snapshot-records.ts";
import type { Snapshot } from "../store/store.ts";
import { type OneOffRequest, oneOffTask } from "./one-off-task.ts";

/** The task with its node, which the scheduler still confirms. */
export function planOneOff(
  snapshot: Snapshot,
  service: Service,
  request: OneOffRequest,
  now: string,
): Task {
  if (restoreHolding(snapshot, service))
    throw new ConflictError(`the restore of ${service.spec.name} is not finished`);
  const tasks = snapshot.tasksOfService(service.id).toSorted(byRelevance);
  const task = oneOffTask(service, request, { slot: slotOf(service, tasks), now });
  const homes = homesOf(snapshot, service, task, tasks);
  const refusals = new Map<Node, string>();
  for (const node of homes ?? inOrderOfUse(snapshot, tasks)) {
    const placed = placedOn(snapshot, task, node);
    const refusal = refusalOf(snapshot, placed, node);
    if (refusal === undefined) return withoutSecondWriter(snapshot, placed);
    refusals.set(node, refusal);
  }
  const where = homes === undefined ? "no node can" : "the node with its data cannot";
  const reasons = Array.from(
    Map.groupBy(refusals, ([, reason]) => reason),
    ([reason, group]) => {
      const [first = "", ...others] = group.map(([node]) => nodeName(node));
      return `${first}${others.length === 0 ? "" : ` and ${others.length} more`}: ${reason}`;
    },
  );
  throw new ConflictError(`${where} run a command of ${service.spec.name}\n${reasons.join("\n")}`);
}

/**
 * Orders the service's tasks. Running tasks come first, then other wanted ones. Among these, the lowest slot and its
 * newest task come first.
 */
function byRelevance(a: Task, b: Task): number {
  const rankOf = (task: Task) => (isInPhase(task, "running") ? 0 : isWanted(task) ? 1 : 2);
  return (
    rankOf(a) - rankOf(b) || (a.slot ?? 0) - (b.slot ?? 0) || (b.madeAt ?? 0) - (a.madeAt ?? 0)
  );
}

function slotOf({ spec: { mode } }: Service, [first]: readonly Task[]): number | undefined {
  if (mode.replicatedJob !== undefined) return 0;
  return mode.replicated === undefined ? undefined : (first?.slot ?? 1);
}

/** The nodes with the replica's data, also if that is lost there. Undefined if any node will do. */
function homesOf(
  snapshot: Snapshot,
  service: Service,
  task: Task,
  tasks: readonly Task[],
): readonly Node[] | undefined {
  if (!hasDirectories(task)) return undefined;
  const { name } = service.spec;
  const replica = { ...asReplica(task), ...defined({ jobIteration: iterationOf(service) }) };
  if (volumeMoves(snapshot).some((move) => mountsAny(replica, move)))
    throw new ConflictError(`a volume of ${name} is being moved: try again after the move`);
  const place = placeOf(snapshot, replica);
  if (place.kind === "wait") {
    const node = place.reason === "missing" ? place.copy.node : undefined;
    if (node !== undefined) return [node];
    throw new ConflictError(
      `${name} waits for a node that may have its data: see '${commandLine("weft", "why", name)}'`,
    );
  }
  const used = tasks.flatMap(({ nodeID = "" }) => snapshot.get("node", nodeID) ?? []);
  if (place.kind === "run") {
    const rankOf = (node: Node) => (used.includes(node) ? used.indexOf(node) : used.length);
    return place.nodes.toSorted((a, b) => rankOf(a) - rankOf(b));
  }
  // The files of a global service, of a cache or of a job's bind mount are where its tasks have run.
  const kept = used.filter((node) => !isGivenUpOn(node, replica));
  const [last] = kept;
  if (last === undefined || writesOnlySharesOn(last, replica)) return undefined;
  return replica.slot === undefined ? [...new Set(kept)] : [last];
}

/** Whether a user has given up each of the task's directories on the node. */
function isGivenUpOn(node: Node, task: Task): boolean {
  return directoriesOn(node, task).every((name) => spareStateOf(node, name) === "forgotten");
}

function iterationOf(service: Service): number | undefined {
  return isJob(service.spec) ? (service.jobStatus?.jobIteration ?? 0) : undefined;
}

/** The nodes in the order of preference. Those of the service's tasks come first, because they have its image. */
function inOrderOfUse(snapshot: Snapshot, tasks: readonly Task[]): readonly Node[] {
  const used = tasks.flatMap(({ nodeID = "" }) => snapshot.get("node", nodeID) ?? []);
  const loadOf = ({ id }: Node) => snapshot.tasksOfNode(id).filter(isWanted).length;
  return [
    ...new Set([...used, ...snapshot.list("node").toSorted((a, b) => loadOf(a) - loadOf(b))]),
  ];
}

function placedOn(snapshot: Snapshot, task: Task, node: Node): Task {
  const { requiredFiles = [] } = withRequiredVolumes(snapshot, task, node);
  const restores = requiredFiles.filter(
    (name) => hasCopy(node, name) === false && !bindsAgainOn(node, task, name),
  );
  const oneOff = task.oneOff && { ...task.oneOff, ...present({ restores }) };
  return { ...task, nodeID: node.id, ...defined({ oneOff }) };
}

/**
 * The task with mounts that make it no second writer. Stored files are read-only while another task should run on them.
 * The task waits for a writer that is stopping.
 */
function withoutSecondWriter(snapshot: Snapshot, task: Task): Task {
  const taken = writersBeside(snapshot, task)
    .filter((writer) => isWanted(writer.task))
    .map(({ mount }) => mount);
  if (taken.length === 0) return task;
  const { containerSpec } = task.spec;
  const mounts = (containerSpec.mounts ?? []).map((mount) =>
    taken.includes(mount) ? { ...mount, readOnly: true } : mount,
  );
  const readOnly = [...new Set(taken.map(({ target }) => target))];
  return {
    ...task,
    ...defined({ oneOff: task.oneOff && { ...task.oneOff, readOnly } }),
    spec: { ...task.spec, containerSpec: { ...containerSpec, mounts } },
  };
}

function refusalOf(snapshot: Snapshot, task: Task, node: Node): string | undefined {
  const obstacle = unavailability(node);
  if (obstacle?.kind === "state") return `its state is ${obstacle.state}`;
  if (obstacle?.kind === "availability") return `its availability is ${obstacle.availability}`;
  const info = new NodeInfo(node, usageOf(snapshot.tasksOfNode(node.id)));
  const pipeline = new Pipeline(task, snapshot, new VolumeUses(snapshot));
  return pipeline.accepts(info) ? undefined : pipeline.explain([info]);
}
