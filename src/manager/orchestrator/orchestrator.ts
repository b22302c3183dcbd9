/**
 * The orchestrator's loop. It creates each service's tasks and sets their desired state. It never writes a task's
 * status.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { CHANGES_PER_PASS, passBudget } from "../../base/time-budget.ts";
import type { Node, Service } from "../../shared/cluster/objects.ts";
import { weightOf } from "../store/batches.ts";
import type { Store, StoreEvent, Transaction } from "../store/store.ts";
import { isAsReachable, servicesConcernedBy } from "./concerns.ts";
import { Delays, type Moment } from "./delays.ts";
import { isLarge, planLargeService } from "./large-service.ts";
import { inWholeSlots, planService } from "./plan-service.ts";
import { dependentsOf } from "./start-order/dependencies.ts";

export interface OrchestratorComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  /** TASKS_AT_ONCE_MAX if absent. */
  readonly tasksAtOnceMax?: number;
}

/** Services that one pass takes from the queue. */
const SERVICES_PER_PASS = 100;
/** A service that could not be planned is tried again after this, and whenever something changes. */
const FAILED_AGAIN_MS = 60_000;

/** A service with more tasks is planned in several turns of the event loop. */
const TASKS_AT_ONCE_MAX = 2_000;

interface PlannedService {
  readonly serviceID: string;
  /** When to plan the service again without an event, by the monotonic clock. */
  readonly nextMs: number | undefined;
  /** False when changes are left for the next pass. */
  readonly isWhole: boolean;
}

export class Orchestrator implements Startable {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #reconciler: Reconciler;
  #dirty = new Set<string>();
  readonly #deadlines = new Map<string, number>();
  readonly #delays = new Delays();
  readonly #tasksAtOnceMax: number;
  #isStopped = false;
  #timer: Timer | undefined;
  #unsubscribe = () => {};

  constructor(components: OrchestratorComponents) {
    this.#store = components.store;
    this.#clock = components.clock;
    this.#log = components.log.child("orchestrator");
    this.#tasksAtOnceMax = components.tasksAtOnceMax ?? TASKS_AT_ONCE_MAX;
    this.#reconciler = new Reconciler({
      clock: components.clock,
      pass: () => this.#reconcile(),
      onError: (error) => this.#log.error("orchestration failed", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe((event) => this.#onEvent(event));
    const snapshot = this.#store.view();
    for (const { id } of snapshot.list("node")) this.#delays.noteState(id, this.#clock.monotonic());
    for (const service of snapshot.list("service")) this.#dirty.add(service.id);
    for (const task of snapshot.list("task")) this.#dirty.add(task.serviceID);
    this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#reconciler.stop();
    this.#timer?.cancel();
  }

  #onEvent(event: StoreEvent): void {
    const snapshot = this.#store.view();
    const concerned = event.changes.flatMap((change) => servicesConcernedBy(change, snapshot));
    for (const serviceID of new Set(concerned)) {
      this.#dirty.add(serviceID);
      for (const dependent of dependentsOf(snapshot, serviceID)) this.#dirty.add(dependent);
    }
    for (const change of event.changes) {
      if (change.action === "remove") this.#delays.forget(change.object.id);
      else if (change.kind === "node") {
        const isSame = change.action === "update" && isAsReachable(change.object, change.old);
        if (!isSame) this.#delays.noteState(change.object.id, this.#clock.monotonic());
      }
    }
    if (this.#dirty.size > 0) this.#reconciler.markDirty();
  }

  async #reconcile(): Promise<void> {
    const snapshot = this.#store.view();
    const next = [...this.#dirty].slice(0, SERVICES_PER_PASS);
    const large = next.filter((id) => isLarge(snapshot, id, this.#tasksAtOnceMax));
    const [first] = large;
    const others = next.filter((id) => !large.includes(id));
    try {
      if (others.length > 0) await this.#reconcileSmall(others);
      if (first !== undefined) await this.#reconcileLarge(first);
    } catch (error) {
      this.#delays.writableSince = this.#clock.monotonic();
      throw error;
    } finally {
      this.#armTimer();
    }
    if (this.#dirty.size > 0) this.#reconciler.markDirty();
  }

  async #reconcileLarge(serviceID: string): Promise<void> {
    this.#dirty.delete(serviceID);
    const moment = this.#moment();
    const isStopped = () => this.#isStopped;
    const init = { store: this.#store, serviceID, moment, delays: this.#delays, isStopped };
    let isDone = false;
    try {
      const result = await planLargeService(init);
      if (result.kind === "failed") {
        await this.#store.update((tx) => this.#onFailure(tx, serviceID, result.error));
        this.#setDeadline(serviceID, moment.monotonicMs + FAILED_AGAIN_MS);
      } else this.#setDeadline(serviceID, result.nextMs);
      isDone = result.kind !== "outdated";
    } finally {
      if (!isDone) this.#dirty.add(serviceID);
    }
  }

  /** Plans services until the pass has used its time or written enough. The others follow in the next pass. */
  async #reconcileSmall(serviceIDs: readonly string[]): Promise<void> {
    for (const serviceID of serviceIDs) this.#dirty.delete(serviceID);
    let left: readonly string[] = serviceIDs;
    try {
      const planned = await this.#store.update((tx) => this.#planServices(tx, serviceIDs));
      for (const { serviceID, nextMs } of planned) this.#setDeadline(serviceID, nextMs);
      // The unplanned services stay ahead of those that have changed meanwhile, or they might never get a turn.
      this.#dirty = new Set([...serviceIDs.slice(planned.length), ...this.#dirty]);
      left = planned.filter(({ isWhole }) => !isWhole).map(({ serviceID }) => serviceID);
    } finally {
      for (const serviceID of left) this.#dirty.add(serviceID);
    }
  }

  #moment(): Moment {
    return { nowMs: this.#clock.now(), monotonicMs: this.#clock.monotonic() };
  }

  #planServices(tx: Transaction, serviceIDs: readonly string[]): readonly PlannedService[] {
    const nodes = new Map<string, Node>(tx.list("node").map((node) => [node.id, node]));
    const isOutOfTime = passBudget(this.#clock);
    const planned: PlannedService[] = [];
    let room = CHANGES_PER_PASS;
    for (const serviceID of serviceIDs) {
      if (planned.length > 0 && (room <= 0 || isOutOfTime())) break;
      const { changes, ...service } = this.#planOne(tx, serviceID, nodes, room);
      planned.push(service);
      room -= changes;
    }
    return planned;
  }

  /** A service that cannot be planned keeps its tasks as they are. The others continue. */
  #planOne(
    tx: Transaction,
    serviceID: string,
    nodes: ReadonlyMap<string, Node>,
    room: number,
  ): PlannedService & { readonly changes: number } {
    const moment = this.#moment();
    const { nextRevision } = tx;
    const init = { serviceID, nodes, moment, delays: this.#delays, nextRevision };
    try {
      const plan = planService(tx, init);
      const [tasks = []] = inWholeSlots(plan.tasks, room);
      for (const task of tasks) tx.put("task", task);
      const service = plan.service ?? tx.get("service", serviceID);
      const { problem, ...sound } = service ?? {};
      const services =
        plan.service !== undefined || problem !== undefined ? [sound as Service] : [];
      for (const each of services) tx.put("service", each);
      const isWhole = tasks.length === plan.tasks.length;
      return {
        serviceID,
        nextMs: plan.nextMs,
        isWhole,
        changes: weightOf([...tasks, ...services]),
      };
    } catch (error) {
      this.#onFailure(tx, serviceID, error);
      return { serviceID, nextMs: moment.monotonicMs + FAILED_AGAIN_MS, isWhole: true, changes: 1 };
    }
  }

  #onFailure(tx: Transaction, serviceID: string, error: unknown): void {
    const service = tx.get("service", serviceID);
    const problem = `the service cannot be planned: ${messageOf(error)}`;
    if (service?.problem === problem) return;
    this.#log.error("cannot plan a service", {
      service: service?.spec?.name ?? serviceID,
      serviceID,
      error,
    });
    if (service !== undefined) tx.put("service", { ...service, problem });
  }

  #setDeadline(serviceID: string, nextMs: number | undefined): void {
    if (nextMs === undefined) this.#deadlines.delete(serviceID);
    else this.#deadlines.set(serviceID, nextMs);
  }

  #armTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#deadlines.size === 0) return;
    const nextMs = [...this.#deadlines.values()].reduce((a, b) => Math.min(a, b));
    const delayMs = Math.max(0, nextMs - this.#clock.monotonic());
    this.#timer = this.#clock.timer("orchestrator deadline", delayMs, () => this.#onDeadline());
  }

  #onDeadline(): void {
    const now = this.#clock.monotonic();
    for (const [serviceID, atMs] of this.#deadlines) {
      if (atMs > now) continue;
      this.#dirty.add(serviceID);
      // The service's plan sets the next deadline. After a failed plan the service is tried again after a pause.
      this.#deadlines.delete(serviceID);
    }
    if (this.#dirty.size > 0) this.#reconciler.markDirty();
    // The timer fired too early.
    else this.#armTimer();
  }
}
