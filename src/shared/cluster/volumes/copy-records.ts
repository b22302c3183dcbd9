/** Updates and compares the records of copies. Pure. */
import { defined, present } from "../../../base/data/defined.ts";
import type { CopyRecord, CopyWriter, Task } from "../objects.ts";

/** The slot in a job's claim and record. Those of replicas begin with 1. */
export const JOB_SLOT = 0;

/** A record keeps so many writers and moves. The source of an earlier move then counts as diverged. */
const HISTORY_MAX = 8;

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

/** The record of a copy that the Engine lacks while it uses this disk. */
export function asMissing(record: CopyRecord, disk: string): CopyRecord {
  return { ...record, isMissing: true, ...present({ isDeleted: record.disk === disk }) };
}

/** A node's records when the task starts to write the copy. The changed one comes last. */
export function withWriter(
  records: readonly CopyRecord[],
  task: Task,
  copy: Pick<CopyRecord, "volume" | "identity" | "disk" | "generation">,
): readonly CopyRecord[] {
  const isOfVolume = ({ volume }: { readonly volume: string }) => volume === copy.volume;
  const old = records.find((each) => isOfVolume(each) && each.identity === copy.identity);
  // One node with a damaged turn must not make the reports of all others invalid.
  const turn = Math.min(Math.max(task.volumeTurn ?? 0, lastTurnOf(old)), Number.MAX_SAFE_INTEGER);
  const writer = { ...writerOf(task), serviceID: task.serviceID, taskID: task.id, turn };
  const writers = [...(old?.writers ?? []).filter((each) => !isSameWriter(each, writer)), writer];
  // A write to a copy that was sent on begins a new chain.
  const origin = task.movedCopies?.find(isOfVolume) ?? (old?.isSent ? undefined : old);
  const continues = origin?.continues ?? [];
  return [
    ...records
      .filter((each) => each !== old)
      .map((each) => (isOfVolume(each) ? asMissing(each, copy.disk) : each)),
    { ...copy, continues: continues.slice(-HISTORY_MAX), writers: writers.slice(-HISTORY_MAX) },
  ];
}
