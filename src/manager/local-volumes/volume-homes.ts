/** Finds the nodes that have a task's local volumes (docs/concepts/volumes.md). */
import { onceForEach } from "../../base/data/memo.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { isTaskStateAtLeast, type Node, type Task } from "../../shared/cluster/objects.ts";
import { isOver, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  followedVolumesOf,
  hasVolume,
  staysWithVolumes,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { markOf } from "./move-marks.ts";
import {
  claimKeyOf,
  claimKeysOn,
  claimsMadeBy,
  claimsOn,
  hasClaimOn,
  JOB_SLOT,
} from "./volume-claims.ts";

/** The reasons to choose a node's copy of one volume. Each outweighs the later ones of all volumes of a task. */
const WEIGHTS = { ownClaim: 1e9, otherClaim: 1e6, jobClaim: 1e4, otherUser: 1e2, exists: 1 };

/** The users of volumes during one pass, with the tasks placed in it. */
export class VolumeHomes {
  readonly #snapshot: Snapshot;
  /** By node and volume. */
  readonly #placed = new Map<string, Task[]>();

  constructor(snapshot: Snapshot) {
    this.#snapshot = snapshot;
  }

  add(task: Task): void {
    for (const { name } of followedVolumesOf(task)) {
      const key = `${task.nodeID} ${name}`;
      const users = this.#placed.get(key) ?? [];
      users.push(task);
      this.#placed.set(key, users);
    }
  }

  /** Groups of equally good nodes, the best first. Constraints come first, unless the task stays with its own data. */
  of(task: Task): readonly (readonly Node[])[] {
    if (followedVolumesOf(task).length === 0) return [];
    const stays = staysWithVolumes(task.serviceAnnotations.labels);
    const isAllowed = (node: Node) =>
      meetsExpressions(task.spec.placement?.constraints, node) || (stays && hasClaimOn(node, task));
    const weightOf = (node: Node) =>
      followedVolumesOf(task).reduce((sum, { name }) => sum + this.#weight(task, name, node), 0);
    return [...Map.groupBy(this.#snapshot.list("node").filter(isAllowed), weightOf)]
      .filter(([weight]) => weight > 0)
      .sort(([a], [b]) => b - a)
      .map(([, nodes]) => nodes);
  }

  #weight(task: Task, volume: string, node: Node): number {
    if (markOf(this.#snapshot, volume, node) !== undefined) return 0;
    const own = claimsMadeBy(task).find((claim) => claim.volume === volume);
    if (own !== undefined && claimKeysOn(node).has(claimKeyOf(own))) return WEIGHTS.ownClaim;
    const { name } = task.serviceAnnotations;
    const exists = hasVolume(node, volume);
    const claims = claimsOn(node).get(volume) ?? [];
    const users = [
      usersAmong(this.#snapshot.tasksOfNode(node.id)).get(volume) ?? [],
      this.#placed.get(`${node.id} ${volume}`) ?? [],
    ];
    const hasUser = (accepts: (user: Task) => boolean) => users.some((some) => some.some(accepts));
    const replicas = this.#snapshot.get("service", task.serviceID)?.spec.mode.replicated?.replicas;
    const isOfReplica =
      hasUser((user) => user.serviceID === task.serviceID && user.slot !== task.slot) ||
      claims.some(
        ({ service, slot }) => service === name && slot !== task.slot && slot <= (replicas ?? 0),
      );
    // Replicas spread, so that each has its own copy. All readers and jobs need that of a writer.
    if (isOfReplica && (own !== undefined || claims.length === 0)) return 0;
    // A running task whose volume the node does not list has one with a plugin or a network address.
    const isUsed = hasUser(
      (user) =>
        user.serviceID !== task.serviceID && (exists !== false || user.status.state !== "running"),
    );
    const isOfJob = claims.every(({ slot }) => slot === JOB_SLOT);
    const claimWeight = isOfJob ? WEIGHTS.jobClaim : WEIGHTS.otherClaim;
    return (
      (claims.length > 0 ? claimWeight : 0) +
      (isUsed ? WEIGHTS.otherUser : 0) +
      (exists === true ? WEIGHTS.exists : 0)
    );
  }
}

/** A node's wanted tasks by volume. */
const usersAmong = onceForEach((tasks: readonly Task[]) => {
  const users = new Map<string, Task[]>();
  for (const task of tasks) {
    for (const { name } of followedVolumesOf(task)) {
      if (!isWanted(task) || isOver(task) || !isTaskStateAtLeast(task.status.state, "assigned"))
        continue;
      const known = users.get(name);
      if (known === undefined) users.set(name, [task]);
      else known.push(task);
    }
  }
  return users as ReadonlyMap<string, readonly Task[]>;
});
