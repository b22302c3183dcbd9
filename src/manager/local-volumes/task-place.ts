/** Where a task with local volumes may run. README.md has the rules. Pure. */

import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { isDrainedOrGone, nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Node, Task, VolumeMove } from "../../shared/cluster/objects.ts";
import { dataWaitOf, failoverMsOf } from "../../shared/cluster/tasks/failover.ts";
import { stopMsMaxOf } from "../../shared/cluster/tasks/stop-times.ts";
import { phaseOf } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { isBoundPath } from "../../shared/cluster/volumes/copy-records.ts";
import {
  bindsAgainOn,
  followedVolumesOf,
  hasCopy,
  hasDirectories,
  hasFiles,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { type Copy, copiesOf, copyOn, isUsersCopy } from "./copies.ts";
import { type NewUsers, type Rank, rankedNodes } from "./copy-ranking.ts";
import { awaitedFormerCopiesOf, lackOf } from "./former-copies.ts";
import { freezeOf } from "./move-marks.ts";
import { isDeletedOn } from "./stored-records.ts";
import { awaitedNodesFor } from "./unreported-nodes.ts";
import { claimKeyOf, claimKeysOn, claimsMadeBy, hasClaimOn, locationOf } from "./volume-claims.ts";
import { volumePolicyOf } from "./volume-policy.ts";

export type TaskPlace =
  /** No volume binds the task. */
  | { readonly kind: "free" }
  | { readonly kind: "wait"; readonly reason: "move"; readonly move: VolumeMove }
  | {
      readonly kind: "wait";
      readonly reason: "missing" | "unreported" | "former";
      readonly copy: Copy;
    }
  | {
      readonly kind: "run";
      /** The nodes with the data. They are equally good. */
      readonly nodes: readonly Node[];
      /** How long the task waits while none of them takes it. Infinite if it stays. */
      readonly waitMs: number;
      /** The nodes with other copies, for the time after the wait. The best come first. */
      readonly fallbacks: readonly (readonly Node[])[];
    };

const FREE: TaskPlace = { kind: "free" };

export function placeOf(snapshot: Snapshot, task: Task, newUsers?: NewUsers): TaskPlace {
  const move = freezeOf(snapshot, task);
  if (move !== undefined) return { kind: "wait", reason: "move", move };
  if (!hasDirectories(task)) return FREE;
  const policy = volumePolicyOf(snapshot, task.serviceAnnotations.labels);
  const formers = awaitedFormerCopiesOf(snapshot, task);
  const former = formers.find((each) => lackOf(snapshot, task, each) !== undefined);
  const left = former && copyOn(snapshot, former.volume, former.node.id);
  if (left !== undefined) return { kind: "wait", reason: "former", copy: left };
  if (followedVolumesOf(task).length === 0) return FREE;
  for (const { name: volume, isWritten } of followedVolumesOf(task)) {
    const [node] = isWritten ? awaitedNodesFor(snapshot, task, volume) : [];
    // The wait for the node with the claimed copy has its own advice.
    if (node === undefined || homesOf(snapshot, task).some((home) => home.unreported)) continue;
    const copy = copyOn(snapshot, volume, node.id) ?? unclaimedCopy(volume, node, "unknown");
    return { kind: "wait", reason: "unreported", copy };
  }
  const stays = policy !== "leave" && !isSentToUsersCopy(snapshot, task);
  const needed = stays ? neededCopiesOf(snapshot, task) : [];
  // A move may be filling the missing copy again.
  const isMissing = ({ state }: Copy) => state === "missing" || state === "partial";
  const lacking = needed.filter((copies) => copies.every(isMissing)).flat();
  const [missing] = lacking;
  if (missing !== undefined) {
    const { node } = missing;
    const mayHaveFiles = (copy: Copy) =>
      node !== undefined &&
      copy.node === node &&
      copy.state === "missing" &&
      bindsAgainOn(node, task, copy.volume);
    return node !== undefined && lacking.every(mayHaveFiles)
      ? { kind: "run", nodes: [node], waitMs: Number.POSITIVE_INFINITY, fallbacks: [] }
      : {
          kind: "wait",
          reason: "missing",
          copy: lacking.find((copy) => !mayHaveFiles(copy)) ?? missing,
        };
  }
  const allowed = snapshot
    .list("node")
    .filter((node) => isAllowed(task, node) || (stays && hasClaimOn(node, task)));
  const [best, ...others] = rankedNodes(snapshot, task, allowed, newUsers);
  // A new volume that binds a device has its files where the former one is.
  const homes = formers.map(({ node }) => node).filter((node) => allowed.includes(node));
  if (homes.length > 0 && best?.hasData !== true)
    return { kind: "run", nodes: homes, waitMs: Number.POSITIVE_INFINITY, fallbacks: [] };
  if (best === undefined) return FREE;
  const { nodes, hasData } = best;
  const isDown = (node: Node) => nodeStateOf(node).kind !== "ready" && !isDrainedOrGone(node);
  const mayLeave = policy === "leave" || (policy === "stay-unless-down" && nodes.every(isDown));
  const waitMs = mayLeave || !hasData ? waitMsOf(snapshot, task, best) : Number.POSITIVE_INFINITY;
  return { kind: "run", nodes, waitMs, fallbacks: others.map((rank) => rank.nodes) };
}

function unclaimedCopy(volume: string, node: Node, state: Copy["state"]): Copy {
  return { volume, place: locationOf(node), node, state, claims: [], leftBy: [] };
}

/**
 * Whether a user has deleted or excluded each of the replica's filled copies, and exactly one allowed node has a user's files
 * for all. With two such nodes, only the user knows which files are the newer ones.
 */
export function isSentToUsersCopy(snapshot: Snapshot, task: Task): boolean {
  const nodes = snapshot.list("node");
  const filled = claimsMadeBy(task).flatMap((claim) => {
    const { volume } = claim;
    const home = nodes.find((node) => claimKeysOn(node).has(claimKeyOf(claim)));
    if (home === undefined || (hasFiles(home, volume) === false && hasCopy(home, volume)))
      return [];
    // Hosts often have other files at a bind mount's path, so only a constraint shows that the user means those.
    const isDeleted = !isBoundPath(volume) && isDeletedOn(home, volume);
    return { volume, isLeft: !isAllowed(task, home) || isDeleted };
  });
  if (filled.length === 0 || !filled.every(({ isLeft }) => isLeft)) return false;
  const hasAll = (node: Node) =>
    filled.every(({ volume }) =>
      copiesOf(snapshot, volume).some((copy) => copy.node === node && isUsersCopy(copy)),
    );
  return nodes.filter((node) => isAllowed(task, node) && hasAll(node)).length === 1;
}

/** The nodes on which the task's slot has written, whether the task may run there or not. */
export function homesOf(snapshot: Snapshot, task: Task): readonly Node[] {
  return claimsMadeBy(task).length === 0
    ? []
    : snapshot.list("node").filter((node) => hasClaimOn(node, task));
}

/** For each claimed volume, the copies with the task's data. A reader, a job or a new service needs that of a writer. */
export function neededCopiesOf(snapshot: Snapshot, task: Task): readonly (readonly Copy[])[] {
  return followedVolumesOf(task).flatMap(({ name }) => {
    const claimed = copiesOf(snapshot, name).filter(({ claims }) => claims.length > 0);
    const made = claimsMadeBy(task).find(({ volume }) => volume === name);
    const own = claimed.filter(
      ({ node }) => made && node && claimKeysOn(node).has(claimKeyOf(made)),
    );
    const isOfWriter = ({ node, claims }: Copy) =>
      node !== undefined &&
      isAllowed(task, node) &&
      claims.some(({ service }) => service !== made?.service);
    const needed = own.length > 0 ? own : claimed.filter(isOfWriter);
    return needed.length > 0 ? [needed] : [];
  });
}

function isAllowed({ spec }: Task, node: Node): boolean {
  return meetsExpressions(spec.placement?.constraints, node);
}

function waitMsOf(snapshot: Snapshot, task: Task, { nodes, hasData, isAwaited }: Rank): number {
  const expected = nodes.filter((node) => !isDrainedOrGone(node));
  if (expected.length === 0 || !isAwaited) return 0;
  // A stopping task may hold the port or the memory that this one needs.
  const stopMs = expected
    .filter((node) => nodeStateOf(node).kind === "ready" && node.spec.availability === "active")
    .flatMap(({ id }) => snapshot.tasksOfNode(id))
    .filter((other) => phaseOf(other) === "stopping")
    .reduce((longest, other) => Math.max(longest, stopMsMaxOf(other)), 0);
  // The orchestrator has waited before it moved the slot.
  if (task.orchestration?.origin === "move" && failoverMsOf(task) > 0) return stopMs;
  const own = LABELS.failover.of(task.serviceAnnotations.labels);
  return Math.max(
    stopMs,
    ...expected.map((node) => (own ?? dataWaitOf(hasData ? node : undefined)).ms),
  );
}
