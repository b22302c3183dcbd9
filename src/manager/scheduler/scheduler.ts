/** The scheduler's loop. It assigns nodes to pending tasks, or records why there is none. */

import type { Clock, Timer } from "../../base/clock.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { passBudget } from "../../base/time-budget.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { batchesOf } from "../store/batches.ts";
import type { Change, Store, StoreEvent } from "../store/store.ts";
import { HomeWaits } from "./home-waits.ts";
import { inOrder, isPending, planSchedule } from "./plan-schedule.ts";
import { RecentFailures } from "./recent-failures.ts";

export interface SchedulerComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class Scheduler implements Startable {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #reconciler: Reconciler;
  readonly #failures = new RecentFailures();
  readonly #waits = new HomeWaits();
  readonly #lookWaits = new HomeWaits();
  #timer: Timer | undefined;
  /** When the present round began, by the monotonic clock. */
  #roundMs = 0;
  #unsubscribe = () => {};
  /** All pending tasks. Some of them may have been placed or removed already. */
  readonly #pending = new Set<string>();
  /** Pending tasks that this round has not examined yet. */
  #queue: readonly string[] = [];
  /** Whether something has changed since the round began. */
  #hasChanged = false;

  constructor(components: SchedulerComponents) {
    this.#store = components.store;
    this.#clock = components.clock;
    this.#log = components.log.child("scheduler");
    this.#reconciler = new Reconciler({
      clock: components.clock,
      pass: () => this.#reconcile(),
      onError: (error) => this.#log.error("scheduling failed", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe((event) => this.#onEvent(event));
    for (const task of this.#store.view().list("task")) {
      if (isPending(task)) this.#pending.add(task.id);
    }
    this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#reconciler.stop();
    this.#timer?.cancel();
  }

  #onEvent(event: StoreEvent): void {
    for (const change of event.changes) {
      this.#recordFailure(change);
      this.#followPending(change);
    }
    if (event.changes.some(concerns)) this.#planAgain();
  }

  #planAgain(): void {
    this.#hasChanged = true;
    this.#reconciler.markDirty();
  }

  #followPending({ kind, action, object }: Change): void {
    if (kind !== "task") return;
    if (action !== "remove" && isPending(object)) this.#pending.add(object.id);
    else if (this.#pending.delete(object.id))
      for (const waits of [this.#waits, this.#lookWaits]) waits.forget(object.id);
  }

  #recordFailure(change: Change): void {
    if (change.kind !== "task" || change.action !== "update") return;
    const { object, old } = change;
    if (object.status.state === old.status.state) return;
    if (object.status.state === "failed" || object.status.state === "rejected") {
      this.#failures.record(object, this.#clock.monotonic());
    }
  }

  /** Handles a limited part of the pending tasks. All of them are examined before any is examined again. */
  async #reconcile(): Promise<void> {
    if (this.#queue.length === 0) {
      this.#hasChanged = false;
      this.#roundMs = this.#clock.monotonic();
      const snapshot = this.#store.view();
      const pending = [...this.#pending].flatMap((id) => snapshot.get("task", id) ?? []);
      this.#queue = inOrder(pending).map(({ id }) => id);
    }
    const [next = []] = batchesOf(this.#queue, (id) => this.#store.view().get("task", id));
    const examined = await this.#store.update((tx) => {
      // Failures are counted by the monotonic clock.
      const monotonicMs = this.#clock.monotonic();
      this.#failures.prune(monotonicMs);
      const tasks = next.flatMap((id) => tx.get("task", id) ?? []).filter(isPending);
      if (tasks.length === 0) return next.length;
      const plan = planSchedule(tx, tasks, {
        failures: this.#failures,
        waits: this.#waits,
        lookWaits: this.#lookWaits,
        nowMs: this.#clock.now(),
        monotonicMs,
        isOutOfTime: passBudget(this.#clock),
        onFailure: (task, error) => this.#onFailure(task, error),
      });
      for (const task of plan.tasks) tx.put("task", task);
      const last = tasks[plan.examined - 1];
      return last === undefined ? next.length : next.indexOf(last.id) + 1;
    });
    this.#queue = this.#queue.slice(examined);
    if (this.#queue.length > 0 || this.#hasChanged) this.#reconciler.markDirty();
    else this.#armTimer();
  }

  /** The round has seen the waits that ended before it began. */
  #armTimer(): void {
    this.#timer?.cancel();
    const ends = [this.#waits, this.#lookWaits].map((waits) => waits.nextEndAfter(this.#roundMs));
    const delayMs = Math.min(...ends) - this.#clock.monotonic();
    if (!Number.isFinite(delayMs)) return;
    this.#timer = this.#clock.timer("volume wait", Math.max(0, delayMs), () => this.#planAgain());
  }

  #onFailure({ id, serviceAnnotations }: Task, error: unknown): void {
    this.#log.error("cannot schedule a task", {
      task: id,
      service: serviceAnnotations.name,
      error,
    });
  }
}

/** Whether a task became pending or got other labels, a node or a volume changed, or a task released its resources. */
function concerns(change: Change): boolean {
  if (change.kind === "node" || change.kind === "volume") return true;
  if (change.kind === "cluster")
    return (change.object.unusableCopies ?? change.object.volumePolicy) !== undefined;
  if (change.kind !== "task") return false;
  if (change.action !== "update") return true;
  const { object, old } = change;
  if (object.status.state === "pending")
    return !isPending(old) || !sameValue(object.serviceAnnotations, old.serviceAnnotations);
  return hasEnded(object) && !hasEnded(old);
}
