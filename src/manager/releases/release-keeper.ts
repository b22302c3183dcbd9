/** The leader's loop that gives each release its result, and undoes a failed one. All its state is in the store. */
import type { Clock, Timer } from "../../base/clock.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import {
  deleteRelease,
  isReleaseRecord,
  putRelease,
  type Release,
  type ReleaseState,
  releasesIn,
  releasesOf,
  wayBackOf,
} from "../store/records/releases.ts";
import type { Change, Store, Transaction } from "../store/store.ts";
import { judgeRelease } from "./judge-release.ts";
import { servicesOfStack } from "./running-release.ts";
import { PROVEN_AFTER_MS } from "./service-failure.ts";
import { undoRelease } from "./undo.ts";

/** A release without a final result is judged at this interval, because time alone can prove a task. */
const JUDGE_MS = 500;
/** A good release is checked for late crashes at this interval. No command waits for that. */
const WATCH_MS = 5_000;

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
      if (changes.some(concernsReleases)) this.#reconciler.markDirty();
    });
    if (releasesIn(this.#store.view()).size > 0) this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#reconciler.stop();
    this.#timer?.cancel();
  }

  async #reconcile(): Promise<void> {
    const snapshot = this.#store.view();
    const isOpen = (releases: readonly Release[]) => releases.some(wayBackOf);
    const stacks = [...releasesIn(snapshot)].filter(
      ([stack, releases]) => isOpen(releases) || servicesOfStack(snapshot, stack).size === 0,
    );
    for (const [stack] of stacks) await this.#settle(stack);
    this.#timer?.cancel();
    const isAwaited = stacks.some(([, releases]) => releases.at(-1)?.state.kind !== "good");
    if (stacks.length > 0)
      this.#timer = this.#clock.timer("judge releases", isAwaited ? JUDGE_MS : WATCH_MS, () =>
        this.#reconciler.markDirty(),
      );
  }

  /** One stack's damaged service must not keep the other stacks from their undo. */
  async #settle(stack: string): Promise<void> {
    try {
      const ended = await this.#store.update((tx) => settleStack(tx, stack, this.#clock.now()));
      if (ended === undefined || (ended.state.kind === "good" && !ended.state.way)) return;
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

/** Returns the stack's last release if its state has changed. A stack's releases end with its last service. */
export function settleStack(tx: Transaction, stack: string, nowMs: number): Release | undefined {
  const releases = releasesOf(tx, stack);
  if (servicesOfStack(tx, stack).size === 0) {
    for (const release of releases) deleteRelease(tx, release);
    return undefined;
  }
  const release = releases.at(-1);
  const state = release && nextState(tx, release, nowMs);
  if (release === undefined || state === undefined) return undefined;
  putRelease(tx, { ...release, state });
  return { ...release, state };
}

function nextState(tx: Transaction, release: Release, nowMs: number): ReleaseState | undefined {
  const way = wayBackOf(release);
  if (way === undefined) return undefined;
  const verdict = judgeRelease(tx, release, way, nowMs);
  const at = new Date(nowMs).toISOString();
  const { state } = release;
  const isLateCrash = verdict.kind === "failed" && verdict.undoes;
  if (state.kind === "good" && !isLateCrash) {
    const isOver = verdict.kind === "replaced" || nowMs - Date.parse(state.at) > PROVEN_AFTER_MS;
    return isOver ? { kind: "good", at: state.at } : undefined;
  }
  switch (verdict.kind) {
    case "under way":
    case "canary":
      return undefined;
    case "good":
      return { kind: "good", at, way };
    case "replaced":
      return replacedState(release, at, { service: verdict.service });
    case "failed": {
      const failed = { kind: "failed", at, failure: verdict.failure } as const;
      if (verdict.undoes) {
        const stayed = undoRelease(tx, { release, failure: verdict.failure, now: at }, way);
        return { ...failed, isUndone: true, stayed };
      }
      return release.state.kind === "failed"
        ? undefined
        : { ...failed, isUndone: false, stayed: [], way };
    }
  }
}

/** The final state of a release whose services have another writer. A good or failed one keeps its result. */
export function replacedState(
  { state }: Release,
  at: string,
  by: Extract<ReleaseState, { readonly kind: "replaced" }>["by"],
): ReleaseState {
  if (state.kind !== "failed" && state.kind !== "good") return { kind: "replaced", at, by };
  const { way: _way, ...final } = state;
  return final;
}
