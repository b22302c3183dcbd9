/**
 * Deletes tasks that are not needed any more: ended ones that should be removed, and a slot's ended ones beyond the
 * cluster's history limit. A task that may still run is deleted only if it is orphaned.
 */

import type { Clock } from "../../../base/clock.ts";
import { Reconciler, type Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { CHANGES_PER_PASS, passBudget } from "../../../base/time-budget.ts";
import { nodeStateOf, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import { isTerminal, isUnderWay, type Task } from "../../../shared/cluster/objects.ts";
import { hasEnded, isWanted, phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { findCluster } from "../../store/queries/finders.ts";
import { isRebalancingProgress } from "../../store/queries/rebalancing.ts";
import type { Change, Snapshot, Store, StoreEvent } from "../../store/store.ts";
import { type Slot, slotsOf } from "../slots/slots.ts";
import { hasFailed } from "../slots/task-end.ts";
import { recordedProofOf } from "../updates/proof.ts";

/** Docker's default of `--task-history-limit`. */
const HISTORY_LIMIT = 5;
/** The time within which a task's failure counts as a failed start. A default health check needs 90 s to fail. */
const FAILED_START_MS = 5 * 60_000;
/** The number of a slot's last tasks among which failed starts stay. The newest failure's log may not have arrived yet. */
const RECENT_TASKS = 3;

export interface TaskReaperComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class TaskReaper implements Startable {
  readonly #store: Store;
  readonly #log: Logger;
  readonly #clock: Clock;
  readonly #reconciler: Reconciler;
  #dirty = new Set<string>();
  #isStopped = false;
  #unsubscribe = () => {};

  constructor(components: TaskReaperComponents) {
    this.#store = components.store;
    this.#clock = components.clock;
    this.#log = components.log.child("task-reaper");
    this.#reconciler = new Reconciler({
      clock: components.clock,
      pass: () => this.#reconcile(),
      onError: (error) => this.#log.error("reaping failed", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe((event) => this.#onEvent(event));
    this.#markAll();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#isStopped = true;
    await this.#reconciler.stop();
  }

  #onEvent(event: StoreEvent): void {
    for (const change of event.changes) {
      if (isRebalancingProgress(change)) continue;
      if (change.kind === "cluster") this.#markAll();
      else for (const serviceID of this.#servicesConcernedBy(change)) this.#dirty.add(serviceID);
    }
    if (this.#dirty.size > 0) this.#reconciler.markDirty();
  }

  #servicesConcernedBy(change: Change): readonly string[] {
    if (change.kind === "task") return mayBeSurplus(change) ? [change.object.serviceID] : [];
    if (
      change.kind !== "node" ||
      !(change.action === "remove" || nodeStateOf(change.object).kind === "left")
    )
      return [];
    return this.#store
      .view()
      .tasksOfNode(change.object.id)
      .map(({ serviceID }) => serviceID);
  }

  #markAll(): void {
    for (const task of this.#store.view().list("task")) this.#dirty.add(task.serviceID);
    this.#reconciler.markDirty();
  }

  async #reconcile(): Promise<void> {
    const serviceIDs = [...this.#dirty];
    this.#dirty = new Set();
    let done = 0;
    try {
      const { surplus, planned } = this.#plan(serviceIDs);
      for (let at = 0; at < surplus.length && !this.#isStopped; at += CHANGES_PER_PASS) {
        const part = surplus.slice(at, at + CHANGES_PER_PASS);
        await this.#store.update((tx) => {
          for (const { id } of part) tx.delete("task", id);
        });
      }
      done = planned;
    } finally {
      this.#dirty = new Set([...serviceIDs.slice(done), ...this.#dirty]);
    }
    if (this.#dirty.size > 0) this.#reconciler.markDirty();
  }

  /** Plans services until the time is used, from a snapshot. A task that is surplus once stays so. */
  #plan(serviceIDs: readonly string[]) {
    const snapshot = this.#store.view();
    const limit =
      findCluster(snapshot)?.spec.orchestration.taskHistoryRetentionLimit ?? HISTORY_LIMIT;
    const isOutOfTime = passBudget(this.#clock);
    const surplus: Task[] = [];
    let planned = 0;
    for (const serviceID of serviceIDs) {
      if (planned > 0 && (surplus.length >= CHANGES_PER_PASS || isOutOfTime())) break;
      try {
        for (const task of planReaping(snapshot, serviceID, limit)) surplus.push(task);
      } catch (error) {
        // A service whose tasks cannot be read keeps them.
        this.#log.error("cannot delete old tasks of a service", { serviceID, error });
      }
      planned += 1;
    }
    return { surplus, planned };
  }
}

/**
 * Whether the change may have left a surplus task: a slot has a new task, or a task has ended or is not wanted any
 * more.
 */
function mayBeSurplus(change: Extract<Change, { readonly kind: "task" }>): boolean {
  if (change.action === "remove") return false;
  const { object } = change;
  if (change.action === "create") return !isWanted(object) || mayHavePredecessor(object);
  const { old } = change;
  return object.desiredState !== old.desiredState || hasEnded(object) !== hasEnded(old);
}

/**
 * Whether the task's slot may have an earlier task. The first task of a replica has no origin. A job's may follow an
 * earlier iteration, and a node's an earlier drain.
 */
function mayHavePredecessor({ orchestration, jobIteration, slot }: Task): boolean {
  const { origin, canaryPercent } = orchestration ?? {};
  return (
    (origin ?? canaryPercent) !== undefined || jobIteration !== undefined || slot === undefined
  );
}

/** The service's tasks to delete. A negative limit keeps all history. */
function planReaping(snapshot: Snapshot, serviceID: string, limit: number): readonly Task[] {
  const all = snapshot.tasksOfService(serviceID);
  const isRemoved = (task: Task) =>
    task.desiredState === "remove" && (hasEnded(task) || isOrphan(snapshot, task));
  const removed = all.filter(isRemoved);
  const service = snapshot.get("service", serviceID);
  const updated = isUnderWay(service?.updateStatus) ? service : undefined;
  // The usual slot has one task, which stays.
  const hasHistory = ({ tasks }: Slot) => tasks.length > 1 || tasks.some((task) => !isWanted(task));
  for (const { tasks } of slotsOf(all).filter(hasHistory)) {
    const last = tasks.at(-1);
    // Keeps a slot's last task even if its node is gone. Without this record the slot would start again.
    const isEnd = (task: Task) => task === last && task.slot !== undefined && hasEnded(task);
    const isLost = (task: Task) => isOrphan(snapshot, task) && !isEnd(task);
    // A task that was cancelled before it had a node never ran, so it is no history.
    const isCancelled = (task: Task) =>
      task !== last && hasEnded(task) && !isTerminal(task.status.state);
    removed.push(...tasks.filter((task) => isLost(task) || isCancelled(task)));
    if (limit < 0) continue;
    const kept = tasks.filter((task) => !isLost(task) && !isCancelled(task));
    const proof = updated && recordedProofOf(updated, tasks);
    removed.push(...excessHistory(kept, limit).filter((task) => task !== proof?.task));
  }
  return removed;
}

/**
 * The slot's tasks beyond the history's limit.
 *
 * The limit includes the running task. The newest task is always kept, since it records how the slot ended.
 *
 * The crashes of a bad version must not push out the logs of the versions that have served. So failed starts go first. The
 * last ones explain the slot's state, and stay beyond the limit rather than take another task's place.
 */
function excessHistory(slot: readonly Task[], limit: number): readonly Task[] {
  const excess = slot.length - Math.max(1, limit);
  if (excess <= 0) return [];
  const history = slot.slice(0, -1).filter((task) => phaseOf(task) === "history");
  const recent = slot.slice(-Math.max(1, Math.min(limit, RECENT_TASKS)));
  const failed = slot.slice(0, -1).filter(isFailedStart);
  const earlier = history.filter((task) => isFailedStart(task) && !recent.includes(task));
  const served = history.filter((task) => !isFailedStart(task));
  return [...earlier.slice(0, excess), ...served.slice(0, Math.max(0, excess - failed.length))];
}

/** Whether a short-lived task has failed, or was only a further attempt. A job's failed runs are those that users look for. */
function isFailedStart(task: Task): boolean {
  const lifeMs = Date.parse(task.status.timestamp) - Date.parse(task.createdAt);
  const isOfCrashes = hasFailed(task) || task.orchestration?.origin === "restart";
  return isOfCrashes && task.jobIteration === undefined && lifeMs < FAILED_START_MS;
}

/** Whether an unwanted task's node was removed or has left, so that its end will never be reported. */
function isOrphan(snapshot: Snapshot, task: Task): boolean {
  return (
    !isWanted(task) && presenceOf(task, snapshot.get("node", task.nodeID ?? "")) === "orphaned"
  );
}
