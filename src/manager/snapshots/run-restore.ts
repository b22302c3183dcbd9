/** Carries out a restore. Each step may be repeated, so the next leader begins at the first one. */
import { delay } from "../../base/clock.ts";
import { ConflictError } from "../../base/errors.ts";
import { sideBySide } from "../../base/side-by-side.ts";
import { isTaskStateAtLeast, type Task, type VolumePlace } from "../../shared/cluster/objects.ts";
import { hasEnded, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { isBoundPath, nounOf } from "../../shared/cluster/volumes/copy-records.ts";
import { hasCopy } from "../../shared/cluster/volumes/local-volumes.ts";
import { filesAnswer } from "../../shared/protocol/volume-files.ts";
import { slotName } from "../causes/words.ts";
import { locationOf } from "../local-volumes/volume-claims.ts";
import { findNode } from "../store/queries/finders.ts";
import { holds, type Restore, type RestoredCopy } from "../store/records/snapshot-records.ts";
import type { Snapshot } from "../store/store.ts";
import { fileOf } from "./catalog.ts";
import { askNode, type Job, measure, obstacleOf, patiently } from "./node-files.ts";
import { changeRestore, finishRestore } from "./restore-writes.ts";
import { newHead, saveDirectly } from "./take-snapshot.ts";

/** The time for the tasks to stop, after which the restore fails. No file has changed then. */
const STOP_MS_MAX = 15 * 60_000;
/** The time after which the services are released, also if a node has not reported its new files. */
const REPORT_MS_MAX = 30_000;
const LOOK_MS = 200;
/** The number of restics at a time. Further volumes wait. A node still serves one request at a time. */
const RESTICS_MAX = 4;

export async function runRestore(job: Job, restore: Restore): Promise<void> {
  const { store } = job;
  const { id, copies } = restore;
  const enter = (step: string) =>
    store.update((tx) => changeRestore(tx, id, () => ({ state: { kind: "running", step } })));
  await waitFor(job, STOP_MS_MAX, (snapshot) => !stoppingTask(snapshot, restore));
  const task = stoppingTask(store.view(), restore);
  if (task !== undefined) throw new ConflictError(`${slotName(task)} has not stopped`);
  const unsaved = copies.filter(
    (copy) => !restore.written.some((it) => it.volume === copy.volume && it.nodeID === copy.nodeID),
  );
  await enter("saving the present files");
  // The snapshot may have expired since the plan.
  const stored = (await job.repository.list()).flatMap((saved) => saved.copies);
  if (!copies.every(({ source }) => stored.some(({ resticID }) => resticID === source.resticID)))
    throw new ConflictError(`the repository no longer has snapshot ${restore.snapshotID}`);
  const savedAs = await savePresent(job, restore.isDoubted ? copies : unsaved);
  await store.update((tx) =>
    changeRestore(tx, id, (it) => ({
      written: [...it.written, ...unsaved.map(({ volume, nodeID }) => ({ volume, nodeID }))],
      savedAs: [...it.savedAs, ...savedAs],
    })),
  );
  // One bound path may contain another one, so those of a node keep their order.
  const rows = Map.groupBy(copies, (copy) => (isBoundPath(copy.volume) ? copy.nodeID : copy));
  await sideBySide(rows.values(), RESTICS_MAX, async (row) => {
    for (const copy of row) {
      await enter(`writing ${nounOf(copy.volume)} on ${placeOf(job, copy).name}`);
      await patiently(job, () => write(job, copy));
    }
  });
  // With the policy `leave`, a task would start elsewhere while its copy seems to be missing.
  await waitFor(job, REPORT_MS_MAX, (snapshot) =>
    copies.every(({ volume, nodeID }) => hasCopy(findNode(snapshot, nodeID), volume) === true),
  );
  await store.update((tx) => finishRestore(tx, restore));
}

/**
 * A task for whose end the restore waits. A stopping task on another node writes only a copy that the restore gives up or
 * leaves alone. A lost node fails the next step.
 */
function stoppingTask(snapshot: Snapshot, restore: Restore): Task | undefined {
  const mayWrite = (task: Task) =>
    isWanted(task) ||
    (isTaskStateAtLeast(task.status.state, "assigned") &&
      restore.copies.some(({ nodeID }) => nodeID === task.nodeID) &&
      obstacleOf(snapshot.get("node", task.nodeID ?? ""), "") === undefined);
  return snapshot
    .list("service")
    .filter((service) => holds(restore, service))
    .flatMap(({ id }) => snapshot.tasksOfService(id))
    .find((task) => !hasEnded(task) && mayWrite(task));
}

/** Saves the files that the restore replaces. Resolves with the snapshot's ID, or with none if all of these copies are empty. */
async function savePresent(job: Job, copies: readonly RestoredCopy[]): Promise<readonly string[]> {
  const head = newHead(job, "replaced");
  const filled = [];
  for (const restored of copies) {
    const copy = { ...restored, place: placeOf(job, restored) };
    const [bytes = 0] = await patiently(job, () => measure(job, copy.place, [copy.volume]));
    if (bytes > 0) filled.push({ file: fileOf(copy), bytes, copy });
  }
  if (filled.length === 0) return [];
  await job.repository.unlock();
  const expected = filled.map(({ file }) => file);
  await sideBySide(filled, RESTICS_MAX, (archive) =>
    patiently(job, () => saveDirectly(job, head, { ...archive, expected }, { isLive: false })),
  );
  return [head.id];
}

async function write(job: Job, copy: RestoredCopy): Promise<void> {
  const { volume, labels, options } = copy;
  using exchange = askNode(job, placeOf(job, copy), { kind: "replace", volume, labels, options });
  await Promise.all([
    exchange.reader.line(filesAnswer),
    job.repository.read(copy.source, exchange.connection),
  ]);
}

function placeOf({ store }: Job, { nodeID }: RestoredCopy): VolumePlace {
  return locationOf(findNode(store.view(), nodeID));
}

async function waitFor(
  { store, clock, signal }: Job,
  limitMs: number,
  isOver: (snapshot: Snapshot) => boolean,
): Promise<void> {
  const endMs = clock.monotonic() + limitMs;
  while (!isOver(store.view()) && clock.monotonic() < endMs)
    await delay(clock, "restore", LOOK_MS, signal);
}
