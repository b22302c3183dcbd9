/** Reads the log of a task or service from the daemon, as lines of plain text for the page. */

import { stripVTControlCharacters } from "node:util";
import { type Clock, delay } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { messageOf, NotFoundError } from "../../base/errors.ts";
import { demultiplex, terminalLines } from "../../node/engine/docker/log-frames.ts";
import type { LogFrame } from "../../node/engine/engine.ts";
import { isLogErrorLine, isWorkersRefusal } from "../../shared/cluster/stored-texts.ts";
import type { LogEnd, LogLine, LogMessage } from "./ui-state.ts";

/** Asks the daemon for a stream; rejects with its message. */
export type OpenLog = (path: string, signal: AbortSignal) => Promise<AsyncIterable<Uint8Array>>;

export interface LogComponents {
  readonly clock: Clock;
  readonly openLog: OpenLog | undefined;
}

/** The number of earlier lines with which a log begins, for each task. */
const TAIL_LINES = { task: 500, service: 100 };
/** The rest of a longer line is left out. */
const LINE_CHARACTERS_MAX = 4_000;
/** After this many lines within `PAUSE_MS` the reading pauses, so a flood of lines loads neither the cluster nor the browser. */
const LINES_PER_PAUSE = 1_000;
const PAUSE_MS = 1_000;

const STREAM_NUMBER_MAX = 3;
const ID = /^[0-9a-z]{1,64}$/;
/** They end with the task. Those before it can have the values of variables (`--log-opt env`), and are dropped. */
const DETAILS = /^\S*com\.docker\.swarm\.task\.id=(\w+) /;

/** Follows the log until the signal. An error becomes the reason of the last message. */
export async function* followLog(
  { clock, openLog }: LogComponents,
  { of, id }: { readonly of: "task" | "service"; readonly id: string },
  signal: AbortSignal,
): AsyncIterable<LogMessage> {
  if (openLog === undefined) return yield finalEnd("Logs are off: 'weft ui' runs with --no-logs.");
  if (!ID.test(id)) return yield finalEnd(`The address names no ${of}.`);
  try {
    const query = `stdout=true&stderr=true&timestamps=true&follow=true&tail=${TAIL_LINES[of]}`;
    const answer = await openLog(
      `/${of}s/${id}/logs?${query}${of === "service" ? "&details=true" : ""}`,
      signal,
    );
    yield { kind: "open" };
    let count = 0;
    let dueAt = clock.monotonic() + PAUSE_MS;
    for await (const frame of framesOf(answer)) {
      yield { kind: "line", line: lineOf(frame) };
      if (++count % LINES_PER_PAUSE !== 0) continue;
      if (clock.monotonic() < dueAt) {
        yield { kind: "pause" };
        await delay(clock, "log pause", Math.max(0, dueAt - clock.monotonic()), signal);
      }
      dueAt = clock.monotonic() + PAUSE_MS;
    }
    yield { kind: "end", reason: "The log was interrupted.", isFinal: false };
  } catch (error) {
    yield endAfter(error);
  }
}

/**
 * A frame begins with its stream's number, and a terminal's line with its timestamp. The media type would not do: it is
 * the same for both before version 1.42 of the API.
 */
async function* framesOf(answer: AsyncIterable<Uint8Array>): AsyncIterable<LogFrame> {
  const chunks = answer[Symbol.asyncIterator]();
  const first = await chunks.next();
  if (first.done === true) return;
  const all = (async function* () {
    yield first.value;
    yield* { [Symbol.asyncIterator]: () => chunks };
  })();
  yield* (first.value[0] ?? 0) <= STREAM_NUMBER_MAX ? demultiplex(all) : terminalLines(all);
}

function finalEnd(reason: string): LogEnd {
  return { kind: "end", reason, isFinal: true };
}

function endAfter(error: unknown): LogEnd {
  if (isWorkersRefusal(messageOf(error))) {
    return finalEnd(
      "This page is served by a worker, and workers may not read logs. Run 'weft ui' on a manager.",
    );
  }
  const reason = `The log cannot be read: ${messageOf(error)}`;
  return { kind: "end", reason, isFinal: error instanceof NotFoundError };
}

function lineOf({ stream, data }: LogFrame): LogLine {
  const whole = Buffer.from(data).toString("utf8");
  const time = /^\d{4}-\d\d-\d\dT[\d:.]{8,18}Z(?= )/.exec(whole)?.[0];
  if (time !== undefined) {
    const rest = whole.slice(time.length + 1);
    const [details = "", taskID] = DETAILS.exec(rest) ?? [];
    return { stream, time, text: plainLogLine(rest.slice(details.length)), ...defined({ taskID }) };
  }
  // The daemon's own errors have no timestamp, and neither have the later parts of a terminal's long line.
  return { stream: isLogErrorLine(whole) ? "system" : stream, time: "", text: plainLogLine(whole) };
}

/** Removes colours, control characters, and the marks that reverse the direction of text. */
export function plainLogLine(raw: string): string {
  const line = raw.trimEnd();
  const kept = stripVTControlCharacters(line.slice(0, LINE_CHARACTERS_MAX));
  const text = kept.replaceAll(/(?!\t)[\p{Cc}\p{Bidi_Control}]/gu, " ");
  return line.length > LINE_CHARACTERS_MAX ? `${text}…` : text;
}
