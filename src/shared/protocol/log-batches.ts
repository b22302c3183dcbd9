/** Lets log lines share a message. One for each line would cost several times as much as the line itself. */
import { inBatches } from "../../base/in-batches.ts";
import type { TaskLogMessage } from "./assignment.ts";

/** A batch ends at this size, so that a reader's memory and a heartbeat's wait stay small. */
const BATCH_BYTES_MAX = 65_536;
/** Memory of a line beside its text, since even empty lines need a bound. */
const LINE_BYTES = 256;

export function bytesOfLine({ data, details = "" }: TaskLogMessage): number {
  return LINE_BYTES + data.length + details.length;
}

export function logBatches(
  lines: AsyncIterable<TaskLogMessage>,
): AsyncIterable<readonly TaskLogMessage[]> {
  return inBatches(lines, bytesOfLine, BATCH_BYTES_MAX);
}
