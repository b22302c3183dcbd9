/**
 * Counts the traffic of published ports and endpoints from conntrack's counters. Packets are not delayed: the kernel
 * updates two numbers per flow, and reports each flow once at its end.
 */

import { type Clock, type Timer } from "../../../base/clock.ts";
import { Serial } from "../../../base/serial.ts";
import type { FlowCount } from "../../../kernel/conntrack/flow-counts.ts";
import type { FlowSource } from "../../../kernel/conntrack/flow-source.ts";
import type { HistoryStep } from "../../../shared/mesh/traffic-history.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import { FlowHistory } from "./flow-history.ts";
import { FlowLedger, type FlowTotals } from "./flow-ledger.ts";

/** Interval for reading ended flows. */
const READ_MS = 1_000;
/** Delay before the next read if more flows are waiting, so that other work can run. */
const READ_ON_MS = 10;
/** Flows in one read. This takes some milliseconds. */
const READ_MAX = 1_000;
/** Reads before a list. They cover the whole event buffer. Flows that end later wait for the next read. */
const READS_MAX = 10;

/** Forwards packets of some flows past conntrack's counters. */
export interface FlowForwarder {
  counts(): readonly FlowCount[];
  forget(addresses: readonly string[]): void;
}

export class FlowMeter {
  readonly #source: FlowSource;
  readonly #forwarder: FlowForwarder | undefined;
  readonly #clock: Clock;
  readonly #ledger = new FlowLedger();
  readonly #history = new FlowHistory();
  #timer: Timer | undefined;
  #losses = 0;
  readonly #listings = new Serial();
  #stopped = false;

  constructor(source: FlowSource, clock: Clock, forwarder?: FlowForwarder) {
    this.#source = source;
    this.#forwarder = forwarder;
    this.#clock = clock;
  }

  /** How often the kernel's event buffer was full. */
  get losses(): number {
    return this.#losses;
  }

  /** Excludes earlier traffic. */
  async start(): Promise<void> {
    this.#ledger.begin(await this.#list());
    this.#poll();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#listings.idle();
    this.#source.close();
  }

  /** Traffic of published ports in the last 15 minutes. Reads one list at a time. */
  history(): Promise<readonly HistoryStep[]> {
    return this.#listings.run(async () => {
      this.#readAll();
      return this.#history.steps(this.#clock.now(), await this.#source.list());
    });
  }

  /** By `flowKey`. Reads one list at a time. */
  totals(): Promise<ReadonlyMap<string, FlowTotals>> {
    return this.#listings.run(() => this.#totals());
  }

  /** Lets the history tell the services of a shared port apart. */
  follow(view: MeshView): void {
    this.#history.follow(view);
  }

  /** These endpoints are gone. Unread events about their flows are dropped. */
  forget(addresses: readonly string[]): void {
    this.#readAll();
    this.#ledger.forget(addresses);
    this.#forwarder?.forget(addresses);
  }

  async #list(): Promise<readonly FlowCount[]> {
    const listed = await this.#source.list();
    return this.#forwarder === undefined ? listed : [...listed, ...this.#forwarder.counts()];
  }

  /**
   * Reads ended flows first and open ones second. A flow that ends in between is counted at the next read, and not
   * twice.
   */
  async #totals(): Promise<ReadonlyMap<string, FlowTotals>> {
    this.#readAll();
    this.#timer?.cancel();
    try {
      return this.#ledger.totals(await this.#list());
    } finally {
      if (!this.#stopped) this.#timer = this.#clock.timer("flows", READ_MS, () => this.#poll());
    }
  }

  #poll(): void {
    const isMore = this.#read();
    if (this.#stopped) return;
    this.#timer = isMore
      ? this.#clock.timer("flows", READ_ON_MS, () => this.#poll())
      : this.#clock.timer("flows", READ_MS, () => this.#poll());
  }

  #readAll(): void {
    for (let reads = 0; reads < READS_MAX && this.#read(); reads++);
  }

  /** Whether more may be waiting. */
  #read(): boolean {
    const { counts, isMore, isLossy } = this.#source.ended(READ_MAX);
    const now = this.#clock.now();
    for (const count of counts) {
      this.#ledger.end(count);
      this.#history.add(count, now);
    }
    if (isLossy) this.#losses += 1;
    return isMore;
  }
}
