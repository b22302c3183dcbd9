/** Reads the lines of `weft logs`: first the earlier ones, then with `follow` the new ones. */

import { defined } from "../../../base/data/defined.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { withoutRpcWords } from "../../../base/text/rpc-words.ts";
import { demultiplex } from "../../../node/engine/docker/log-frames.ts";
import { logErrorIn } from "../../../shared/cluster/stored-texts.ts";
import { byTime, formatLines, isWhole, type LogLine, parseLine } from "./log-lines.ts";

export interface LogReaderInit {
  /** `after` has a task's ID and the time of its last known line, for a followed log. */
  readonly open: (
    query: Readonly<Record<string, string>>,
    after?: readonly (readonly [taskID: string, time: string])[],
  ) => Promise<AsyncIterable<Uint8Array>>;
  readonly print: (text: string) => Promise<void>;
  readonly warn: (text: string) => void;
  readonly sleep: (ms: number) => Promise<unknown>;
}

/** New lines wait this long for older ones from other nodes. */
const REORDER_MS = 250;
const RETRY_MS = 1_000;
/** Lines of this size are printed at once. */
const HELD_BYTES_MAX = 256 * 1024;
/** A longer line is printed in parts. */
const LINE_BYTES_MAX = 4 * 1024 * 1024;
/** The memory of a line besides its text. */
const LINE_BYTES = 200;
/** The tasks of one replica whose last lines are remembered. The cluster keeps five by default. */
const TASKS_PER_SOURCE_MAX = 100;

export class LogReader {
  readonly #init: LogReaderInit;
  /** By source and task, the time of its last line. */
  readonly #last = new Map<string, Map<string, string>>();
  #held: LogLine[] = [];
  #heldBytes = 0;
  #printing: Promise<void> = Promise.resolve();
  #isFollowing = false;
  /** Whether the daemon has reported that lines are missing, as those of a node that is down. */
  isIncomplete = false;

  constructor(init: LogReaderInit) {
    this.#init = init;
  }

  /** The leader sends these lines in order of time. */
  async readEarlier(sinceMs: number | undefined, tail: string): Promise<void> {
    // Each task's last line marks the beginning of its new ones.
    const isPrinted = Number(tail) !== 0;
    const query = { tail: isPrinted ? tail : "1", ...sinceOf(sinceMs) };
    await this.#read(await this.#init.open(query), isPrinted);
  }

  /** Outlasts a restart of the daemon and a new leader, and prints no line twice. Rejects when a name is gone. */
  async follow(sinceMs: number | undefined): Promise<never> {
    const { open, warn, sleep } = this.#init;
    this.#isFollowing = true;
    let problem = "";
    for (;;) {
      try {
        const after = [...this.#last.values()].flatMap((tasks) => [...tasks]);
        const chunks = await open({ follow: "true", ...sinceOf(sinceMs) }, after);
        problem = "";
        await this.#read(chunks, true);
      } catch (error) {
        if (!isConnectionLoss(error)) throw error;
        const text = error instanceof UnavailableError ? error.message : "the connection has ended";
        if (text !== problem) warn(`waiting for the manager: ${text}`);
        problem = text;
      }
      await sleep(RETRY_MS);
    }
  }

  async #read(chunks: AsyncIterable<Uint8Array>, isPrinted: boolean): Promise<void> {
    try {
      for await (const { data } of demultiplex(chunks)) {
        const line = parseLine(data);
        if (line === undefined) {
          this.isIncomplete = true;
          const text = Buffer.from(data).toString();
          this.#init.warn(withoutRpcWords(logErrorIn(text) ?? text.trim()));
          continue;
        }
        this.#remember(line);
        if (isPrinted) this.#hold(line);
        // A slow reader slows the stream down, instead of filling the memory.
        await this.#printing;
      }
    } finally {
      this.#flush();
      await this.#printing;
    }
  }

  #remember({ source, taskID, time }: LogLine): void {
    const tasks = this.#last.getOrInsertComputed(source, () => new Map());
    tasks.set(taskID, time);
    if (tasks.size > TASKS_PER_SOURCE_MAX) tasks.delete(tasks.keys().next().value ?? "");
  }

  #hold(line: LogLine): void {
    if (this.#isFollowing && this.#held.length === 0)
      void this.#init.sleep(REORDER_MS).then(() => this.#flush());
    this.#held.push(line);
    this.#heldBytes += line.data.length + LINE_BYTES;
    if (this.#heldBytes > (isWhole(line) ? HELD_BYTES_MAX : LINE_BYTES_MAX)) this.#flush();
  }

  #flush(): void {
    const text = formatLines(this.#isFollowing ? this.#held.sort(byTime) : this.#held);
    [this.#held, this.#heldBytes] = [[], 0];
    if (text !== "") this.#printing = this.#printing.then(() => this.#init.print(text));
  }
}

function sinceOf(ms: number | undefined): { readonly since?: string } {
  return defined({ since: ms === undefined ? undefined : (Math.max(0, ms) / 1_000).toFixed(3) });
}

/** Node.js ends a cut answer with ECONNRESET. */
function isConnectionLoss(error: unknown): boolean {
  return (
    error instanceof UnavailableError || (error as NodeJS.ErrnoException).code === "ECONNRESET"
  );
}
