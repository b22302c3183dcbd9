/** Reads the lines of `weft logs`: first the earlier ones, then with `follow` the new ones. */
import { defined } from "../../../base/data/defined.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { demultiplex } from "../../../node/engine/docker/log-frames.ts";
import { formatLines, type LogLine, parseLine, timeText } from "./log-lines.ts";

export interface LogReaderInit {
  /** `atMs` is the manager's time, because this machine's clock may differ. */
  readonly open: (
    query: Readonly<Record<string, string>>,
  ) => Promise<{ readonly atMs: number; readonly chunks: AsyncIterable<Uint8Array> }>;
  readonly print: (lines: readonly string[]) => Promise<void>;
  readonly warn: (text: string) => void;
  readonly sleep: (ms: number) => Promise<unknown>;
}

/** New lines wait this long for older ones from other nodes. */
const REORDER_MS = 250;
const RETRY_MS = 1_000;
/** A new stream begins this much earlier, for nodes whose clocks are behind. Known lines are dropped. */
const OVERLAP_MS = 60_000;
/** Lines of this size are printed at once, and later ones are sorted by themselves. */
const HELD_BYTES_MAX = 512 * 1024 * 1024;
/** The memory of a line besides its text. */
const LINE_BYTES = 400;

export class LogReader {
  readonly #init: LogReaderInit;
  /** By task, the time of its newest line. */
  readonly #newest = new Map<string, string>();
  #held: LogLine[] = [];
  #heldBytes = 0;
  #printing: Promise<void> = Promise.resolve();
  /** Whether the daemon has reported that lines are missing, as those of a node that is down. */
  isIncomplete = false;

  constructor(init: LogReaderInit) {
    this.#init = init;
  }

  /** Resolves with the manager's time at the start. */
  async readEarlier(sinceMs: number | undefined, tail: string): Promise<number> {
    const { atMs, chunks } = await this.#init.open({
      tail,
      ...defined({ since: secondsOf(sinceMs) }),
    });
    try {
      for await (const line of this.#linesOf(chunks)) {
        if (await this.#hold(line))
          this.#init.warn("the log is too large to sort as a whole. Use --since or --tail");
      }
    } finally {
      await this.#flush();
    }
    return atMs;
  }

  /** Outlasts a restart of the daemon, and prints no line twice. Rejects when a name is gone. */
  async follow(startMs: number): Promise<never> {
    const { open, warn, sleep } = this.#init;
    let [sinceMs, problem] = [startMs, ""];
    for (;;) {
      const known = new Map(this.#newest);
      try {
        const { chunks } = await open({
          follow: "true",
          ...defined({ since: secondsOf(sinceMs - OVERLAP_MS) }),
        });
        problem = "";
        for await (const line of this.#linesOf(chunks)) {
          if (line.time <= (known.get(line.taskID) ?? timeText(startMs))) continue;
          sinceMs = Math.max(sinceMs, Date.parse(line.time));
          if (this.#held.length === 0) void sleep(REORDER_MS).then(() => this.#flush());
          await this.#hold(line);
          // A slow reader slows the stream down, instead of filling the memory.
          await this.#printing;
        }
      } catch (error) {
        if (!isConnectionLoss(error)) throw error;
        const text = error instanceof UnavailableError ? error.message : "the connection has ended";
        if (text !== problem) warn(`waiting for the manager: ${text}`);
        problem = text;
      } finally {
        await this.#flush();
      }
      await sleep(RETRY_MS);
    }
  }

  async *#linesOf(chunks: AsyncIterable<Uint8Array>): AsyncIterable<LogLine> {
    for await (const { data } of demultiplex(chunks)) {
      const line = parseLine(data);
      if (line !== undefined) yield line;
      else {
        this.isIncomplete = true;
        this.#init.warn(Buffer.from(data).toString().trim());
      }
    }
  }

  /** Resolves with true if it had to print the lines. */
  async #hold(line: LogLine): Promise<boolean> {
    if (line.time > (this.#newest.get(line.taskID) ?? "")) this.#newest.set(line.taskID, line.time);
    this.#held.push(line);
    this.#heldBytes += line.data.length + LINE_BYTES;
    if (this.#heldBytes <= HELD_BYTES_MAX) return false;
    await this.#flush();
    return true;
  }

  #flush(): Promise<void> {
    const lines = formatLines(this.#held);
    [this.#held, this.#heldBytes] = [[], 0];
    this.#printing = this.#printing.then(() => this.#init.print(lines));
    return this.#printing;
  }
}

function secondsOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : (Math.max(0, ms) / 1_000).toFixed(3);
}

/** Node.js ends a cut answer with ECONNRESET. */
function isConnectionLoss(error: unknown): boolean {
  return (
    error instanceof UnavailableError || (error as NodeJS.ErrnoException).code === "ECONNRESET"
  );
}
