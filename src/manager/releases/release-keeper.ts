/** The leader's loop that gives each release its result, and undoes a failed one. All its state is in the store. */

import type { Clock, Timer } from "../../base/clock.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { isUnderWay } from "../../shared/cluster/objects.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import { isReported } from "../../shared/cluster/volumes/twin-tasks.ts";
import { isReleaseRecord, type Release, releasesIn, wayBackOf } from "../store/records/releases.ts";
import type { Change, Store } from "../store/store.ts";
import { servicesOfStack } from "./running-release.ts";
import { settleStack } from "./settle-stack.ts";
import { hasRun } from "./task-runs.ts";

/** The interval at which a release that is under way is judged, because time alone can prove a task. */
const JUDGE_MS = 500;

export interface ReleaseKeeperComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ReleaseKeeper implements Startable {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #reconciler: Reconciler;
  /** The stacks in which a task with stored files has changed. */
  readonly #changed = new Set<string>();
  /** The timer of the next judgement, while a release is under way. */
  #timer: Timer | undefined;
  #unsubscribe = () => {};

  constructor({ store, clock, log }: ReleaseKeeperComponents) {
    this.#store = store;
    this.#clock = clock;
    this.#log = log.child("releases");
    this.#reconciler = new Reconciler({
      clock,
      pass: () => this.#reconcile(),
      onError: (error) => this.#log.error("cannot judge the releases", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe(({ changes }) => {
      const stacks = changes.flatMap(stackWithRunIn);
      for (const stack of stacks) this.#changed.add(stack);
      const mayBeGood = this.#timer !== undefined && changes.some(endsWait);
      if (stacks.length > 0 || mayBeGood || changes.some(concernsReleases))
        this.#reconciler.markDirty();
    });
    for (const stack of releasesIn(this.#store.view()).keys()) this.#changed.add(stack);
    if (this.#changed.size > 0) this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#reconciler.stop();
    this.#timer?.cancel();
  }

  async #reconcile(): Promise<void> {
    const snapshot = this.#store.view();
    const changed = new Set(this.#changed);
    this.#changed.clear();
    const isOpen = (releases: readonly Release[]) => releases.some(wayBackOf);
    const stacks = [...releasesIn(snapshot)].filter(
      ([stack, releases]) =>
        isOpen(releases) || changed.has(stack) || servicesOfStack(snapshot, stack).size === 0,
    );
    for (const [stack] of stacks) await this.#settle(stack);
    this.#timer?.cancel();
    this.#timer = undefined;
    if (stacks.some(([, releases]) => isOpen(releases)))
      this.#timer = this.#clock.timer("judge releases", JUDGE_MS, () =>
        this.#reconciler.markDirty(),
      );
  }

  /** Judges one stack. Its damaged service must not keep the other stacks from their undo. */
  async #settle(stack: string): Promise<void> {
    try {
      const ended = await this.#store.update((tx) => settleStack(tx, stack, this.#clock.now()));
      if (ended === undefined || ended.state.kind === "under way") return;
      const { number: release, state } = ended;
      const failure = state.kind === "failed" && {
        service: state.failure.service,
        reason: state.failure.reason,
        isUndone: state.isUndone,
      };
      this.#log.info("a release has a result", { stack, release, result: state.kind, ...failure });
    } catch (error) {
      this.#log.warn("cannot judge a release", { stack, error });
    }
  }
}

function concernsReleases(change: Change): boolean {
  if (change.kind === "service") return change.action === "remove";
  return change.kind === "secret" && isReleaseRecord(change.object);
}

/** Whether the change completes an update, or reports a passed health check. */
function endsWait(change: Change): boolean {
  if (change.action !== "update") return false;
  if (change.kind === "service")
    return isUnderWay(change.old.updateStatus) && !isUnderWay(change.object.updateStatus);
  return (
    change.kind === "task" && change.old.status.passedCheck !== change.object.status.passedCheck
  );
}

/** The stack of a task whose program has just run on a mount. */
function stackWithRunIn(change: Change): readonly string[] {
  if (change.kind !== "task" || change.action !== "update") return [];
  const { object: task, old } = change;
  if (!isReported(task) || !hasRun(task) || (hasRun(old) && isReported(old))) return [];
  const stack = stackOf(task.serviceAnnotations);
  return stack === undefined ? [] : [stack];
}
