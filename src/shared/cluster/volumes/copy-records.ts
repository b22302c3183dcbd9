/** Updates and compares the records of copies. Pure. */
import { defined } from "../../../base/data/defined.ts";
import type { CopyRecord, CopyWriter, Task } from "../objects.ts";

/** The slot in a job's claim and record. Those of replicas begin with 1. */
export const JOB_SLOT = 0;

/** A record keeps so many writers and moves. The source of an earlier move then counts as diverged. */
const HISTORY_MAX = 8;

type Lineage = Pick<CopyRecord, "generation" | "continues">;

/** How the first copy relates to the second one. */
export function compareCopies(
  a: Lineage | undefined,
  b: Lineage | undefined,
): "same" | "newer" | "older" | "diverged" | "unknown" {
  if (a === undefined || b === undefined) return "unknown";
  const has = (one: Lineage, { generation }: Lineage) =>
    one.generation === generation || one.continues.includes(generation);
  if (has(a, b)) return has(b, a) ? "same" : "newer";
  return has(b, a) ? "older" : "diverged";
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

/** A node's records when the task starts to write the copy. The changed one comes last. */
export function withWriter(
  records: readonly CopyRecord[],
  task: Task,
  copy: Pick<CopyRecord, "volume" | "identity" | "generation">,
): readonly CopyRecord[] {
  const isOfVolume = ({ volume }: { readonly volume: string }) => volume === copy.volume;
  const old = records.find((each) => isOfVolume(each) && each.identity === copy.identity);
  // One node with a damaged turn must not make the reports of all others invalid.
  const turn = Math.min(Math.max(task.volumeTurn ?? 0, lastTurnOf(old)), Number.MAX_SAFE_INTEGER);
  const writer = { ...writerOf(task), serviceID: task.serviceID, taskID: task.id, turn };
  const writers = [...(old?.writers ?? []).filter((each) => !isSameWriter(each, writer)), writer];
  const continues = (task.movedCopies?.find(isOfVolume) ?? old)?.continues ?? [];
  return [
    ...records
      .filter((each) => each !== old)
      .map((each): CopyRecord => (isOfVolume(each) ? { ...each, isMissing: true } : each)),
    { ...copy, continues: continues.slice(-HISTORY_MAX), writers: writers.slice(-HISTORY_MAX) },
  ];
}
