/** Orders the nodes that have a task's local volumes. Only `placeOf` uses it. Pure. */

import { onceForEach } from "../../base/data/memo.ts";
import type { Node, Service, Task } from "../../shared/cluster/objects.ts";
import { isWritable } from "../../shared/cluster/tasks/failover.ts";
import { asReplica } from "../../shared/cluster/tasks/one-off.ts";
import { isInPhase } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  followedVolumesOf,
  hasFiles,
  hasVolume,
  isFileOn,
  isInMemory,
  isSharedOn,
  mountedVolumesOf,
  sourceOf,
  writtenVolumesOf,
} from "../../shared/cluster/volumes/local-volumes.ts";
import { isComposeService, replacesUnnamed } from "../../shared/cluster/volumes/project-mounts.ts";
import type { Snapshot } from "../store/store.ts";
import { type Copy, copiesOf, isUnusable } from "./copies.ts";
import { linkedVolumesOf } from "./linked-volumes.ts";
import {
  claimKeyOf,
  claimKeysOn,
  claimsMadeBy,
  hasReplica,
  spareStateOf,
} from "./volume-claims.ts";

/** The reasons to choose a copy. A later one only decides between nodes that are equal in all earlier ones. */
const REASONS = [
  "own data",
  "another's data",
  "a writer's use",
  "listed",
  "no data",
  "empty",
] as const;
type Reason = (typeof REASONS)[number];

/** Equally good nodes. */
export interface Rank {
  readonly nodes: readonly Node[];
  /** Whether their disks have data for the task, or are about to get it. */
  readonly hasData: boolean;
  /** False if they only have a bind mount's file, or an empty volume, which a user may have created with its options. */
  readonly isAwaited: boolean;
}

/** The tasks that the scheduler has placed since its snapshot. */
export class NewUsers {
  readonly #byCopy = new Map<string, Task[]>();

  add(task: Task): void {
    for (const { name } of followedVolumesOf(task)) {
      const key = `${task.nodeID} ${name}`;
      this.#byCopy.getOrInsert(key, []).push(task);
    }
  }

  of(node: Node, volume: string): readonly Task[] {
    return this.#byCopy.get(`${node.id} ${volume}`) ?? [];
  }
}

/** The best come first. A node without any reason has no rank. */
export function rankedNodes(
  snapshot: Snapshot,
  task: Task,
  nodes: readonly Node[],
  newUsers?: NewUsers,
): readonly Rank[] {
  const volumes = followedVolumesOf(task).map(({ name, isWritten }) => ({
    name,
    isWritten,
    copies: new Map(copiesOf(snapshot, name).map((copy) => [copy.node, copy])),
  }));
  const linked = linkedVolumesOf(snapshot, task);
  const candidates = nodes.map((node) => {
    const reasons = volumes.flatMap(({ name, isWritten, copies }) => {
      const users = [
        usersAmong(snapshot.tasksOfNode(node.id)).get(name) ?? [],
        newUsers?.of(node, name) ?? [],
      ];
      const hasUser = (accepts: (user: Task) => boolean) =>
        users.some((some) => some.some(accepts));
      return [
        ...reasonsFor(snapshot, task, {
          volume: name,
          isWritten,
          node,
          copy: copies.get(node),
          hasUser,
        }),
      ];
    });
    const isUsed = (name: string) =>
      usersAmong(snapshot.tasksOfNode(node.id)).has(name) || Boolean(newUsers?.of(node, name)[0]);
    if (linked.some(isUsed)) reasons.push("no data");
    const counts = REASONS.map((reason) => reasons.filter((it) => it === reason).length);
    return {
      node,
      counts,
      hasData: reasons.some((reason) => reason !== "no data" && reason !== "empty"),
      isAwaited: reasons.some((reason) => reason !== "empty"),
    };
  });
  const ranked = candidates
    .filter(({ counts }) => counts.some((count) => count > 0))
    .sort(
      (a, b) =>
        b.counts.map((count, at) => count - (a.counts[at] ?? 0)).find((more) => more !== 0) ?? 0,
    );
  return Array.from(Map.groupBy(ranked, ({ counts }) => counts.join()).values(), (group) => ({
    nodes: group.map(({ node }) => node),
    hasData: group.some(({ hasData }) => hasData),
    isAwaited: group.some(({ isAwaited }) => isAwaited),
  }));
}

interface Candidate {
  readonly volume: string;
  readonly isWritten: boolean;
  readonly node: Node;
  /** Undefined until the node has created the volume. */
  readonly copy: Copy | undefined;
  readonly hasUser: (accepts: (user: Task) => boolean) => boolean;
}

function* reasonsFor(
  snapshot: Snapshot,
  task: Task,
  { volume, isWritten, node, copy, hasUser }: Candidate,
): Iterable<Reason> {
  if (isUnusable(copy?.state) || isSharedOn(node, volume)) return;
  const claims = copy?.state === "current" ? copy.claims : [];
  const own = claimsMadeBy(task).find((claim) => claim.volume === volume);
  if (own !== undefined && claims.length > 0 && claimKeysOn(node).has(claimKeyOf(own)))
    return yield "own data";
  const { name } = task.serviceAnnotations;
  const isOfReplica =
    hasUser((user) => user.serviceID === task.serviceID && user.slot !== task.slot) ||
    claims.some((it) => it.service === name && it.slot !== task.slot && hasReplica(snapshot, it));
  // Replicas spread, so that each has its own copy. All readers and jobs need that of a writer.
  if (isOfReplica && isWritten && (own !== undefined || claims.length === 0)) {
    // The replicas of a Compose service share a copy, as their containers do in Compose.
    if (!isComposeService(task.serviceAnnotations.labels)) return;
    yield "a writer's use";
  }
  if (hasUnnamedOn(snapshot, task, volume, node)) yield "another's data";
  if (claims.length > 0) yield "another's data";
  if (isFileOn(node, volume)) return yield* isOfReplica ? [] : (["empty"] as const);
  const isListed = hasVolume(node, volume);
  // A running task whose volume the node does not list has one with a plugin or a network address.
  const isLocal = (user: Task) => isListed !== false || user.status.state !== "running";
  const isOther = (user: Task) => user.serviceID !== task.serviceID && isLocal(user);
  if (
    !isInMemory(node, volume) &&
    hasUser((user) => isOther(user) && writtenVolumesOf(user).includes(volume))
  )
    yield "a writer's use";
  const isEmpty = hasFiles(node, volume) === false;
  if (isListed === true && !isEmpty && copy?.state !== "spare") yield "listed";
  if (isListed === true && isEmpty && !isOfReplica && spareStateOf(node, volume) === undefined)
    yield "empty";
  // Readers that come before their writer gather on one node, where it joins them.
  const gathers = isOfReplica && !isWritten && writtenBy(snapshot.list("service")).has(volume);
  if (gathers || hasUser(isOther)) yield "no data";
  // A user may have copied files into it. Without a writer, the replicas of a reader spread.
  if (spareStateOf(node, volume) === "unwritten" && !isWritten && !isOfReplica) yield "no data";
}

/** Whether the replica has last run on this node with an anonymous volume in this one's place. The node moves those files. */
function hasUnnamedOn(snapshot: Snapshot, task: Task, volume: string, node: Node): boolean {
  const { mounts = [] } = task.spec.containerSpec;
  if (!mounts.some((it) => replacesUnnamed(it) && sourceOf(task, it) === volume)) return false;
  const last = snapshot
    .tasksOfService(task.serviceID)
    .filter(({ slot, status }) => slot === task.slot && status.containerStatus !== undefined)
    .toSorted((a, b) => a.createdAt.localeCompare(b.createdAt))
    .at(-1);
  return last?.nodeID === node.id && !mountedVolumesOf(last).includes(volume);
}

/** The sources of writable mounts. A damaged service may lack its spec. */
const writtenBy = onceForEach(
  (services: readonly Service[]) =>
    new Set(
      services
        .flatMap(({ spec }) => spec?.taskTemplate?.containerSpec?.mounts ?? [])
        .filter(isWritable)
        .map(({ source }) => source),
    ),
);

/** A dismissed task is about to leave its copy. A one-off has its node before the scheduler confirms that. */
function isUser(task: Task): boolean {
  if (task.orchestration?.isDismissed === true) return false;
  return (
    isInPhase(task, "starting", "running") ||
    (task.oneOff !== undefined && isInPhase(task, "pending"))
  );
}

/** A node's users by volume. */
const usersAmong = onceForEach((tasks: readonly Task[]) => {
  const users = new Map<string, Task[]>();
  for (const task of tasks.filter(isUser)) {
    for (const { name } of followedVolumesOf(asReplica(task))) {
      const known = users.get(name);
      if (known === undefined) users.set(name, [task]);
      else known.push(task);
    }
  }
  return users as ReadonlyMap<string, readonly Task[]>;
});
