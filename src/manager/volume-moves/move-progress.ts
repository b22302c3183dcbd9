/** What a move needs before its next phase. Pure. */

import { isExpectedBack } from "../../shared/cluster/nodes/node-state.ts";
import { type VolumeMove } from "../../shared/cluster/objects.ts";
import { isInPhase, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { hasVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import { slotName } from "../causes/words.ts";
import type { Snapshot } from "../store/store.ts";
import { isPlaced, usersOn } from "./move-users.ts";
import { routeProblems } from "./plan-move.ts";

/** The reason why the move has to end without a result. */
export function failureOf(snapshot: Snapshot, move: VolumeMove): string | undefined {
  if (move.phase === "moved") return undefined;
  const [problem] = routeProblems(snapshot, move);
  if (problem !== undefined) return problem;
  for (const id of neededServices(move)) {
    if (snapshot.get("service", id) === undefined)
      return "a temporary service of the move was removed";
    const ended = snapshot
      .tasksOfService(id)
      .find((task) => !isInPhase(task, "pending", "starting", "running"));
    if (ended === undefined) continue;
    const { name } = id === move.parts.sender ? move.from : move.to;
    return `a temporary task has ended on ${name}: ${ended.status.err ?? ended.status.message}`;
  }
  return undefined;
}

function neededServices({ phase, parts }: VolumeMove): readonly string[] {
  return [parts.sender, parts.receiver, ...(phase === "preparing" ? parts.fetchers : [])];
}

/** Each text continues "waiting for". After the last phase, they are the tasks that do not run yet. */
export function* awaitedBy(snapshot: Snapshot, move: VolumeMove): Iterable<string> {
  const { phase, volumes, from, to } = move;
  const atTarget = usersOn(snapshot, to.nodeID, volumes);
  if (phase === "moved") {
    const starting = atTarget.filter((task) => isWanted(task) && task.status.state !== "running");
    for (const task of starting) yield `the start of ${slotName(task)} on ${to.name}`;
    return;
  }
  for (const { nodeID, name } of [from, to])
    if (isExpectedBack(snapshot.get("node", nodeID))) yield `an answer from ${name}`;
  // Among these is the receiver of an earlier attempt, which may still write.
  for (const task of atTarget.filter(isPlaced)) yield `the end of ${slotName(task)} on ${to.name}`;
  if (phase === "preparing") return yield* unprepared(snapshot, move);
  for (const task of usersOn(snapshot, from.nodeID, volumes).filter(isPlaced)) {
    // A job is never stopped, so its run ends before the freeze begins.
    if (phase !== "copying" || task.jobIteration !== undefined)
      yield `the end of ${slotName(task)} on ${from.name}`;
  }
}

function* unprepared(snapshot: Snapshot, move: VolumeMove): Iterable<string> {
  for (const id of neededServices(move)) {
    const wanted = move.parts.fetchers.includes(id) ? "ready" : "running";
    if (!snapshot.tasksOfService(id).some(({ status }) => status.state === wanted))
      yield `the temporary service ${snapshot.get("service", id)?.spec.name}`;
  }
  // A mark ends when its volume is not listed, so no data may arrive earlier.
  const target = snapshot.get("node", move.to.nodeID);
  if (!move.volumes.every((volume) => target && hasVolume(target, volume)))
    yield `the new volume on ${move.to.name}`;
}
