/**
 * Managers under writes and removals, with one fault after the other. After each fault all managers must list the same
 * configs: every acknowledged one once, and no removed one.
 */
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import type { Host } from "../../src/lab/host.ts";
import { until } from "../../src/lab/until.ts";
import { managerStatuses } from "../support/manager-status.ts";
import { configsAt, removeConfig, Writer } from "../support/writers.ts";
import type { Fault } from "./faults.ts";

/** Writes without a pause would take the processor time that the managers need for their repair. */
const WRITE_PAUSE_MS = 25;
/**
 * Managers are back within this time after a fault. On a busy machine, a new manager may not catch up within the minute that
 * it has. It then joins again.
 */
const REPAIRED_MS_MAX = 180_000;

export class Rounds {
  readonly #hosts: readonly Host[];
  /** The acknowledged configs that nobody has tried to remove, oldest first. */
  #present: string[] = [];
  readonly #removed = new Set<string>();
  #writes = 0;
  #round = 0;

  /** `hosts`: the managers. */
  constructor(hosts: readonly Host[]) {
    this.#hosts = hosts;
  }

  get writes(): number {
    return this.#writes;
  }

  get removals(): number {
    return this.#removed.size;
  }

  /**
   * Resolves with the longest time without a write through the other managers. `second` happens at the same time, which
   * needs five managers.
   */
  async run(fault: Fault, host: Host, second?: readonly [Fault, Host]): Promise<number> {
    const faults =
      second === undefined ? [[fault, host] as const] : [[fault, host] as const, second];
    const healthy = this.#hosts.filter((each) => faults.every(([, faulty]) => faulty !== each));
    const [other = host] = healthy;
    const over = new AbortController();
    const removing = this.#remove(other, over.signal);
    const name = `chaos-${++this.#round}`;
    const writers = this.#hosts.map(
      (each) => new Writer(each, `${name}-${each.name}`, WRITE_PAUSE_MS),
    );
    try {
      await until(() => writers.every((writer) => writer.acknowledged.length > 0), {
        what: "a write through each manager",
      });
      for (const writer of writers) writer.restartGap();
      await Promise.all(faults.map(([{ run }, faulty]) => run(faulty, other)));
      const areBack = () => Promise.all(faults.map(([, faulty]) => this.#allReachable(faulty)));
      await until(async () => (await areBack()).every(Boolean), {
        what: `all managers after: ${fault.name} (${host.name})`,
        timeoutMs: REPAIRED_MS_MAX,
      });
    } finally {
      over.abort();
      await Promise.all([removing, ...writers.map((writer) => writer.stop())]);
    }
    const written = writers.flatMap((writer) => writer.acknowledged);
    this.#writes += written.length;
    this.#present = [...this.#present, ...written];
    // A manager that was away answers from its own state until it has the others'.
    await until(() => this.#check(), { what: "the same configs at all managers" });
    const gaps = writers.filter((one) => healthy.includes(one.host)).map((one) => one.longestGapMs);
    return Math.round(Math.max(...gaps));
  }

  /** Removes configs of earlier rounds. A config whose removal got no answer may exist or not. */
  async #remove(host: Host, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const name = this.#present.shift();
      if (name === undefined) return;
      if (await removeConfig(host, name)) this.#removed.add(name);
      await pause(WRITE_PAUSE_MS);
    }
  }

  async #check(): Promise<true> {
    const lists = await Promise.all(this.#hosts.map(configsAt));
    for (const [index, names] of lists.entries()) {
      const [at, listed] = [this.#hosts[index]?.name, new Set(names)];
      assert.equal(listed.size, names.length, `a write is twice at ${at}`);
      assert.deepEqual([...new Set(this.#present).difference(listed)], [], `lost at ${at}`);
      assert.deepEqual([...listed.intersection(this.#removed)], [], `not removed at ${at}`);
      assert.deepEqual(
        [...listed.symmetricDifference(new Set(lists[0]))],
        [],
        `different at ${at}`,
      );
    }
    return true;
  }

  async #allReachable(host: Host): Promise<boolean> {
    const statuses = Object.values(await managerStatuses(host)).toSorted();
    return statuses.join() === `Leader${",Reachable".repeat(this.#hosts.length - 1)}`;
  }
}
