/** Tasks that run without the data of their local volumes, or wait for it. */
import { onceForEach } from "../../../base/data/memo.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Service,
  type Task,
  type VolumePlace,
} from "../../../shared/cluster/objects.ts";
import { isAwayWith, isOver, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import {
  followedVolumesOf,
  staysWithVolumes,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import { twoWriterWarnings } from "../../../shared/cluster/volumes/two-writers.ts";
import { dataElsewhere } from "../../local-volumes/data-elsewhere.ts";
import { freezeOf } from "../../local-volumes/move-marks.ts";
import {
  claimantOf,
  claimsMadeBy,
  claimsOn,
  placedClaims,
} from "../../local-volumes/volume-claims.ts";
import { VolumeHomes } from "../../local-volumes/volume-homes.ts";
import { stoppingWritersBefore } from "../../orchestrator/placement/volume-guard.ts";
import { unavailability } from "../../scheduler/filters.ts";
import { AWAITS_HOME } from "../../scheduler/plan-schedule.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import { merged, nodeOf, type Subject, type TaskCause } from "../subject.ts";
import { namesOf, nodeName, slotName, someOf } from "../words.ts";

export function volumeCauses({ snapshot, wanted }: Subject): readonly Cause[] {
  return merged(
    wanted,
    (task) =>
      awaitingMove(snapshot, task) ??
      awaitingHome(snapshot, task) ??
      withoutData(snapshot, task) ??
      awaitingWriter(snapshot, task),
  );
}

function awaitingMove(snapshot: Snapshot, task: Task): TaskCause | undefined {
  const move = task.status.state === "pending" ? freezeOf(snapshot, task) : undefined;
  if (move === undefined) return undefined;
  return {
    kind: "volume",
    severity: "failing",
    problem: `the task waits for the last copy of volume ${someOf(move.volumes)} from ${move.from.name} to ${move.to.name}`,
    fix: `The task then starts by itself. If you interrupt 'weft volume move', it starts on ${move.from.name}.`,
  };
}

/** A part of the problem, because `docker service ps` shows no fix. */
function drainRemark(node: Node | undefined): string {
  return node?.spec.availability === "drain"
    ? " (a drain moves no data: see 'weft volume move')"
    : "";
}

/** `first` is the step that makes the move possible. */
function drainAdvice(node: Node | undefined, first: string): string {
  if (node?.spec.availability !== "drain") return "";
  return ` To take the data along, ${first}, run 'weft volume move --from ${nodeName(node)}', and drain again.`;
}

function awaitingHome(snapshot: Snapshot, task: Task): TaskCause | undefined {
  if (task.status.err?.startsWith(AWAITS_HOME) !== true) return undefined;
  const [homes] = new VolumeHomes(snapshot).of(task);
  if (homes === undefined) return undefined;
  // The slot's previous task still has the port or the reservation.
  const isPrevious = (other: Task) =>
    other.serviceID === task.serviceID &&
    other.slot === task.slot &&
    !isWanted(other) &&
    !isOver(other);
  const isFreed = (node: Node) =>
    unavailability(node) === undefined && snapshot.tasksOfNode(node.id).some(isPrevious);
  if (homes.some(isFreed)) return undefined;
  const { name, labels } = task.serviceAnnotations;
  const volumes = someOf(followedVolumesOf(task).map((volume) => volume.name));
  const later = staysWithVolumes(labels)
    ? `To start it elsewhere without its data, remove that node, or run 'docker service update --label-rm ${LABELS.volumes.name} ${name}'.`
    : `After its wait it starts elsewhere without its data, unless the service has the label ${LABELS.volumes.name}=stay.`;
  return {
    kind: "volume",
    severity: "failing",
    problem: `the task waits for ${namesOf(homes)}, which has its volume ${volumes} and cannot take it${drainRemark(homes[0])}`,
    fix: `The node has to be ready and active, have room, and meet the constraints.${drainAdvice(homes[0], "activate the node")} ${later}`,
  };
}

/** The warnings of an update, whose progress in Docker's CLI shows no errors of running tasks. */
export function dataWarnings(snapshot: Snapshot, { id }: Service): readonly string[] {
  const tasks = snapshot.tasksOfService(id).filter(isWanted);
  return merged(tasks, (task) => withoutData(snapshot, task)).map(({ problem }) => problem);
}

/** Includes a scheduled job's last run, which may be over within seconds. */
function withoutData(snapshot: Snapshot, task: Task): TaskCause | undefined {
  if (followedVolumesOf(task).length === 0) return undefined;
  const node = nodeOf(snapshot, task);
  if (node === undefined || isAwayWith(task, node)) return undefined;
  if (!isTaskStateAtLeast(task.status.state, "assigned")) return undefined;
  if (isOver(task) && !LABELS.schedule.isSet(task.serviceAnnotations.labels)) return undefined;
  for (const { name: volume } of followedVolumesOf(task)) {
    const places = dataElsewhere(snapshot, claimsIn(snapshot), task, volume);
    const [first] = places;
    if (first === undefined) continue;
    const where = someOf(
      places.map((it) =>
        snapshot.get("node", it.nodeID) === undefined ? `the removed node ${it.name}` : it.name,
      ),
    );
    const problem = places.every(({ isUnknown }) => isUnknown === true)
      ? `the task may run without its data: volume ${volume} also exists on ${where}`
      : `the task runs without its data: volume ${volume} has it on ${where}`;
    return {
      kind: "data-elsewhere",
      severity: "warning",
      problem: `${problem}${otherReplicaText(node, task, volume)}${drainRemark(snapshot.get("node", first.nodeID))}`,
      fix: `${wayBack(snapshot, task, volume, first)}${wayOn(snapshot, volume, first)}`,
    };
  }
  return undefined;
}

const claimsIn = onceForEach(placedClaims);

/** Each node has one copy, so a moved replica may get that of another one. */
function otherReplicaText(node: Node, task: Task, volume: string): string {
  const own = claimsMadeBy(task).find((claim) => claim.volume === volume);
  const other = claimsOn(node)
    .get(volume)
    ?.find(({ service, slot }) => service === own?.service && slot !== own.slot);
  return other === undefined ? "" : `, and the task writes to the copy of ${claimantOf(other)}`;
}

function wayBack(snapshot: Snapshot, task: Task, volume: string, place: VolumePlace): string {
  const node = snapshot.get("node", place.nodeID);
  if (node === undefined) return "Restore the volume from that host or from a backup.";
  const { placement } = snapshot.get("service", task.serviceID)?.spec.taskTemplate ?? task.spec;
  const condition = meetsExpressions(placement?.constraints, node)
    ? `${place.name} is ready and active`
    : `no constraint excludes ${place.name}`;
  const way =
    task.jobIteration === undefined
      ? `To return to the data, run 'weft volume return ${volume} ${place.name}' when ${condition}.`
      : `The next run returns to the data when ${condition}.`;
  return `${way} Writes made meanwhile stay behind.${drainAdvice(node, "return first, delete the new copy")}`;
}

/** A copy that another task uses cannot be given up. */
function wayOn(snapshot: Snapshot, volume: string, place: VolumePlace): string {
  const isReady = snapshot.get("node", place.nodeID)?.status.state === "ready";
  const isUser = (task: Task) =>
    !isOver(task) && isWanted(task) && followedVolumesOf(task).some(({ name }) => name === volume);
  if (isReady && snapshot.tasksOfNode(place.nodeID).some(isUser)) return "";
  return ` To continue with the present copy, run 'weft volume forget ${volume} ${place.name}'.`;
}

/** `docker stack deploy` prints a service's warnings only when it updates it. Until then this one is a cause. */
export function twoWriterCauses({ spec, previousSpec }: Service): readonly Cause[] {
  if (previousSpec !== undefined) return [];
  return twoWriterWarnings(spec).map(({ problem, fix }) =>
    cause({ kind: "volume", severity: "warning", problem, fix }),
  );
}

/** The wait for the slot's own predecessor is part of every update. */
function awaitingWriter(snapshot: Snapshot, task: Task): TaskCause | undefined {
  if (task.desiredState !== "ready" || task.status.state !== "ready") return undefined;
  const writer = stoppingWritersBefore(snapshot, task).find(
    (each) => each.task.serviceID !== task.serviceID,
  );
  if (writer === undefined) return undefined;
  return {
    kind: "volume",
    severity: "warning",
    problem: `the task waits for the end of ${slotName(writer.task)}, which is stopping and still writes to ${writer.source}`,
    fix: "The task then starts by itself. The other one is killed after its stop grace period.",
  };
}
