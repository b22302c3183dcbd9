/** Tasks that run without the data of their local volumes, or wait for it. */
import { onceForEach } from "../../base/data/memo.ts";
import { meetsExpressions } from "../../shared/cluster/constraints.ts";
import { followedVolumesOf, staysWithVolumes } from "../../shared/cluster/local-volumes.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Task,
  type VolumePlace,
} from "../../shared/cluster/objects.ts";
import { SCHEDULE_LABEL } from "../../shared/cluster/schedule.ts";
import { VOLUMES_LABEL } from "../../shared/cluster/service-labels.ts";
import { isAwayWith, isOver, isWanted } from "../../shared/cluster/task-lifecycle.ts";
import { stoppingWritersBefore } from "../orchestrator/volume-guard.ts";
import { unavailability } from "../scheduler/filters.ts";
import { AWAITS_HOME } from "../scheduler/plan-schedule.ts";
import { VolumeHomes } from "../scheduler/volume-homes.ts";
import {
  claimKeyOf,
  claimsMadeBy,
  type PlacedClaim,
  placedClaims,
} from "../store/queries/volume-claims.ts";
import type { Snapshot } from "../store/store.ts";
import type { Cause } from "./cause.ts";
import { merged, nodeOf, type Subject, type Verdict } from "./subject.ts";
import { namesOf, slotName, someOf } from "./words.ts";

export function volumeCauses({ snapshot, wanted }: Subject): readonly Cause[] {
  return merged(
    wanted,
    (task) =>
      awaitingHome(snapshot, task) ?? withoutData(snapshot, task) ?? awaitingWriter(snapshot, task),
  );
}

function awaitingHome(snapshot: Snapshot, task: Task): Verdict | undefined {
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
    ? `To start it elsewhere without its data, remove that node, or run 'docker service update --label-rm ${VOLUMES_LABEL} ${name}'.`
    : `After its wait it starts elsewhere without its data, unless the service has the label ${VOLUMES_LABEL}=stay.`;
  return {
    kind: "volume",
    severity: "failing",
    problem: `the task waits for ${namesOf(homes)}, which has its volume ${volumes} and cannot take it`,
    fix: `The node has to be ready and active, have room, and meet the constraints. ${later}`,
  };
}

/** Includes a scheduled job's last run, which may be over within seconds. */
function withoutData(snapshot: Snapshot, task: Task): Verdict | undefined {
  if (followedVolumesOf(task).length === 0) return undefined;
  const node = nodeOf(snapshot, task);
  if (node === undefined || isAwayWith(task, node)) return undefined;
  if (!isTaskStateAtLeast(task.status.state, "assigned")) return undefined;
  if (isOver(task) && task.serviceAnnotations.labels[SCHEDULE_LABEL] === undefined)
    return undefined;
  for (const { name: volume } of followedVolumesOf(task)) {
    const places = dataElsewhere(snapshot, task, volume);
    const [first] = places;
    if (first === undefined) continue;
    const isRemoved = ({ nodeID }: VolumePlace) => snapshot.get("node", nodeID) === undefined;
    const where = someOf(
      places.map((it) => (isRemoved(it) ? `the removed node ${it.name}` : it.name)),
    );
    const back = isRemoved(first)
      ? "Restore the volume from that host or from a backup."
      : `To return to the data, add the constraint node.id==${first.nodeID} while ${first.name} is active. Writes made meanwhile stay behind.`;
    return {
      kind: "data-elsewhere",
      severity: "warning",
      problem: `the task runs without its data: volume ${volume} has it on ${where}`,
      fix: `${back} To continue with the present copy, run 'weft volume forget ${volume} ${first.name}'.`,
    };
  }
  return undefined;
}

/** The other nodes with the data that the task should have. */
function dataElsewhere(snapshot: Snapshot, task: Task, volume: string): readonly VolumePlace[] {
  const { byKey, byVolume } = claimsIn(snapshot);
  const isHere = ({ place }: PlacedClaim) => place.nodeID === task.nodeID;
  const made = claimsMadeBy(task).find((claim) => claim.volume === volume);
  const own = made && byKey.get(claimKeyOf(made));
  if (own !== undefined && !isHere(own)) {
    const { left = [] } = own.claim;
    const back = left.findIndex(({ nodeID }) => nodeID === task.nodeID);
    return back === -1 ? [...left, own.place] : left.slice(0, back);
  }
  if (own?.claim.left !== undefined) return own.claim.left;
  const { name } = task.serviceAnnotations;
  const all = byVolume.get(volume) ?? [];
  // Replicas of a writer have copies of their own.
  if (
    made !== undefined &&
    all.some(({ claim }) => claim.service === name && claim.slot !== task.slot)
  )
    return [];
  const others = all.filter(({ claim }) => made === undefined || claim.service !== name);
  // A writer that has left its data has its own cause.
  if (others.some(isHere)) return [];
  const wasHere = ({ claim }: PlacedClaim) =>
    claim.left?.some(({ nodeID }) => nodeID === task.nodeID);
  if (isOver(task) && others.some(wasHere)) return [];
  // A constraint shows that the user means another volume of the same name.
  const isAllowed = ({ nodeID }: VolumePlace) => {
    const node = snapshot.get("node", nodeID);
    return node === undefined || meetsExpressions(task.spec.placement?.constraints, node);
  };
  return others.map(({ place }) => place).filter(isAllowed);
}

const claimsIn = onceForEach((snapshot: Snapshot) => {
  const claims = placedClaims(snapshot);
  return {
    byKey: new Map(claims.map((each) => [claimKeyOf(each.claim), each])),
    byVolume: Map.groupBy(claims, ({ claim }) => claim.volume),
  };
});

/** The wait for the slot's own predecessor is part of every update. */
function awaitingWriter(snapshot: Snapshot, task: Task): Verdict | undefined {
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
