/** A map of the programs that only the daemon writes. It writes only the entries that differ from the last ones. */
import type { Programs } from "../../../kernel/bpf/programs.ts";

export class WrittenMap {
  readonly #programs: Programs;
  readonly #map: number;
  readonly #empty: Buffer | undefined;
  #entries: ReadonlyMap<string, Buffer> = new Map();

  /** `empty`: the value of an unused entry in an array, whose entries cannot be deleted. */
  constructor(programs: Programs, map: number, empty?: Buffer) {
    this.#programs = programs;
    this.#map = map;
    this.#empty = empty;
  }

  /** The keys are hexadecimal digits. */
  replace(entries: ReadonlyMap<string, Buffer>): void {
    for (const [key, value] of entries) {
      if (this.#entries.get(key)?.equals(value) === true) continue;
      this.#programs.put(this.#map, Buffer.from(key, "hex"), value);
    }
    for (const key of this.#entries.keys()) {
      if (!entries.has(key)) this.#remove(Buffer.from(key, "hex"));
    }
    this.#entries = entries;
  }

  #remove(key: Buffer): void {
    if (this.#empty === undefined) this.#programs.delete(this.#map, key);
    else this.#programs.put(this.#map, key, this.#empty);
  }
}
