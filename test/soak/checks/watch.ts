/** Repeats the checks of what must never happen, also during operations. One sighting is a fault. */
import { setTimeout as pause } from "node:timers/promises";
import { type Fault, faultsSeenBy, type Look } from "./fault.ts";

const PAUSE_MS = 3_000;

export class Watch implements AsyncDisposable {
  readonly #stop = new AbortController();
  readonly #loops: readonly Promise<void>[];
  readonly #reported = new Set<string>();
  readonly #fresh: Fault[] = [];

  /** Each look has its own loop, so a dead host delays no other look. */
  constructor(looks: readonly Look[]) {
    this.#loops = looks.map((look) => this.#repeat(look));
  }

  /** Keeps the breaches among these faults, and returns the others. */
  keepBreaches(faults: readonly Fault[]): readonly Fault[] {
    this.#keep(faults.filter(({ isBreach }) => isBreach));
    return faults.filter(({ isBreach }) => !isBreach);
  }

  /** The faults since the last call. Each expectation is reported once. */
  take(): readonly Fault[] {
    return this.#fresh.splice(0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#loops);
  }

  async #repeat(look: Look): Promise<void> {
    while (!this.#stop.signal.aborted) {
      this.#keep(await faultsSeenBy(look));
      await pause(PAUSE_MS);
    }
  }

  #keep(faults: readonly Fault[]): void {
    for (const fault of faults) {
      if (this.#reported.has(fault.expected)) continue;
      this.#reported.add(fault.expected);
      this.#fresh.push({ ...fault, seen: `${fault.seen} (${new Date().toISOString()})` });
    }
  }
}
