/**
 * Serializes changes to the kernel. Reading the state takes a hundred times longer than a small change, so it runs
 * outside a turn. The result counts only if nothing has changed in the meantime.
 */
import { Serial } from "../../../base/serial.ts";

/**
 * After this many obsolete reads, the next one runs within a turn. So drift is repaired during constant changes too.
 */
const OVERTAKEN_MAX = 2;

export class Turns {
  readonly #serial = new Serial();
  #changes = 0;

  /** Runs one action at a time. Callers wait for their turn. */
  take<T>(action: () => Promise<T>): Promise<T> {
    return this.#serial.run(action);
  }

  /** Must be called within a turn before a change. It makes running reads obsolete. */
  noteChange(): void {
    this.#changes += 1;
  }

  /** Passes the result of `read` to `use` within a turn. Nothing has changed since `read` began. */
  async readThen<Readings, T>(
    read: () => Promise<Readings>,
    use: (readings: Readings) => Promise<T>,
  ): Promise<T> {
    for (let overtaken = 0; overtaken < OVERTAKEN_MAX; overtaken++) {
      // Within a turn, because no change is halfway then.
      const before = await this.take(async () => this.#changes);
      const readings = await read();
      const used = await this.take(async () =>
        this.#changes === before ? { value: await use(readings) } : undefined,
      );
      if (used !== undefined) return used.value;
    }
    return await this.take(async () => await use(await read()));
  }
}
