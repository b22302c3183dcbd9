/**
 * Virtual time, and the queue of everything that will happen. The world runs one event, then all promise callbacks that
 * follow from it, then the next event. Time jumps from event to event, so an idle hour costs only its heartbeats.
 */
import type { Timer } from "../../../../src/base/clock.ts";
import type { Random } from "../../../../src/base/random.ts";
import { seededRandom } from "../../../../src/base/testing/seeded-random.ts";
import { EventHeap } from "../../gossip/event-heap.ts";
import { requireInstalled } from "../platform/installed.ts";
import { fork } from "./chance.ts";
import { History } from "./history.ts";
import { Host } from "./host.ts";
import { Network } from "./network.ts";
import { currentProcess, enter, runningProcess } from "./process.ts";

/**
 * Node.js empties its queues of ticks and promises after each immediate, so each event gets an immediate of its own. This
 * many share one turn of the real event loop.
 */
const EVENTS_PER_TURN = 512;
/** More events at one instant are an endless loop. */
const EVENTS_AT_ONCE_MAX = 1_000_000;

const realImmediate = globalThis.setImmediate;

export class World {
  /** Milliseconds since the run began. */
  now = 0;
  /** The number of events so far. */
  events = 0;
  readonly random: Random;
  readonly history = new History(() => this.now);
  readonly network: Network;
  readonly hosts: Host[] = [];
  /** Disposed when the run ends. */
  readonly resources = new DisposableStack();
  readonly #queue = new EventHeap();
  #eventsAtOnce = 0;
  #end: { readonly error: unknown } | { readonly value: unknown } | undefined;

  constructor(seed: number) {
    requireInstalled();
    this.random = seededRandom(seed);
    this.network = new Network(this, fork(this.random));
  }

  addHost(name: string): Host {
    const host = new Host(this, name, `192.168.99.${100 + this.hosts.length}`);
    this.hosts.push(host);
    return host;
  }

  /** Plans an event that belongs to no process, such as the arrival of a packet at a host. */
  at(delayMs: number, run: () => void): Timer {
    let planned: (() => void) | undefined = run;
    this.#queue.push(this.now + delayMs, () => planned?.());
    return { cancel: () => (planned = undefined) };
  }

  /** Lets the calling process wait. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => currentProcess().post(delayMs, resolve));
  }

  /** Ends the run with this error. */
  fail(error: unknown): void {
    this.#end ??= { error };
  }

  /**
   * Runs `main` in the process "operator", on a host of its own, and the world with it. Rejects with the first error that
   * any process leaves uncaught.
   */
  async run<T>(main: () => Promise<T>): Promise<T> {
    new Host(this, "operator", "192.168.99.1").spawn("", async () => {
      const value = await main();
      this.#end ??= { value };
    });
    using _ = onUncaught((error) => this.#onUncaught(error));
    while (this.#end === undefined) await this.#turn();
    this.resources.dispose();
    if ("error" in this.#end) throw this.#end.error;
    return this.#end.value as T;
  }

  #turn(): Promise<void> {
    return new Promise((resolve) => {
      for (let event = 0; event < EVENTS_PER_TURN; event++) realImmediate(this.#step);
      realImmediate(() => resolve(enter(undefined)));
    });
  }

  readonly #step = (): void => {
    enter(undefined);
    if (this.#end !== undefined) return;
    const next = this.#queue.pop(Number.POSITIVE_INFINITY);
    if (next === undefined) return this.fail(new Error("all processes wait, and no event is left"));
    this.#eventsAtOnce = next.at === this.now ? this.#eventsAtOnce + 1 : 0;
    if (this.#eventsAtOnce > EVENTS_AT_ONCE_MAX) return this.fail(new Error("time stands still"));
    this.now = next.at;
    this.events += 1;
    try {
      next.run();
    } catch (error) {
      this.#onUncaught(error);
    }
  };

  #onUncaught(error: unknown): void {
    // A process that is killed within an event runs to the end of that event, without any effect.
    if (runningProcess()?.isAlive !== false) this.fail(error);
  }
}

/** Takes uncaught errors and rejections away from their other listeners, such as the test runner's. */
function onUncaught(listener: (error: unknown) => void): Disposable {
  const emitter: NodeJS.EventEmitter = process;
  const others = ["uncaughtException", "unhandledRejection"].map((name) => {
    const listeners = emitter.listeners(name) as (() => void)[];
    emitter.removeAllListeners(name).on(name, listener);
    return { name, listeners };
  });
  return {
    [Symbol.dispose]() {
      for (const { name, listeners } of others) {
        emitter.off(name, listener);
        for (const other of listeners) emitter.on(name, other);
      }
    },
  };
}
