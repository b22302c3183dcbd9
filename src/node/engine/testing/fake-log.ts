/** A fake container's log with the options of a real one. Each line is a frame. */
import { setTimeout as pause } from "node:timers/promises";
import type { LogFrame, LogOptions } from "../engine.ts";

const TIMESTAMP = "2023-11-14T22:13:20.000000000Z";
/** The pause between a follower's looks for new lines. */
const FOLLOW_POLL_MS = 5;

export async function* readFakeLog(
  log: readonly LogFrame[],
  options: LogOptions,
  isRunning: () => boolean,
  signal: AbortSignal,
): AsyncIterable<readonly LogFrame[]> {
  const isAsked = ({ stream }: LogFrame) => options[stream];
  const first = log.filter(isAsked).length - (options.tail ?? Number.POSITIVE_INFINITY);
  let position = Math.max(0, first);
  while (!signal.aborted) {
    for (const frame of log.filter(isAsked).slice(position)) {
      position += 1;
      const time = options.timestamps ? `${TIMESTAMP} ` : "";
      const text = Buffer.from(options.details === true ? `${time}a=1 ` : time);
      yield [{ stream: frame.stream, data: Buffer.concat([text, frame.data]) }];
    }
    if (!options.follow || !isRunning()) return;
    await pause(FOLLOW_POLL_MS);
  }
}
