import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import type { VolumeMove } from "../../../shared/cluster/objects.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Service,
  type Task,
  type VolumePlace,
} from "../../../shared/cluster/objects.ts";
import {
  hasLeft,
  isAwayWith,
  isOver,
  isWanted,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { followedVolumesOf, useText } from "../../../shared/cluster/volumes/local-volumes.ts";
import { type Copy, copiesOf, divergedCopiesOf } from "../../local-volumes/copies.ts";
import { dataElsewhere } from "../../local-volumes/data-elsewhere.ts";
import { placeOf, type TaskPlace } from "../../local-volumes/task-place.ts";
import {
  claimantOf,
  claimantsIn,
  claimsMadeBy,
  claimsOn,
  JOB_SLOT,
  type PlacedClaim,
  placedClaims,
} from "../../local-volumes/volume-claims.ts";
import { stoppingWritersBefore } from "../../orchestrator/placement/volume-guard.ts";
import { unavailability } from "../../scheduler/filters.ts";
import { AWAITS_HOME } from "../../scheduler/plan-schedule.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import { command } from "../commands.ts";
import { merged, nodeOf, type Subject, type TaskCause } from "../subject.ts";
import { namesOf, nodeName, slotName, someOf } from "../words.ts";

export function volumeCauses(subject: Subject): readonly Cause[] {
  const { snapshot, wanted } = subject;
  const ofTasks = merged(
    wanted,
    (task) =>
      awaitingPlace(snapshot, task) ??
      withoutData(snapshot, task) ??
      awaitingWriter(snapshot, task),
  );
  return [...ofTasks, ...unreportedCopies(subject)];
}

function awaitingPlace(snapshot: Snapshot, task: Task): TaskCause | undefined {
  if (isTaskStateAtLeast(task.status.state, "running")) return undefined;
  const place = placeOf(snapshot, task);
  if (place.kind === "free") return undefined;
  if (place.kind === "run") return awaitingHome(snapshot, task, place);
  return place.reason === "move"
    ? awaitingMove(task, place.move)
    : awaitingVolume(snapshot, place.copy);
}

function awaitingVolume(snapshot: Snapshot, { volume, place }: Copy): TaskCause {
  const others = copiesOf(snapshot, volume)
    .filter(({ state }) => state === "diverged" || state === "unclaimed")
    .flatMap(({ node }) => node ?? []);
  const caveat =
    others.length === 0
      ? ""
      : ` The task may then start on the copy on ${namesOf(others)} instead, unless you remove that first.`;
  return {
    kind: "volume",
    severity: "failing",
    problem: `the task waits for its data: volume ${volume} is missing on ${place.name}`,
    fix: `${missingFix(volume, place.name)}${caveat}`,
  };
}

export function missingFix(volume: string, node: string): string {
  return `If a disk of ${node} is not mounted, mount it and restart the Docker Engine. To restore a backup there, scale the service to 0 first. To continue with an empty volume, run ${command("weft", "volume", "forget", volume, node)}.`;
}

function awaitingMove(task: Task, move: VolumeMove): TaskCause | undefined {
  if (task.status.state !== "pending") return undefined;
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

function awaitingHome(
  snapshot: Snapshot,
  task: Task,
  { nodes: homes, waitMs }: TaskPlace & { kind: "run" },
): TaskCause | undefined {
  if (task.status.err?.startsWith(AWAITS_HOME) !== true) return undefined;
  // The slot's previous task still has the port or the reservation.
  const isPrevious = (other: Task) =>
    other.serviceID === task.serviceID &&
    other.slot === task.slot &&
    !isWanted(other) &&
    !isOver(other);
  const isFreed = (node: Node) =>
    unavailability(node) === undefined && snapshot.tasksOfNode(node.id).some(isPrevious);
  if (homes.some(isFreed)) return undefined;
  const volumes = someOf(followedVolumesOf(task).map((volume) => volume.name));
  const later = !Number.isFinite(waitMs)
    ? "The task does not start without its data."
    : `After its wait it starts elsewhere without its data, unless the service has the label ${LABELS.volumes.name}=stay.`;
  return {
    kind: "volume",
    severity: "failing",
    problem: `the task waits for ${namesOf(homes)}, which has its volume ${volumes} and cannot take it${drainRemark(homes[0])}`,
    fix:
      rejoinFix(homes) ??
      `The node has to be ready and active, have room, and meet the constraints.${drainAdvice(homes[0], "activate the node")} ${later}`,
  };
}

/** A node that has left never becomes ready. The command has its ID, because a new node may have its name. */
function rejoinFix(homes: readonly Node[]): string | undefined {
  const [home] = homes;
  if (home === undefined || !homes.every(hasLeft)) return undefined;
  return `That node has left the cluster. The task starts when ${nodeName(home)} has joined again under its name, with its data disk mounted. Only if the data is lost for good, run ${command("docker", "node", "rm", home.id)}.`;
}

/** The warnings of an update, whose progress in Docker's CLI shows no errors of running tasks. */
export function dataWarnings(snapshot: Snapshot, { id }: Service): readonly string[] {
  const tasks = snapshot.tasksOfService(id).filter(isWanted);
  return merged(tasks, (task) => withoutData(snapshot, task)).map(({ problem }) => problem);
}

/** Includes a scheduled job's last run, which may be over within seconds. */
function lackOf(snapshot: Snapshot, task: Task) {
  if (followedVolumesOf(task).length === 0) return undefined;
  const node = nodeOf(snapshot, task);
  if (node === undefined || isAwayWith(task, node)) return undefined;
  if (!isTaskStateAtLeast(task.status.state, "assigned")) return undefined;
  if (isOver(task) && !LABELS.schedule.isSet(task.serviceAnnotations.labels)) return undefined;
  for (const { name: volume } of followedVolumesOf(task)) {
    const places = dataElsewhere(snapshot, placedClaims(snapshot), task, volume);
    const [first] = places;
    if (first !== undefined) return { node, volume, places, first };
  }
  return undefined;
}

function withoutData(snapshot: Snapshot, task: Task): TaskCause | undefined {
  const lack = lackOf(snapshot, task);
  if (lack === undefined) return undefined;
  const { node, volume, places, first } = lack;
  const problem = problemOf(snapshot, volume, places);
  const own = ownClaimOf(snapshot, task, volume);
  return {
    kind: "data-elsewhere",
    severity: "warning",
    problem: `${problem}${otherReplicaText(node, task, volume)}${drainRemark(snapshot.get("node", first.nodeID))}`,
    fix: `${usesText(own)}${wayBack(snapshot, task, volume, first)}${wayOn(snapshot, volume, first, own)}`,
  };
}

function problemOf(snapshot: Snapshot, volume: string, places: readonly VolumePlace[]): string {
  const where = someOf(
    places.map(({ nodeID, name }) =>
      snapshot.get("node", nodeID) === undefined ? `the removed node ${name}` : name,
    ),
  );
  if (places.every(({ isUnknown }) => isUnknown === true))
    return `the task may run without its data: volume ${volume} also exists on ${where}`;
  return places.some(({ isLater }) => isLater === true)
    ? `the task lacks a part of its data: volume ${volume} has other writes on ${where}`
    : `the task runs without its data: volume ${volume} has it on ${where}`;
}

function ownClaimOf(snapshot: Snapshot, task: Task, volume: string): PlacedClaim | undefined {
  const slot = task.jobIteration === undefined ? task.slot : JOB_SLOT;
  return claimantsIn(snapshot)
    .get(task.serviceAnnotations.name)
    ?.find(({ claim }) => claim.volume === volume && claim.slot === slot);
}

function usesText(own: PlacedClaim | undefined): string {
  const uses = (own === undefined ? [] : divergedCopiesOf(own)).map(({ name, firstUse, lastUse }) =>
    `${name} ${useText(firstUse, lastUse)}`.trim(),
  );
  return uses.length === 0 ? "" : `These copies were written: on ${uses.join(", and on ")}. `;
}

/** The diverged copies that no task's cause names, as those of a stopped service or of a task's second volume. */
function unreportedCopies({ snapshot, service, wanted }: Subject): readonly Cause[] {
  return (claimantsIn(snapshot).get(service.spec.name) ?? []).flatMap((own) => {
    const { volume, slot } = own.claim;
    const copies = divergedCopiesOf(own);
    const [other] = copies;
    const reports = (task: Task) =>
      (slot === JOB_SLOT || task.slot === slot) &&
      awaitingPlace(snapshot, task) === undefined &&
      lackOf(snapshot, task)?.volume === volume;
    if (other === undefined || wanted.some(reports)) return [];
    return cause({
      kind: "data-elsewhere",
      severity: "warning",
      problem: `volume ${volume} has different writes of ${claimantOf(own.claim)} on ${someOf(copies.map(({ name }) => name))}`,
      fix: `${usesText(own)}To continue with the copy on ${other.name}, run 'weft volume return ${volume} ${other.name}'.${wayOn(snapshot, volume, other, own)}`,
    });
  });
}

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
  if (place.isLater === true)
    return `To continue with the copy on ${place.name} instead, run 'weft volume return ${volume} ${place.name}' when ${condition}. Weft merges nothing.`;
  const way =
    task.jobIteration === undefined
      ? `To return to the data, run 'weft volume return ${volume} ${place.name}' when ${condition}.`
      : `The next run returns to the data when ${condition}.`;
  return `${way} Writes made meanwhile stay behind.${drainAdvice(node, "return first, delete the new copy")}`;
}

/** A task cannot give up the copy of another service. */
function wayOn(
  snapshot: Snapshot,
  volume: string,
  place: VolumePlace,
  own: PlacedClaim | undefined,
): string {
  const isReady = snapshot.get("node", place.nodeID)?.status.state === "ready";
  const isUser = (task: Task) =>
    !isOver(task) && isWanted(task) && followedVolumesOf(task).some(({ name }) => name === volume);
  const isLeft = own?.claim.left?.some(({ nodeID }) => nodeID === place.nodeID) === true;
  if (!isLeft && isReady && snapshot.tasksOfNode(place.nodeID).some(isUser)) return "";
  return ` To continue with the present copy, run 'weft volume forget ${volume} ${place.name}'.`;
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
