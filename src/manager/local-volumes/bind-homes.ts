/** The files that a replica has in the sources of its bind mounts. They have no claims, so the nodes' records decide. Pure. */
import { onceForEach } from "../../base/data/memo.ts";
import { isDrainedOrGone, nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import {
  type CopyWriter,
  isTaskStateAtLeast,
  type Node,
  type StoredRecord,
  type Task,
} from "../../shared/cluster/objects.ts";
import {
  contentOf,
  emptyText,
  isBoundPath,
  writerOf,
} from "../../shared/cluster/volumes/copy-records.ts";
import {
  directoriesOn,
  followsVolumes,
  hasDirectories,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { isWorthKeeping } from "./losses.ts";
import { laterNodeOf } from "./rejoined-hosts.ts";
import { recordsOn } from "./stored-records.ts";
import { volumePolicyOf } from "./volume-policy.ts";

/** A replica's last start on one node's directory. */
export interface BindUse {
  readonly node: Node;
  readonly record: StoredRecord;
  readonly writer: CopyWriter;
}

/** For each path, the directory with the latest files of a replica that stays. */
export function bindHomesOf(snapshot: Snapshot, task: Task): readonly BindUse[] {
  const uses = usesOf(snapshot, task);
  if (uses.length === 0 || volumePolicyOf(snapshot, task.serviceAnnotations.labels) === "leave")
    return [];
  // A directory that was empty from the start replaces no other one.
  const counted = uses.filter(
    ({ record, writer }) => contentOf(record) === "files" || writer.emptyTurn === undefined,
  );
  return [...Map.groupBy(counted, ({ record }) => record.volume).values()]
    .flatMap((ofPath) => ofPath.slice(-1))
    .filter(hasKeptFiles);
}

/** The paths that must have files on this node, because the replica has some on another one. */
export function requiredBindsOn(snapshot: Snapshot, task: Task, node: Node): readonly string[] {
  return bindHomesOf(snapshot, task)
    .filter((home) => home.node.id !== node.id && !mayLeaveFor(snapshot, task, home.node))
    .map(({ record }) => record.volume)
    .filter((path) => directoriesOn(node, task).includes(path));
}

/** Whether the node is down, and the service's label limits the wait for it. */
export function mayLeaveFor(snapshot: Snapshot, task: Task, home: Node): boolean {
  const isDown = nodeStateOf(home).kind !== "ready" && !isDrainedOrGone(home);
  return isDown && volumePolicyOf(snapshot, task.serviceAnnotations.labels) === "stay-unless-down";
}

/** The path for which the task's node holds it, because only another node has the files. */
export function emptyBindOf({ requiredBinds, status }: Task): string | undefined {
  if (requiredBinds === undefined || isTaskStateAtLeast(status.state, "running")) return undefined;
  return requiredBinds.find((path) => status.findings?.waiting?.error === emptyText(path));
}

/** The files that the replica has left on other nodes, when it started on an empty directory of its present one. */
export function leftBindsOf(snapshot: Snapshot, task: Task): readonly BindUse[] {
  const uses = usesOf(snapshot, task);
  const isLeft = ({ node, record, writer }: BindUse) =>
    node.id !== task.nodeID &&
    // The files of a host's earlier node count as a loss of that host.
    laterNodeOf(snapshot, node) === undefined &&
    uses.some(
      (own) =>
        own.writer.taskID === task.id &&
        own.record.volume === record.volume &&
        (own.writer.emptyTurn ?? 0) > writer.turn,
    );
  return uses.filter((use) => hasKeptFiles(use) && isLeft(use));
}

function hasKeptFiles({ record, writer }: BindUse): boolean {
  const { state, forgottenTasks } = record;
  if (state.kind !== "files") return false;
  return isWorthKeeping(record) && forgottenTasks?.includes(writer.taskID) !== true;
}

/** The oldest comes first. A job's runs are free to use any node. */
function usesOf(snapshot: Snapshot, task: Task): readonly BindUse[] {
  if (task.slot === undefined || task.jobIteration !== undefined || !hasDirectories(task))
    return [];
  if (!followsVolumes(task.serviceAnnotations.labels)) return [];
  const uses = usesAmong(snapshot.list("node")).get(keyOf(writerOf(task))) ?? [];
  return uses.filter(({ node, record }) => directoriesOn(node, task).includes(record.volume));
}

const usesAmong = onceForEach((nodes: readonly Node[]) => {
  const uses = nodes.flatMap((node) =>
    recordsOn(node)
      .filter(({ volume }) => isBoundPath(volume))
      .flatMap((record) => record.writers.map((writer) => ({ node, record, writer }))),
  );
  uses.sort((a, b) => a.writer.turn - b.writer.turn);
  return Map.groupBy(uses, ({ writer }) => keyOf(writer));
});

function keyOf({ service, slot }: Pick<CopyWriter, "service" | "slot">): string {
  return `${service} ${slot}`;
}
