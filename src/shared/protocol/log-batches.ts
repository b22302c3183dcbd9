/** Lets log lines share a message. One for each line would cost several times as much as the line itself. */
import { setTimeout } from "node:timers/promises";
import { inBatches } from "../../base/in-batches.ts";
import type { TaskLogMessage } from "./assignment.ts";
import { chunksOf } from "./chunks.ts";

/** A batch ends at this size, so that a reader's memory and a heartbeat's wait stay small. */
const BATCH_BYTES_MAX = 65_536;
/** The size at which a batch is split. A merge of many tasks' logs can exceed the usual size in one step. */
const MESSAGE_BYTES_MAX = 2 * BATCH_BYTES_MAX;
/** A line that closely follows a batch waits this long at most. Otherwise a followed log would send each line alone. */
const GATHER_MS = 50;
/** Memory of a line beside its text, since even empty lines need a bound. */
const LINE_BYTES = 256;

export function bytesOfLine({ data, details = "" }: TaskLogMessage): number {
  return LINE_BYTES + data.length + details.length;
}

/** Joins small batches, and splits large ones. */
export async function* logBatches(
  source: AsyncIterable<readonly TaskLogMessage[]>,
): AsyncIterable<readonly TaskLogMessage[]> {
  const bytesOf = (lines: readonly TaskLogMessage[]) =>
    lines.reduce((bytes, line) => bytes + bytesOfLine(line), 0);
  const pause = () => setTimeout(GATHER_MS);
  for await (const batches of inBatches(source, bytesOf, BATCH_BYTES_MAX, pause))
    yield* chunksOf(batches.flat(), MESSAGE_BYTES_MAX, bytesOfLine);
}
