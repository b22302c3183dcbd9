/**
 * Owns the lives of the tasks of `weft run`. A task lives while this leader holds its lease, which is only in memory. So
 * the next leader ends each task that it finds.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import { NotFoundError } from "../../base/errors.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { findService } from "../store/queries/finders.ts";
import type { Snapshot, Store } from "../store/store.ts";
import { type OneOffState, oneOffStateOf } from "./one-off-state.ts";
import type { OneOffRequest } from "./one-off-task.ts";
import { planOneOff } from "./plan-one-off.ts";

/** A task ends if its client has not asked for this long. A cut link closes no connection. */
export const LEASE_MS = 60_000;
/** A question is answered after this time, also if the state is the same. */
const QUESTION_MS_MAX = 10_000;

export interface OneOffsComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class OneOffs implements Startable {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #reaper: Reconciler;
  /** By task ID. */
  readonly #leases = new Map<string, Timer>();
  /** Each makes a waiting question look again. */
  readonly #questions = new Set<() => void>();
  #unsubscribe = () => {};

  constructor({ store, clock, log }: OneOffsComponents) {
    this.#store = store;
    this.#clock = clock;
    this.#reaper = new Reconciler({
      clock,
      pass: () => this.#reap(),
      onError: (error) => log.error("cannot end a task of weft run", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe(({ changes }) => {
      // A write that has seemed to fail may still arrive.
      if (changes.some(({ kind, object }) => kind === "task" && this.#isAbandoned(object)))
        this.#reaper.markDirty();
      this.#wake();
    });
    this.#reaper.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    const stopped = this.#reaper.stop();
    for (const taskID of this.#leases.keys()) this.end(taskID);
    await stopped;
  }

  /** Resolves with the task, which its node prepares and does not start. */
  create(request: OneOffRequest): Promise<Task> {
    return this.#store.update((tx) => {
      const now = new Date(this.#clock.now()).toISOString();
      const task = planOneOff(tx, findService(tx, request.service), request, now);
      this.#renew(task.id);
      tx.put("task", { ...task, madeAt: tx.nextRevision });
      return task;
    });
  }

  async begin(taskID: string): Promise<void> {
    await this.#store.update((tx) => {
      tx.put("task", { ...this.#heldIn(tx, taskID), desiredState: "running" });
    });
  }

  /** Renews the lease, and resolves when the state's kind is another than `known`, or after some seconds. The signal ends the task. */
  async stateOf(taskID: string, known: string, signal: AbortSignal): Promise<OneOffState> {
    const look = () => {
      const snapshot = this.#store.view();
      return oneOffStateOf(snapshot, this.#heldIn(snapshot, taskID), this.#clock.now());
    };
    const first = look();
    this.#renew(taskID);
    let changed = Promise.withResolvers<void>();
    let isDue = first.kind !== known;
    const wake = () => changed.resolve();
    const due = this.#clock.timer("one-off question", QUESTION_MS_MAX, () => {
      isDue = true;
      wake();
    });
    this.#questions.add(wake);
    signal.addEventListener("abort", wake);
    try {
      for (;;) {
        if (signal.aborted) this.end(taskID);
        const state = look();
        if (isDue || !sameValue(state, first)) return state;
        await changed.promise;
        changed = Promise.withResolvers<void>();
      }
    } finally {
      due.cancel();
      this.#questions.delete(wake);
      signal.removeEventListener("abort", wake);
    }
  }

  /** The task gets its stop signal, and is then removed with its container. */
  end(taskID: string): void {
    this.#leases.get(taskID)?.cancel();
    this.#leases.delete(taskID);
    this.#reaper.markDirty();
    this.#wake();
  }

  #renew(taskID: string): void {
    this.#leases.get(taskID)?.cancel();
    const lease = this.#clock.timer("one-off lease", LEASE_MS, () => this.end(taskID));
    this.#leases.set(taskID, lease);
  }

  #heldIn(snapshot: Snapshot, taskID: string): Task {
    const task = this.#leases.has(taskID) ? snapshot.get("task", taskID) : undefined;
    if (task !== undefined) return task;
    throw new NotFoundError("the leader has changed or restarted, or has lost this connection");
  }

  #wake(): void {
    for (const wake of this.#questions) wake();
  }

  #isAbandoned({ id, oneOff, desiredState }: Task): boolean {
    return oneOff !== undefined && desiredState !== "remove" && !this.#leases.has(id);
  }

  async #reap(): Promise<void> {
    const abandoned = (snapshot: Snapshot) =>
      snapshot.list("task").filter((task) => this.#isAbandoned(task));
    if (abandoned(this.#store.view()).length === 0) return;
    await this.#store.update((tx) => {
      for (const task of abandoned(tx)) tx.put("task", { ...task, desiredState: "remove" });
    });
  }
}
