/** Records the copies that are no replica's data. No task waits for one, and no message offers one. */
import { onceForEach } from "../../base/data/memo.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Node, SpareCopy, Task } from "../../shared/cluster/objects.ts";
import { isInPhase, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  followedVolumesOf,
  hasCopy,
  hasVolume,
  mountedVolumesOf,
  writtenVolumesOf,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Transaction } from "../store/store.ts";
import { dismiss, mayBeReplaced } from "./dismissals.ts";
import { isOnItsWay } from "./plan-claims.ts";
import { putSpareCopies } from "./volume-claim-writes.ts";
import { claimsOn, type PlacedClaim, spareStateOf } from "./volume-claims.ts";

/** A record ends when its volume is deleted, or when a writer is assigned to it. */
export function updateSpareCopies(tx: Transaction): void {
  for (const node of tx.list("node")) {
    const { mounted, written, starting } = mountsAmong(tx.tasksOfNode(node.id));
    const created = [...starting]
      .filter((volume) => hasVolume(node, volume) === false)
      .map((volume): SpareCopy => ({ volume, state: "unwritten" }));
    const isSpare = ({ volume }: SpareCopy) =>
      (hasVolume(node, volume) !== false || mounted.has(volume)) &&
      !(written.has(volume) && nodeStateOf(node).kind === "ready") &&
      !claimsOn(node).has(volume);
    putSpareCopies(tx, node, [...(node.spareCopies ?? []), ...created].filter(isSpare));
  }
}

/** The local volumes of a node's assigned tasks. */
const mountsAmong = onceForEach((tasks: readonly Task[]) => {
  const users = tasks.filter(isUser);
  return {
    mounted: new Set(users.flatMap(mountedVolumesOf)),
    written: new Set(users.flatMap(writtenVolumesOf)),
    starting: new Set(users.filter(isOnItsWay).flatMap(mountedVolumesOf)),
  };
});

function isUser(task: Task): boolean {
  const isPlaced = isInPhase(task, "starting", "running", "stopping");
  return isPlaced && isWanted(task) && task.orchestration?.isDismissed !== true;
}

/**
 * A stack's services are created in any order, so readers may start before their writer. They follow its first claim.
 * That happens only once, because the writer's node may refuse them.
 */
export function callReaders(
  tx: Transaction,
  before: readonly PlacedClaim[],
  claims: readonly PlacedClaim[],
): void {
  const known = new Set(before.map(({ claim }) => claim.volume));
  for (const { claim, place } of claims.filter((each) => !known.has(each.claim.volume))) {
    const home = tx.get("node", place.nodeID);
    if (home?.spec.availability !== "active") continue;
    for (const node of tx.list("node")) {
      if (node.id === home.id || !isUnwritten(node, claim.volume)) continue;
      for (const task of tx.tasksOfNode(node.id).filter(isUser))
        if (mayFollow(task, claim.volume, node, home)) dismiss(tx, task);
    }
  }
}

function isUnwritten(node: Node, volume: string): boolean {
  const isEmpty = hasVolume(node, volume) === true && hasCopy(node, volume) === false;
  return isEmpty || spareStateOf(node, volume) === "unwritten";
}

/** A task that has other data on its node stays there. */
function mayFollow(task: Task, volume: string, node: Node, home: Node): boolean {
  const volumes = followedVolumesOf(task).map(({ name }) => name);
  return (
    volumes.includes(volume) &&
    volumes.every((name) => isUnwritten(node, name)) &&
    mayBeReplaced(task) &&
    meetsExpressions(task.spec.placement?.constraints, home)
  );
}
