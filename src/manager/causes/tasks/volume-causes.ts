import { command } from "../../../base/text/shell-command.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import {
  isDrainedOrGone,
  nodeStateOf,
  presenceOf,
} from "../../../shared/cluster/nodes/node-state.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Service,
  type Task,
  type VolumeMove,
  type VolumePlace,
} from "../../../shared/cluster/objects.ts";
import { isTaskError } from "../../../shared/cluster/stored-texts.ts";
import { failoverMsOf } from "../../../shared/cluster/tasks/failover.ts";
import {
  hasEnded,
  isInPhase,
  isWanted,
  phaseOf,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import {
  emptyText,
  isBoundPath,
  JOB_SLOT,
  nounOf,
  nounsOf,
} from "../../../shared/cluster/volumes/copy-records.ts";
import {
  directoriesOn,
  followedVolumesOf,
  hasCopy,
  hasDirectories,
  lackOn,
  removalCommandOf,
  useText,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import { type ClosedCopy, closedCopyOn } from "../../local-volumes/closed-copies.ts";
import { type Copy, copiesOf, divergedCopiesOf, isUsersCopy } from "../../local-volumes/copies.ts";
import { dataElsewhere } from "../../local-volumes/data-elsewhere.ts";
import { namesakesOf } from "../../local-volumes/rejoined-hosts.ts";
import { recordOn } from "../../local-volumes/stored-records.ts";
import { homesOf, placeOf, type TaskPlace } from "../../local-volumes/task-place.ts";
import { awaitedNodesFor } from "../../local-volumes/unreported-nodes.ts";
import {
  claimantOf,
  claimantsIn,
  claimsMadeBy,
  claimsOn,
  locationOf,
  type PlacedClaim,
  placedClaims,
  spareStateOf,
} from "../../local-volumes/volume-claims.ts";
import { stoppingWritersBefore } from "../../orchestrator/placement/volume-guard.ts";
import { unavailability } from "../../scheduler/filters.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause, ORDINARY_WAIT } from "../cause.ts";
import { type Advice, advice } from "../commands.ts";
import { returnOrRemovalFix } from "../nodes/node-causes.ts";
import { removalFix, waysWithout } from "../nodes/node-removal.ts";
import { restoreOffer } from "../nodes/restore-offer.ts";
import { merged, nodeOf, type Subject, type TaskCause } from "../subject.ts";
import { namesOf, nodeName, slotName, someOf } from "../words.ts";
import { awaitingFormerFiles, withoutFormerFiles } from "./former-causes.ts";
import {
  diskAdvice,
  lostCopies,
  separateCopies,
  unusedCopies,
  withoutReport,
} from "./unused-copies.ts";
import {
  awaitedCopiesOf,
  cacheAdvice,
  choiceOf,
  otherCopyOffers,
  referenceTo,
  wayWithoutData,
} from "./volume-exits.ts";

export function volumeCauses(subject: Subject): readonly Cause[] {
  const { snapshot, wanted } = subject;
  const ofTasks = merged(
    wanted,
    (task) =>
      awaitingFormerFiles(snapshot, task) ??
      awaitingPlace(snapshot, task) ??
      awaitingFiles(subject, task) ??
      withoutData(snapshot, task) ??
      withoutFormerFiles(subject, task) ??
      awaitingWriter(snapshot, task),
  );
  return [
    ...ofTasks,
    ...merged(wanted, (task) => withoutReport(snapshot, task)),
    ...unnamedCopies(subject),
    ...unusedCopies(subject),
    ...lostCopies(subject),
    ...separateCopies(subject),
  ];
}

function awaitingPlace(snapshot: Snapshot, task: Task): TaskCause | undefined {
  if (isTaskStateAtLeast(task.status.state, "running")) return undefined;
  const place = placeOf(snapshot, task);
  if (place.kind === "free") return undefined;
  if (place.kind === "run") return awaitingHome(snapshot, task, place);
  if (place.reason === "move") return awaitingMove(task, place.move);
  if (place.reason === "former") return undefined;
  return (place.reason === "missing" ? awaitingVolume : awaitingReport)(snapshot, task, place.copy);
}

function awaitingReport(snapshot: Snapshot, task: Task, { volume }: Copy): TaskCause | undefined {
  if (task.status.state !== "pending") return undefined;
  const names = namesOf(awaitedNodesFor(snapshot, task, volume));
  const [home] = homesOf(snapshot, task).map(locationOf);
  const wayOut =
    home === undefined
      ? wayWithoutData(snapshot, task)
      : ` To continue with the copy on ${home.name}, run ${choiceOf(snapshot, "return", { volume, place: home })}. Any newer data on ${names} then stays behind.${cacheAdvice(task.serviceAnnotations.labels, task.spec)}`;
  return waitForData(
    `the task waits for a report from ${names} after the manager's start: ${nounOf(volume)} may have newer data there`,
    advice`Start ${names}, or run 'weft doctor' there.${wayOut}`,
  );
}

function awaitingVolume(snapshot: Snapshot, task: Task, copy: Copy): TaskCause {
  const { volume, place } = copy;
  return waitForData(
    `the task waits for its data: ${nounOf(volume)} is ${lackOn(copy.node, volume)} on ${place.name}`,
    advice`${diskFix(place.name, volume)}${otherCopyOffers(snapshot, task, [copy])}${restoreOfferTo(snapshot, task)}${wayWithoutData(snapshot, task)}`,
  );
}

/**
 * The wait of a task that its node holds back, because its files are missing. The node has got the task before its report,
 * as after a reboot, or only the node can look into the device.
 */
function awaitingFiles({ snapshot, service }: Subject, task: Task): TaskCause | undefined {
  const node = snapshot.get("node", task.nodeID ?? "");
  if (node === undefined || !hasDirectories(task)) return undefined;
  const { state, findings } = task.status;
  if (state === "pending" || isTaskStateAtLeast(state, "running")) return undefined;
  const empty = directoriesOn(node, task).find(
    (name) => findings?.waiting?.error === emptyText(name),
  );
  const closed: ClosedCopy | undefined =
    empty === undefined ? closedCopyOn(snapshot, task, node) : { volume: empty, state: "missing" };
  if (closed?.state !== "missing") return undefined;
  const { name } = locationOf(node);
  const lack = empty === undefined ? lackOn(node, closed.volume) : "empty";
  return waitForData(
    `the task waits for its data: ${nounOf(closed.volume)} is ${lack} on ${name}`,
    {
      fix: closedCopyFix(closed, name, service),
    },
  );
}

function waitForData(problem: string, fix: Advice): TaskCause {
  return { kind: "volume", severity: "failing", problem, ...fix };
}

function diskFix(node: string, volume: string, isGlobal = false): string {
  const stop = isGlobal
    ? `give the service the constraint node.hostname!=${node} until the files are back`
    : "scale the service to 0 first";
  return `${diskAdvice(node, volume)} To restore a backup there, ${stop}.`;
}

/** Says why a copy keeps a task from its node. The sentence continues with "on n1". */
export function closedCopyText({ volume, state }: ClosedCopy, node: Node): string {
  const subject = isBoundPath(volume) ? nounOf(volume) : `the copy of ${nounOf(volume)}`;
  return `${subject} is ${state === "missing" ? lackOn(node, volume) : state}`;
}

/** The fix for a copy that keeps a task from its node. */
export function closedCopyFix(
  { volume, state }: ClosedCopy,
  node: string,
  { spec }: Service,
): string {
  if (state === "moving") return "Wait for the end of the move.";
  if (state === "missing")
    return `${diskFix(node, volume, spec.mode.global !== undefined)}${cacheAdvice(spec.labels, spec.taskTemplate)} To continue with an empty ${isBoundPath(volume) ? "directory" : "volume"}, run ${command("weft", "volume", "forget", volume, node)}.`;
  const old =
    state === "stale"
      ? ` To continue with the data from before the move, run ${command("weft", "volume", "return", "--force", volume, node)}.`
      : "";
  return `'weft volume ls' shows the node with the data. Let that node take the task, or run ${command("weft", "volume", "move", volume, node)}.${old} To continue with an empty volume, run '${removalCommandOf(volume, node)}'.`;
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

/** The words about a drained node. They are a part of the problem, because `docker service ps` shows no fix. */
function drainRemark(node: Node | undefined): string {
  return node?.spec.availability === "drain"
    ? " (a drain moves no data: see 'weft volume move')"
    : "";
}

/** The advice to move the data off a drained node. `first` is the step that makes the move possible. */
function drainAdvice(task: Task, node: Node | undefined, first: string): string {
  const isMovable = !followedVolumesOf(task).every(({ name }) => isBoundPath(name));
  if (node?.spec.availability !== "drain" || !isMovable) return "";
  return ` To take the data along, ${first}, run ${command("weft", "volume", "move", "--from", nodeName(node))}, and drain again.`;
}

function awaitingHome(
  snapshot: Snapshot,
  task: Task,
  { nodes: homes, waitMs }: TaskPlace & { kind: "run" },
): TaskCause | undefined {
  const { state, err } = task.status;
  // A task that is bound to its node leaves it after its failover time, and its successor has this cause.
  const isBound =
    task.nodeID !== undefined &&
    !Number.isFinite(failoverMsOf(task)) &&
    followedVolumesOf(task).length > 0;
  if (state !== "pending" || err === undefined || !(isBound || isTaskError("awaitsHome", err)))
    return undefined;
  // The slot's previous task still has the port or the reservation.
  const isPrevious = (other: Task) =>
    other.serviceID === task.serviceID && other.slot === task.slot && phaseOf(other) === "stopping";
  const isFreed = (node: Node) =>
    unavailability(node) === undefined && snapshot.tasksOfNode(node.id).some(isPrevious);
  if (homes.some(isFreed)) return undefined;
  const [home] = homes as [Node];
  const fix = Number.isFinite(waitMs)
    ? {
        fix: `${homeFix(snapshot, task, home)}${cacheAdvice(task.serviceAnnotations.labels, task.spec)} After its wait the task starts elsewhere without its data.`,
      }
    : stayFix(snapshot, task, home);
  return waitForData(awaitedHomeText(task, homes), fix);
}

function awaitedHomeText(task: Task, homes: readonly Node[]): string {
  const volumes = followedVolumesOf(task)
    .map(({ name }) => name)
    .filter((name) => !isBoundPath(name) || homes.some((home) => hasCopy(home, name)));
  const data = volumes.length === 0 ? "files" : nounsOf(volumes);
  return `the task waits for ${namesOf(homes)}, which has its ${data} and cannot take it${drainRemark(homes[0])}`;
}

/** Both exits of a task that waits without a limit for the node with its data. */
export function stayFix(snapshot: Snapshot, task: Task, home: Node): Advice {
  const awaited = awaitedCopiesOf(snapshot, task);
  const offers = otherCopyOffers(snapshot, task, awaited);
  // The node's removal gives up the data of all its tasks, so it comes last.
  const [ofHome, removal] = [homeFix(snapshot, task, home), ` ${removalFix(home)}`];
  const back = ofHome.replace(waysWithout(snapshot, home), "");
  // A restore writes to a node that is ready, so it does not end this wait.
  const restore = home.status.state === "ready" ? "" : restoreOfferTo(snapshot, task);
  // A user who has drained the node and copied its files wants to continue with them. A path often has other files on each host.
  const isCopied = awaited.some(
    ({ volume }) => !isBoundPath(volume) && copiesOf(snapshot, volume).some(isUsersCopy),
  );
  const ways = isCopied && isDrainedOrGone(home) ? `${offers} ${back}`.trim() : `${back}${offers}`;
  return advice`${ways}${restore}${wayWithoutData(snapshot, task)}${ofHome === back ? "" : removal}`;
}

function restoreOfferTo(snapshot: Snapshot, { serviceAnnotations }: Task): string {
  return restoreOffer(snapshot, [{ service: serviceAnnotations.name }]);
}

function homeFix(snapshot: Snapshot, task: Task, home: Node): string {
  const name = nodeName(home);
  if (nodeStateOf(home).kind !== "ready") {
    const again = namesakesOf(snapshot, locationOf(home)).find(
      ({ createdAt }) => createdAt >= home.createdAt,
    );
    return again === undefined
      ? returnOrRemovalFix(snapshot, home)
      : `${rejoinFix(task, again)}${waysWithout(snapshot, home)}`;
  }
  if (home.spec.availability === "active")
    return `To start the task with its data, ${name} has to have room and meet the constraints.`;
  const activate = command(
    "docker",
    "node",
    "update",
    "--availability",
    "active",
    referenceTo(snapshot, locationOf(home)),
  );
  return `To start the task with its data, run ${activate}.${drainAdvice(task, home, "activate the node")}`;
}

/**
 * The fix for a host that has joined again as a new node. `otherCopyOffers` has the command for a copy that the new node
 * lists.
 */
function rejoinFix(task: Task, again: Node): string {
  const joined = `Another node has joined under the name ${nodeName(again)}`;
  const lacking = followedVolumesOf(task).find(
    ({ name }) => hasCopy(again, name) !== true || spareStateOf(again, name) !== undefined,
  );
  if (lacking === undefined) return `${joined}, and has the volume.`;
  return `${joined}, without the data. If its data disk is not mounted, mount it and restart the Docker Engine. If the task still waits then, run ${command("weft", "volume", "return", lacking.name, again.id)}.`;
}

/** The warnings of an update, whose progress in Docker's CLI shows no errors of running tasks. */
export function dataWarnings(snapshot: Snapshot, { id }: Service): readonly string[] {
  const tasks = snapshot.tasksOfService(id).filter(isWanted);
  return merged(tasks, (task) => withoutData(snapshot, task)).map(({ problem }) => problem);
}

/** The data that the task lacks on its node. It also covers a scheduled job's last run, which may be over within seconds. */
function lackOf(snapshot: Snapshot, task: Task) {
  if (followedVolumesOf(task).length === 0) return undefined;
  const node = nodeOf(snapshot, task);
  if (node === undefined || presenceOf(task, node) === "absent") return undefined;
  if (!isTaskStateAtLeast(task.status.state, "assigned")) return undefined;
  if (hasEnded(task) && !LABELS.schedule.isSet(task.serviceAnnotations.labels)) return undefined;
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
  const isProvided = recordOn(node, volume)?.providedAtMs !== undefined;
  const problem = problemOf(snapshot, volume, places, isProvided);
  const own = ownClaimOf(snapshot, task, volume);
  return {
    kind: "data-elsewhere",
    severity: "warning",
    problem: `${problem}${otherReplicaText(node, task, volume)}${drainRemark(snapshot.get("node", first.nodeID))}`,
    fix:
      wayTogether(snapshot, task, node, { volume, place: first }) ??
      `${wayBack(snapshot, task, volume, first)}${wayOn(snapshot, volume, first, own)}${usesText(own)}`,
  };
}

/**
 * The advice to bring a reader's volumes together. A reader whose volumes have their data on different nodes lacks one of
 * them on each. Only a move helps it.
 */
function wayTogether(
  snapshot: Snapshot,
  task: Task,
  node: Node,
  { volume, place }: Pick<Copy, "volume" | "place">,
): string | undefined {
  const source = snapshot.get("node", place.nodeID);
  if (source === undefined || spareStateOf(node, volume) !== "unwritten") return undefined;
  const other = followedVolumesOf(task).find(
    ({ name }) => claimsOn(node).has(name) && !claimsOn(source).has(name),
  );
  if (other === undefined) return undefined;
  const here = nodeName(node);
  const [from, to] = [referenceTo(snapshot, place), referenceTo(snapshot, locationOf(node))];
  const move = command("weft", "volume", "move", "--from", from, volume, to);
  return `The task also needs volume ${other.name} on ${here}. To bring both to one node, scale ${task.serviceAnnotations.name} to 0. Delete the copy that no task has written with '${removalCommandOf(volume, to)}'. Then run ${move}, and scale up again.`;
}

/**
 * The problem of a task that runs without its data. `isProvided`: a user has put files into the task's copy, and they may
 * be complete.
 */
function problemOf(
  snapshot: Snapshot,
  volume: string,
  places: readonly VolumePlace[],
  isProvided: boolean,
): string {
  const where = someOf(
    places.map(({ nodeID, name }) =>
      snapshot.get("node", nodeID) === undefined ? `the removed node ${name}` : name,
    ),
  );
  if (isProvided || places.every(({ isUnknown }) => isUnknown === true))
    return `the task may run without its data: ${nounOf(volume)} also exists on ${where}`;
  return places.some(({ isLater }) => isLater === true)
    ? `the task lacks a part of its data: ${nounOf(volume)} has other writes on ${where}`
    : `the task runs without its data, which is in ${nounOf(volume)} on ${where}`;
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
  return uses.length === 0 ? "" : ` Tasks have written on ${uses.join(", and on ")}.`;
}

/** The diverged copies that no task's cause names, as those of a stopped service or of a task's second volume. */
function unnamedCopies({ snapshot, service, wanted }: Subject): readonly Cause[] {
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
      problem: `${nounOf(volume)} has different writes of ${claimantOf(own.claim)} on ${someOf(copies.map(({ name }) => name))}`,
      fix: `To continue with the copy on ${other.name}, run ${choiceOf(snapshot, "return", { volume, place: other })}.${wayOn(snapshot, volume, other, own)}${usesText(own)}`,
    });
  });
}

/**
 * Says that the task's copy is that of another replica. Each node has one copy, so a moved replica may get that of another
 * one.
 */
function otherReplicaText(node: Node, task: Task, volume: string): string {
  const own = claimsMadeBy(task).find((claim) => claim.volume === volume);
  const other = claimsOn(node)
    .get(volume)
    ?.find(({ service, slot }) => service === own?.service && slot !== own.slot);
  return other === undefined ? "" : `, and the task writes to the copy of ${claimantOf(other)}`;
}

function wayBack(snapshot: Snapshot, task: Task, volume: string, place: VolumePlace): string {
  const node = snapshot.get("node", place.nodeID);
  if (node === undefined) {
    const copied = copiesOf(snapshot, volume).find(isUsersCopy);
    return copied === undefined
      ? "Restore the volume from that host or from a backup."
      : `To continue with the files on ${copied.place.name}, run ${choiceOf(snapshot, "return", copied)}.`;
  }
  const { placement } = snapshot.get("service", task.serviceID)?.spec.taskTemplate ?? task.spec;
  const condition = meetsExpressions(placement?.constraints, node)
    ? `${place.name} is ready and active`
    : `no constraint excludes ${place.name}`;
  if (place.isLater === true || place.isUnknown === true)
    return `To continue with the copy on ${place.name} instead, run ${choiceOf(snapshot, "return", { volume, place })} when ${condition}. Weft merges nothing.`;
  const way =
    task.jobIteration === undefined
      ? `To return to the data, run ${choiceOf(snapshot, "return", { volume, place })} when ${condition}.`
      : `The next run returns to the data when ${condition}.`;
  return `${way} Writes made meanwhile stay behind.${drainAdvice(task, node, "return first, delete the new copy")}`;
}

/** The advice for continuing with the present copy. A task cannot give up the copy of another service. */
function wayOn(
  snapshot: Snapshot,
  volume: string,
  place: VolumePlace,
  own: PlacedClaim | undefined,
): string {
  const isReady = nodeStateOf(snapshot.get("node", place.nodeID)).kind === "ready";
  const isUser = (task: Task) =>
    isInPhase(task, "pending", "starting", "running") &&
    followedVolumesOf(task).some(({ name }) => name === volume);
  const isLeft = own?.claim.left?.some(({ nodeID }) => nodeID === place.nodeID) === true;
  if (!isLeft && isReady && snapshot.tasksOfNode(place.nodeID).some(isUser)) return "";
  return ` To continue with the present copy, run ${choiceOf(snapshot, "forget", { volume, place })}.`;
}

/**
 * The wait of a task for another service's stopping task that writes to its volume. The wait for the slot's own
 * predecessor is part of every update.
 */
function awaitingWriter(snapshot: Snapshot, task: Task): TaskCause | undefined {
  if (task.desiredState !== "ready" || task.status.state !== "ready") return undefined;
  const writer = stoppingWritersBefore(snapshot, task).find(
    (each) => each.task.serviceID !== task.serviceID,
  );
  if (writer === undefined) return undefined;
  return {
    kind: "volume",
    ...ORDINARY_WAIT,
    problem: `the task waits for the end of ${slotName(writer.task)}, which is stopping and still writes to ${writer.source}`,
    fix: "The task then starts by itself. The other one is killed after its stop grace period.",
  };
}
