/** Lets log lines share a message. One for each line would cost several times as much as the line itself. */
import { setTimeout } from "node:timers/promises";
import { inBatches } from "../../base/in-batches.ts";
import type { TaskLogMessage } from "./assignment.ts";

/** A batch ends at this size, so that a reader's memory and a heartbeat's wait stay small. */
const BATCH_BYTES_MAX = 65_536;
/** A line that closely follows a batch waits this long at most. Otherwise a followed log would send each line alone. */
const GATHER_MS = 50;
/** Memory of a line beside its text, since even empty lines need a bound. */
const LINE_BYTES = 256;

export function bytesOfLine({ data, details = "" }: TaskLogMessage): number {
  return LINE_BYTES + data.length + details.length;
}

export function logBatches(
  lines: AsyncIterable<TaskLogMessage>,
): AsyncIterable<readonly TaskLogMessage[]> {
  return inBatches(lines, bytesOfLine, BATCH_BYTES_MAX, () => setTimeout(GATHER_MS));
}
