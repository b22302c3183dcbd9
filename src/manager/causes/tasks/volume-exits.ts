/**
 * The commands that end a task's wait for its data. The promise of each comes from a trial of its write, so it agrees
 * with the rules of local-volumes.
 */

import { onceForEach } from "../../../base/data/memo.ts";
import { command } from "../../../base/text/shell-command.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import {
  type Labels,
  type Node,
  type Task,
  type TaskSpec,
  type VolumePlace,
} from "../../../shared/cluster/objects.ts";
import { isWritable } from "../../../shared/cluster/tasks/failover.ts";
import {
  followedVolumesOf,
  hasCopy,
  hasFiles,
  isInMemory,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import { type Copy, copiesOf, copyOn } from "../../local-volumes/copies.ts";
import { namesakesOf } from "../../local-volumes/rejoined-hosts.ts";
import { placeOf } from "../../local-volumes/task-place.ts";
import {
  claimsReturningTo,
  forgetCopies,
  isCopyInUse,
} from "../../local-volumes/volume-choices.ts";
import { claimantOf, hasReplica, spareStateOf } from "../../local-volumes/volume-claims.ts";
import { unavailability } from "../../scheduler/filters.ts";
import { NodeInfo, usageOf } from "../../scheduler/node-info.ts";
import { Pipeline } from "../../scheduler/pipeline.ts";
import { VolumeUses } from "../../scheduler/volume-uses.ts";
import type { Snapshot } from "../../store/store.ts";
import { trialOn } from "../../store/trial.ts";
import { type Advice, advice, update } from "../commands.ts";
import { namesOf, slotName, someOf } from "../words.ts";

/** An earlier copy may take over from a forgotten one. After this many rounds, the next message names the rest. */
const ROUNDS_MAX = 4;
/** A message offers this many other copies. `weft volume ls` has all. */
const OFFERS_MAX = 3;

/** `weft volume return` or `forget`. A host that has joined again has two nodes of one name. */
export function choiceOf(
  snapshot: Snapshot,
  verb: "return" | "forget",
  { volume, place }: Pick<Copy, "volume" | "place">,
): string {
  return command("weft", "volume", verb, volume, referenceTo(snapshot, place));
}

export function referenceTo(snapshot: Snapshot, place: VolumePlace): string {
  return namesakesOf(snapshot, place).length > 0 ? place.nodeID : place.name;
}

/** The other copies on which the task could start at once. Each sentence begins with a space. */
export function otherCopyOffers(snapshot: Snapshot, task: Task, awaited: readonly Copy[]): string {
  const volume = awaited[0]?.volume ?? "";
  const isAwaited = ({ claim, place }: { claim: { volume: string }; place: VolumePlace }) =>
    awaited.some((copy) => copy.volume === claim.volume && copy.place.nodeID === place.nodeID);
  const isOffered = ({ node, state }: Copy) =>
    node !== undefined &&
    (state === "diverged" || state === "unknown") &&
    unavailability(node) === undefined &&
    meetsExpressions(task.spec.placement?.constraints, node) &&
    awaited.every((copy) => hasCopy(node, copy.volume) === true) &&
    claimsReturningTo(snapshot, volume, node).some(isAwaited);
  return copiesOf(snapshot, volume)
    .filter(isOffered)
    .slice(0, OFFERS_MAX)
    .map(
      (copy) =>
        ` To continue with the copy on ${copy.place.name}, run ${choiceOf(snapshot, "return", copy)}.`,
    )
    .join("");
}

/** The copies for which the task waits without a limit. */
export function awaitedCopiesOf(snapshot: Snapshot, task: Task): readonly Copy[] {
  const place = placeOf(snapshot, task);
  if (place.kind === "wait") return place.reason === "move" ? [] : [place.copy];
  if (place.kind === "free" || Number.isFinite(place.waitMs)) return [];
  if (place.nodes.some(acceptorOf(snapshot, task))) return [];
  return place.nodes.flatMap(({ id }) =>
    followedVolumesOf(task).flatMap(({ name }) => copyOn(snapshot, name, id) ?? []),
  );
}

/** For a user who wants no wait at all. Each sentence begins with a space. The label is left out if another one would win. */
export function cacheAdvice(labels: Labels, { containerSpec }: TaskSpec): string {
  const hasBind = containerSpec.mounts?.some((mount) => mount.type === "bind" && isWritable(mount));
  const reader = hasBind ? " A bind mount with :ro holds no task." : "";
  if (LABELS.volumes.of(labels) === "stay") return reader;
  return `${reader} A cache never waits if its service has the label ${LABELS.failover.name}=0.`;
}

/** The commands that start the task without its data, and the copy that it then gets. It begins with a space. */
export function wayWithoutData(snapshot: Snapshot, task: Task): Advice {
  return advice`${cacheAdvice(task.serviceAnnotations.labels, task.spec)}${commandsWithoutData(snapshot, task)}`;
}

function commandsWithoutData(snapshot: Snapshot, task: Task): Advice {
  const trial = trialOn(snapshot);
  const given: Copy[] = [];
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const copies = awaitedCopiesOf(trial, task);
    if (copies.some((copy) => belongsToOthers(trial, task, copy)))
      return wayByLabel(snapshot, task);
    for (const copy of copies) forgetCopies(trial, copy.volume, new Set([copy.place.nodeID]));
    given.push(...copies);
  }
  if (given.length === 0) return wayByLabel(snapshot, task);
  const commands = [...new Set(given.map((copy) => choiceOf(snapshot, "forget", copy)))];
  const others = given
    .flatMap(({ claims }) => claims.map(claimantOf))
    .filter((name) => name !== slotName(task));
  const caveat = others.length === 0 ? "" : ` That gives up the data of ${someOf(others)}.`;
  const volumes = given.map(({ volume }) => volume);
  return {
    fix: ` To continue without the data, run ${commands.join(" and ")}.${caveat} ${outcomeOf(trial, task, volumes)}`,
  };
}

/** A reader must not end its writer's wait, and a copy in use cannot be given up. */
function belongsToOthers(
  snapshot: Snapshot,
  task: Task,
  { volume, place, claims, state }: Copy,
): boolean {
  const isOfOthers = claims.every(({ service }) => service !== task.serviceAnnotations.name);
  const hasReplicas = claims.some((claim) => hasReplica(snapshot, claim));
  return (
    isCopyInUse(snapshot, volume, place.nodeID) ||
    (isOfOthers && hasReplicas && state === "current")
  );
}

function wayByLabel(snapshot: Snapshot, task: Task): Advice {
  const { name, labels: own } = task.serviceAnnotations;
  const isEndless = LABELS.failover.of(own)?.ms === Number.POSITIVE_INFINITY;
  const labels: Labels = Object.fromEntries([
    ...Object.entries(own).filter(([key]) => !isEndless || key !== LABELS.failover.name),
    [LABELS.volumes.name, "leave"],
  ]);
  const options = [
    "--label-add",
    `${LABELS.volumes.name}=leave`,
    ...(isEndless ? ["--label-rm", LABELS.failover.name] : []),
  ];
  const leaving = { ...task, serviceAnnotations: { name, labels } };
  const volumes = followedVolumesOf(task).map((volume) => volume.name);
  return advice` To continue without the data, run ${update({ name }, ...options)}. ${outcomeOf(snapshot, leaving, volumes)}`;
}

/** The scheduler chooses among equal nodes, so the sentence names each copy that the task may get. */
function outcomeOf(snapshot: Snapshot, task: Task, volumes: readonly string[]): string {
  const place = placeOf(snapshot, task);
  const ranks = place.kind === "run" ? [place.nodes, ...place.fallbacks] : [];
  const accepts = acceptorOf(snapshot, task);
  const nodes = [...ranks, snapshot.list("node")]
    .map((rank) => rank.filter(accepts))
    .find(({ length }) => length > 0);
  if (nodes === undefined) return "The task then needs another node that can take it.";
  const copies = nodes
    .flatMap(({ id }) => volumes.flatMap((volume) => copyOn(snapshot, volume, id) ?? []))
    .filter(
      ({ node, volume, state }) =>
        node &&
        hasCopy(node, volume) !== false &&
        hasFiles(node, volume) !== false &&
        state !== "partial" &&
        !isInMemory(node, volume) &&
        spareStateOf(node, volume) !== "unwritten",
    );
  if (copies.length === 0) return "The task then starts with an empty volume.";
  const holders = nodes.filter((node) => copies.some((copy) => copy.node === node));
  const owners = copies
    .flatMap(({ claims }) => claims.map(claimantOf))
    .filter((name) => name !== slotName(task));
  const owned = owners.length === 0 ? "" : `, which belongs to ${someOf(owners)}`;
  const empty = holders.length < nodes.length ? "with an empty volume, or " : "";
  return `The task then starts ${empty}on the copy on ${namesOf(holders)}${owned}.`;
}

function acceptorOf(snapshot: Snapshot, task: Task): (node: Node) => boolean {
  const pipeline = new Pipeline(task, snapshot, new VolumeUses(snapshot));
  return (node) => pipeline.accepts(new NodeInfo(node, usageOn(snapshot.tasksOfNode(node.id))));
}

const usageOn = onceForEach((tasks: readonly Task[]) => usageOf(tasks));
