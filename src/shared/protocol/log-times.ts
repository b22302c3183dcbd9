/** The times of log lines, and their order. */
import type { TaskLogMessage } from "./assignment.ts";

const CANONICAL_LENGTH = "2026-01-01T00:00:00.000000000Z".length;

/**
 * An RFC 3339 time in UTC with nine decimals, so that the order of the texts is that of the times. Engines before 25 give
 * local times with the driver `local`.
 */
export function utcTimeOf(time: string): string {
  if (time.length === CANONICAL_LENGTH && time.endsWith("Z")) return time;
  const [dotted = "", fraction = ""] = /\.(\d+)/.exec(time) ?? [];
  const seconds = new Date(time.replace(dotted, "")).toISOString().slice(0, 19);
  return `${seconds}.${fraction.padEnd(9, "0").slice(0, 9)}Z`;
}

type Batch = readonly TaskLogMessage[];

/** A source with lines that are not passed on yet. */
interface Head {
  readonly source: AsyncIterator<Batch>;
  readonly lines: Batch;
  at: number;
}

/**
 * Merges sources that end, and holds one batch of each. Each source keeps its own order, also if its clock was set back.
 * Lines with the same time stay together, because they may be the parts of a long one.
 */
export async function* inOrderOfTime(
  sources: readonly AsyncIterable<Batch>[],
): AsyncIterable<Batch> {
  const iterators = sources.map((source) => source[Symbol.asyncIterator]());
  try {
    const first = await Promise.all(iterators.map(headOf));
    /** The earliest comes last. */
    const heads: Head[] = [];
    for (const head of first.toReversed()) if (head !== undefined) insert(heads, head);
    let merged: TaskLogMessage[] = [];
    for (let head = heads.pop(); head !== undefined; head = heads.pop()) {
      merged.push(head.lines[head.at++] as TaskLogMessage);
      if (head.at === head.lines.length) {
        yield merged;
        merged = [];
        head = await headOf(head.source);
      }
      if (head !== undefined) insert(heads, head);
    }
  } finally {
    for (const iterator of iterators) void iterator.return?.().catch(() => {});
  }
}

async function headOf(source: AsyncIterator<Batch>): Promise<Head | undefined> {
  for (;;) {
    const next = await source.next();
    if (next.done === true) return undefined;
    if (next.value.length > 0) return { source, lines: next.value, at: 0 };
  }
}

function insert(heads: Head[], head: Head): void {
  const timeOf = ({ lines, at }: Head) => lines[at]?.timestamp ?? "";
  const time = timeOf(head);
  heads.splice(heads.findLastIndex((other) => timeOf(other) >= time) + 1, 0, head);
}
