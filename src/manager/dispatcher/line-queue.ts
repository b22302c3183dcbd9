/** A queue of log lines with a limit in bytes and one consumer. */
import type { TaskLogMessage } from "../../shared/protocol/assignment.ts";
import { bytesOfLine } from "../../shared/protocol/log-batches.ts";

export class LineQueue {
  readonly #bytesMax: number;
  #queue: TaskLogMessage[] = [];
  #bytes = 0;
  #ended = false;
  /** Resolved and replaced at each change: new lines, room, or the end. */
  #changed = Promise.withResolvers<void>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Resolves when there is room for more. */
  async push(lines: readonly TaskLogMessage[]): Promise<void> {
    for (const line of lines) {
      this.#queue.push(line);
      this.#bytes += bytesOfLine(line);
    }
    this.#signal();
    while (this.#bytes > this.#bytesMax && !this.#ended) await this.#changed.promise;
  }

  end(): void {
    this.#ended = true;
    this.#signal();
  }

  async *lines(): AsyncIterable<readonly TaskLogMessage[]> {
    for (;;) {
      const batch = this.#queue;
      this.#queue = [];
      this.#bytes = 0;
      this.#signal();
      if (batch.length > 0) yield batch;
      if (this.#queue.length > 0) continue;
      if (this.#ended) return;
      await this.#changed.promise;
    }
  }

  #signal(): void {
    const { resolve } = this.#changed;
    this.#changed = Promise.withResolvers<void>();
    resolve();
  }
}
