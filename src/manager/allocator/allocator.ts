/**
 * The allocator's loop. It allocates ports for services, numbers for nodes and addresses for both, then moves tasks
 * from NEW to PENDING.
 */
import type { Clock } from "../../base/clock.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { inTurns } from "../../base/in-parts.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { passBudget } from "../../base/time-budget.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import type { Change, Store, StoreEvent, Transaction } from "../store/store.ts";
import { ingressWithIPv6 } from "./ingress-ipv6.ts";
import { type AllocationCursors, planAllocation } from "./plan-allocation.ts";
import { AbsentNodes } from "./retained-addresses.ts";
import { Usage } from "./usage.ts";

export interface AllocatorComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  /** CIDRs of this host's routes, which the cluster's own networks avoid. */
  readonly hostRoutes: () => readonly string[];
}

export class Allocator implements Startable {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #hostRoutes: () => readonly string[];
  readonly #reconciler: Reconciler;
  readonly #absent = new AbsentNodes();
  #cursors: AllocationCursors = {};
  /** Undefined after a pass that was not written, so that the next one reads everything. */
  #usage: Usage | undefined;
  #problems: readonly string[] = [];
  #isStopped = false;
  #unsubscribe = () => {};

  constructor(components: AllocatorComponents) {
    this.#store = components.store;
    this.#clock = components.clock;
    this.#log = components.log.child("allocator");
    this.#hostRoutes = components.hostRoutes;
    this.#reconciler = new Reconciler({
      clock: components.clock,
      pass: () => this.#reconcile(),
      onError: (error) => this.#log.error("allocation failed", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe((event) => this.#onEvent(event));
    this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#isStopped = true;
    await this.#reconciler.stop();
  }

  #onEvent(event: StoreEvent): void {
    if (event.changes.some(concerns)) this.#reconciler.markDirty();
  }

  async #reconcile(): Promise<void> {
    let kept: Usage | undefined = this.#usage ?? (await this.#readAll());
    if (this.#isStopped) return;
    this.#usage = undefined;
    const plan = await this.#store.update((tx) => {
      const now = new Date(this.#clock.now()).toISOString();
      const refusal = this.#giveIngressIPv6(tx);
      const isOutOfTime = passBudget(this.#clock);
      // The record follows this transaction, so it is of no use if the transaction is repeated.
      const usage = kept ?? new Usage(this.#absent);
      kept = undefined;
      usage.follow(tx);
      const planned = planAllocation(tx, usage, this.#cursors, now, isOutOfTime);
      for (const service of planned.services) tx.put("service", service);
      for (const node of planned.nodes) tx.put("node", node);
      for (const task of planned.tasks) tx.put("task", task);
      for (const attachment of planned.attachments) tx.put("attachment", attachment);
      return { ...planned, usage, problems: [...planned.problems, ...refusal] };
    });
    plan.usage.advance(plan.progress);
    this.#usage = plan.usage;
    this.#cursors = plan.cursors;
    for (const problem of plan.problems) {
      if (!this.#problems.includes(problem)) this.#log.warn("cannot allocate", { problem });
    }
    this.#problems = plan.problems;
    if (plan.hasMore) this.#reconciler.markDirty();
  }

  /** Reads the whole cluster in many turns of the event loop, so that a pass only has to read what has changed since. */
  async #readAll(): Promise<Usage> {
    const usage = new Usage(this.#absent);
    await inTurns(usage.followInParts(this.#store.view()), () => this.#isStopped);
    return usage;
  }

  /**
   * Adds IPv6 to the ingress network if it is needed. Returns the reason if that is impossible. Everything else is
   * allocated in any case.
   */
  #giveIngressIPv6(tx: Transaction): readonly string[] {
    try {
      const network = ingressWithIPv6(tx, this.#hostRoutes);
      if (network !== undefined) tx.put("network", network);
      return [];
    } catch (error) {
      if (!(error instanceof InvalidParameterError)) throw error;
      return [error.message];
    }
  }
}

/** Whether the allocator has to run after a change. An update of a task matters only if the task has ended. */
function concerns(change: Change): boolean {
  if (change.kind !== "task") return change.kind !== "cluster";
  if (change.action === "update") return hasEnded(change.object) && !hasEnded(change.old);
  return true;
}
