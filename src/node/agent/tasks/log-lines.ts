/** Reads a container's log as lines with their times, also from behind a line that the reader has already. */
import { defined } from "../../../base/data/defined.ts";
import { SystemError } from "../../../base/errors.ts";
import { logErrorIn } from "../../../shared/cluster/stored-texts.ts";
import type { TaskLogMessage } from "../../../shared/protocol/assignment.ts";
import { utcTimeOf } from "../../../shared/protocol/log-times.ts";
import type { LogFrame, LogOptions } from "../../engine/engine.ts";

export type ContainerLine = Pick<TaskLogMessage, "stream" | "timestamp" | "details" | "data">;
export type LineOptions = Omit<LogOptions, "timestamps" | "details">;
export type ReadLog = (options: LogOptions) => AsyncIterable<readonly LogFrame[]>;
type Lines = readonly ContainerLine[];

/** A timestamp ends at the first space, and within this length. */
const TIMESTAMP_BYTES_MAX = 64;
const SPACE = 0x20;
/** A known line is looked for among so many last lines, before the Engine has to read the whole log. */
const TAILS = [100, 3_000, 100_000];

export async function* linesOf(read: ReadLog, options: LineOptions): AsyncIterable<Lines> {
  let timestamp: string | undefined;
  for await (const frames of read({ ...options, timestamps: true, details: true })) {
    const lines: ContainerLine[] = [];
    for (const { stream, data } of frames) {
      const line = splitLine(data);
      if (line.timestamp === undefined) {
        // The Engine reports a damaged log within its answer.
        const text = Buffer.from(data).toString();
        const error = logErrorIn(text);
        if (error !== undefined || timestamp === undefined) {
          if (lines.length > 0) yield lines;
          throw new SystemError(error ?? text.trim());
        }
      }
      timestamp = line.timestamp ?? timestamp ?? "";
      lines.push({ stream, timestamp, ...line });
    }
    yield lines;
  }
}

/**
 * The lines behind the one with this time. It finds that line instead of comparing times, because the host's clock may
 * have been set back. The Engine's own `since` would also read the whole log.
 */
export async function* linesBehind(
  read: ReadLog,
  known: string,
  options: LineOptions,
): AsyncIterable<Lines> {
  // The Engine counts the lines of both streams for a tail.
  const both = { stdout: true, stderr: true };
  const wanted = { ...both, follow: options.follow, ...defined({ until: options.until }) };
  for (const tail of [...TAILS, undefined]) {
    if (!(await has(linesOf(read, { ...both, follow: false, ...defined({ tail }) }), known)))
      continue;
    // Further lines may have arrived since that look.
    const longer = tail && 2 * tail;
    let [isBehind, skipped] = [false, 0];
    for await (const lines of linesOf(read, { ...wanted, ...defined({ tail: longer }) })) {
      const later: ContainerLine[] = [];
      for (const line of lines) {
        if (line.timestamp === known) isBehind = true;
        else if (!isBehind) skipped += 1;
        else if (options[line.stream]) later.push(line);
      }
      if (later.length > 0) yield later;
      if (!isBehind && longer !== undefined && skipped >= longer) break;
    }
    if (isBehind) return;
  }
  // A rotation has deleted the line, and all earlier ones with it.
  yield* linesOf(read, { ...wanted, stdout: options.stdout, stderr: options.stderr });
}

async function has(batches: AsyncIterable<Lines>, time: string): Promise<boolean> {
  for await (const lines of batches)
    if (lines.some(({ timestamp }) => timestamp === time)) return true;
  return false;
}

/** Splits a frame into time, details and text. Later frames of a long line have only text. */
export function splitLine(frame: Uint8Array): {
  readonly timestamp?: string;
  readonly details?: string;
  readonly data: Uint8Array;
} {
  const space = frame.indexOf(SPACE);
  if (space <= 0 || space > TIMESTAMP_BYTES_MAX) return { data: frame };
  const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.length);
  const time = bytes.toString("latin1", 0, space);
  if (!/^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(time)) return { data: frame };
  const timestamp = utcTimeOf(time);
  const end = frame.indexOf(SPACE, space + 1);
  const [details, data] = [bytes.toString("latin1", space + 1, end), frame.subarray(end + 1)];
  return details === "" ? { timestamp, data } : { timestamp, details, data };
}
