/** Updates and compares the records of copies. Pure. */

import { defined } from "../../../base/data/defined.ts";
import { shortList } from "../../../base/text/short-list.ts";
import {
  type Content,
  type CopyRecord,
  type CopyWriter,
  type Directory,
  type Task,
} from "../objects.ts";

/** The slot in a job's claim and record. Those of replicas begin with 1. */
export const JOB_SLOT = 0;

/** A record keeps so many writers and moves. The source of an earlier move then counts as diverged. */
const HISTORY_MAX = 8;

export function isMissing({ state }: CopyRecord): boolean {
  return "was" in state;
}

/** For a missing copy, its content when the node last saw it. */
export function contentOf({ state }: CopyRecord): Content {
  return "was" in state ? state.was : state.kind;
}

/**
 * Whether the copy has all writes of the other one. A record can be older than its disk, and a copy that was sent on
 * may have gone back to that disk. So only the last copy in a chain of moves proves anything.
 */
export function supersedes(copy: CopyRecord, other: CopyRecord): boolean {
  return (
    copy.isSent !== true &&
    copy.continues.includes(other.generation) &&
    !other.continues.includes(copy.generation)
  );
}

export function lastTurnOf(record: CopyRecord | undefined): number {
  return record?.writers.at(-1)?.turn ?? 0;
}

export function writerOf(task: Task): Pick<CopyWriter, "service" | "slot"> {
  const slot = task.jobIteration === undefined ? task.slot : JOB_SLOT;
  return { service: task.serviceAnnotations.name, ...defined({ slot }) };
}

export function isSameWriter(a: Pick<CopyWriter, "service" | "slot">, b: typeof a): boolean {
  return a.service === b.service && a.slot === b.slot;
}

/** A record names a bind mount's source by its path. No volume's name begins with a slash. */
export function isBoundPath(name: string): boolean {
  return name.startsWith("/");
}

/** As "volume data" or "directory /srv/data". */
export function nounOf(name: string): string {
  return `${isBoundPath(name) ? "directory" : "volume"} ${name}`;
}

/** As "volume a, b and directory /c". */
export function nounsOf(names: readonly string[]): string {
  const byNoun = Map.groupBy(new Set(names), (name) =>
    isBoundPath(name) ? "directory" : "volume",
  );
  return Array.from(byNoun, ([noun, some]) => `${noun} ${shortList(some)}`).join(" and ");
}

/** A node's reason to hold a task. Managers recognize it in the task's status. */
export function emptyText(name: string): string {
  return `${nounOf(name)} is empty`;
}

/** The copy that a node finds under a record's name. */
export interface Sighting {
  /** Undefined if the Engine has no such volume. */
  readonly identity: string | undefined;
  readonly disk: string;
  /** Undefined if the node cannot look into it. */
  readonly directory?: Directory | undefined;
}

/** Whether a task writes the copy at present, and whether one did at the node's previous look. */
export interface CopyUse {
  readonly isWritten: boolean;
  readonly wasWritten: boolean;
}

/** The record of a copy that the Engine lacks while it uses this disk. */
export function asMissing(record: CopyRecord, disk: string, mountPoint?: string): CopyRecord {
  const isOnMount =
    [record.mountPoint, mountPoint].includes(undefined) || record.mountPoint === mountPoint;
  const { kind } = record.state;
  if (kind === "deleted" || kind === "replaced") return record;
  const isDeleted = record.disk === disk && isOnMount;
  return { ...record, state: { kind: isDeleted ? "deleted" : "away", was: contentOf(record) } };
}

/** The record after a look. Undefined if a user has filled a copy that its writers had left empty. */
export function checkedRecord(
  record: CopyRecord,
  { identity, disk, directory }: Sighting,
  { isWritten, wasWritten }: CopyUse,
  nowMs: number,
): CopyRecord | undefined {
  if (identity !== record.identity) return asMissing(record, disk);
  const content = contentOf(record);
  const isFirstLook = record.directory === undefined;
  const unchanged = { ...record, state: { kind: content } };
  if (directory === undefined) return isFirstLook ? unchanged : record;
  // Another program takes the files of a job away, as with dumps. The next run needs none of them.
  const isOutput =
    record.writers.every(({ slot }) => slot === JOB_SLOT) &&
    directory.storage === "disk" &&
    directory.mountPoint === record.mountPoint;
  if (!isFirstLook && !isOutput && !isInDirectory(record, directory))
    return asMissing(record, disk, directory.mountPoint);
  if (content === "shared") return unchanged;
  const placed = { ...record, ...placeOf(directory), foundAtMs: record.foundAtMs ?? nowMs };
  const having = (kind: Content) => ({ ...placed, state: { kind } });
  if (directory.storage === "shared") return having("shared");
  if (placed.directory === undefined) return having("unseen");
  // Only a user can have filled a deleted copy again, perhaps with newer files from another node.
  if (directory.hasFiles === true && record.state.kind === "deleted" && !isWritten) return record;
  if (directory.hasFiles === true)
    return content === "none" && !isWritten ? undefined : having("files");
  // A task may empty its own directory, as a queue does. Its successor then lacks nothing.
  if (content === "files" && !isOutput && (isMissing(record) || !wasWritten))
    return asMissing(record, disk);
  if (isWritten) return having("unseen");
  // The directory of such a record may be the mount point of a disk that is away.
  return isFirstLook ? unchanged : having("none");
}

function isInDirectory(record: CopyRecord, { storage, identity }: Directory): boolean {
  return contentOf(record) === "shared" ? storage === "shared" : record.directory === identity;
}

/** Files in memory end with each reboot, so their loss is no news. */
function placeOf(directory: Directory | undefined): Pick<CopyRecord, "directory" | "mountPoint"> {
  if (directory?.storage !== "disk" && directory?.storage !== "shared") return {};
  return { directory: directory.identity, mountPoint: directory.mountPoint };
}

/** Matches no directory, so the new writer's files do not count as the return of the lost ones. */
const EMPTIED = "emptied";

/** A node's records when the task starts to write the copy. They must be checked against it. The changed one comes last. */
export function withWriter(
  records: readonly CopyRecord[],
  task: Task,
  {
    directory,
    target,
    ...copy
  }: Pick<CopyRecord, "volume" | "identity" | "disk" | "generation" | "foundAtMs"> &
    Pick<Sighting, "directory"> &
    Pick<CopyWriter, "target">,
): readonly CopyRecord[] {
  const isOfVolume = ({ volume }: { readonly volume: string }) => volume === copy.volume;
  const old = records.findLast(
    (each) => isOfVolume(each) && each.identity === copy.identity && !isMissing(each),
  );
  // One node with a damaged turn must not make the reports of all others invalid.
  const turn = Math.min(Math.max(task.volumeTurn ?? 0, lastTurnOf(old)), Number.MAX_SAFE_INTEGER);
  const writer = { ...writerOf(task), serviceID: task.serviceID, taskID: task.id, turn };
  const emptyTurn =
    directory?.hasFiles === false
      ? turn
      : old?.writers.find((each) => isSameWriter(each, writer))?.emptyTurn;
  const writers = [
    ...(old?.writers ?? []).filter((each) => !isSameWriter(each, writer)),
    { ...writer, ...defined({ emptyTurn, target }) },
  ];
  // A write to a copy that was sent on begins a new chain.
  const origin = task.movedCopies?.find(isOfVolume) ?? (old?.isSent ? undefined : old);
  const hasFiles = directory?.storage === "disk" && directory.hasFiles === true;
  const isProvided = old === undefined && (hasFiles || directory?.storage === "shared");
  const earlier = (record: CopyRecord): CopyRecord | [] => {
    const missing = asMissing(record, copy.disk, directory?.mountPoint);
    if (contentOf(record) === "none") return [];
    // A volume may be deleted while the device that it has bound keeps its files.
    const isOnMount =
      record.mountPoint === undefined || record.mountPoint === directory?.mountPoint;
    if (isProvided && missing.state.kind === "deleted" && isOnMount) return [];
    if (isProvided && !hasLainBelow(directory, record))
      return { ...missing, state: { kind: "replaced", was: contentOf(record) } };
    const isEmptied = record.directory !== undefined && record.directory === directory?.identity;
    return isEmptied ? { ...missing, directory: EMPTIED } : missing;
  };
  const { directory: known, mountPoint } = old ?? {};
  const isShared =
    known === undefined ? directory?.storage === "shared" : old?.state.kind === "shared";
  const record: CopyRecord = {
    ...copy,
    ...(known === undefined ? placeOf(directory) : defined({ directory: known, mountPoint })),
    state: { kind: isShared ? "shared" : hasFiles ? "files" : "unseen" },
    ...(isProvided ? { providedAtMs: directory.changedAtMs ?? 0 } : {}),
    continues: (origin?.continues ?? []).slice(-HISTORY_MAX),
    writers: writers.slice(-HISTORY_MAX),
  };
  const others = records.filter((each) => each !== old);
  return [...others.flatMap((each) => (isOfVolume(each) ? earlier(each) : each)), record];
}

/**
 * Whether the record's disk may have hidden the directory. A user's copy is mounted over the recorded one, or it is younger
 * and has changed since the record's last start.
 */
function hasLainBelow(
  { identity, mountPoint, changedAtMs = Infinity }: Directory,
  record: CopyRecord,
): boolean {
  const birthOf = (text: string) => Number.parseInt(text.split("-")[1] ?? "", 36);
  const isOver =
    record.mountPoint !== undefined &&
    mountPoint.startsWith(record.mountPoint.replace(/\/?$/, "/"));
  const isDeeper = isOver && mountPoint !== record.mountPoint;
  const isOlder = birthOf(identity) <= birthOf(record.directory ?? record.identity);
  return !isDeeper && (isOlder || changedAtMs < (record.foundAtMs ?? 0));
}
