/**
 * The rebalancer's loop. It begins the moves of the cluster's rebalancing one at a time, and records their results. It
 * writes no task: the orchestrator carries each move out (`orchestrator/placement/trial.ts`).
 */
import type { Clock, Timer } from "../../base/clock.ts";
import { newID } from "../../base/ids.ts";
import { inTurns } from "../../base/in-parts.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { passBudget } from "../../base/time-budget.ts";
import type { Move, MoveResult, Rebalancing } from "../../shared/cluster/objects.ts";
import { findCluster } from "../store/queries/finders.ts";
import { unfinishedRebalancing } from "../store/queries/rebalancing.ts";
import type { Change, Snapshot, Store, StoreEvent, Transaction } from "../store/store.ts";
import { AutoSchedule } from "./auto-schedule.ts";
import { nextStep, type Step } from "./next-step.ts";
import { planMoves } from "./plan-moves.ts";
import { isUpdating } from "./staying.ts";

/** An automatic rebalancing replaces the previous one only after this time. A command may still read its results. */
const RESULTS_KEPT_MS = 10_000;

export interface RebalancerComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Stores a new rebalancing. Returns undefined if another one is unfinished. */
export function startRebalancing(tx: Transaction, moves: readonly Move[]): Rebalancing | undefined {
  if (unfinishedRebalancing(tx) !== undefined) return undefined;
  const rebalancing = { id: newID(), moves, results: [] };
  putRebalancing(tx, rebalancing);
  return rebalancing;
}

export function putRebalancing(tx: Transaction, rebalancing: Rebalancing): void {
  const cluster = findCluster(tx);
  if (cluster !== undefined) tx.put("cluster", { ...cluster, rebalancing });
}

export class Rebalancer implements Startable {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #reconciler: Reconciler;
  readonly #auto = new AutoSchedule();
  /** The move's two tasks with their states, and since when this manager knows them. A new leader begins the wait again. */
  #seen = { what: "", sinceMs: 0 };
  #resultsKeptUntilMs = Number.NEGATIVE_INFINITY;
  #isStopped = false;
  #timer: Timer | undefined;
  #unsubscribe = () => {};

  constructor({ store, clock, log }: RebalancerComponents) {
    this.#store = store;
    this.#clock = clock;
    this.#log = log.child("rebalancer");
    this.#reconciler = new Reconciler({
      clock,
      pass: () => this.#reconcile(),
      onError: (error) => this.#log.error("rebalancing failed", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe((event) => this.#onEvent(event));
    const snapshot = this.#store.view();
    const nowMs = this.#clock.monotonic();
    for (const node of snapshot.list("node")) this.#auto.noteNode(node.id, node, nowMs);
    for (const service of snapshot.list("service")) this.#auto.noteService(service.id, service);
    this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#isStopped = true;
    await this.#reconciler.stop();
    this.#timer?.cancel();
  }

  #onEvent({ changes }: StoreEvent): void {
    for (const { kind, action, object } of changes) {
      const isThere = action !== "remove";
      if (kind === "service") this.#auto.noteService(object.id, isThere ? object : undefined);
      if (kind === "node")
        this.#auto.noteNode(object.id, isThere ? object : undefined, this.#clock.monotonic());
    }
    const rebalancing = unfinishedRebalancing(this.#store.view());
    if (rebalancing === undefined && !this.#auto.isUsed) return;
    const { taskID, successorID } = rebalancing?.moving ?? {};
    const matters = ({ kind, object: { id } }: Change) =>
      kind !== "task" || id === taskID || id === successorID;
    if (changes.some(matters)) this.#reconciler.markDirty();
  }

  async #reconcile(): Promise<void> {
    const isIdle = unfinishedRebalancing(this.#store.view()) === undefined;
    const waitMs = isIdle ? await this.#startAutomatic() : await this.#advance();
    this.#timer?.cancel();
    if (waitMs === undefined || !Number.isFinite(waitMs)) return;
    const wake = () => this.#reconciler.markDirty();
    this.#timer = this.#clock.timer("rebalancer", Math.max(0, waitMs), wake);
  }

  /** Returns the time until the next pass without an event. */
  async #startAutomatic(): Promise<number | undefined> {
    if (!this.#auto.isUsed) return undefined;
    const nowMs = this.#clock.monotonic();
    if (nowMs < this.#resultsKeptUntilMs) return this.#resultsKeptUntilMs - nowMs;
    const snapshot = this.#store.view();
    const services = this.#auto.takeDue(snapshot, nowMs);
    if (services.length > 0) {
      const steps = planMoves(snapshot, services, ({ id }) => this.#auto.isSteady(id, nowMs));
      const { moves = [] } = (await inTurns(steps, () => this.#isStopped)) ?? {};
      let started: Rebalancing | undefined;
      try {
        if (moves.length > 0)
          started = await this.#store.update((tx) => startRebalancing(tx, moves));
      } finally {
        if (started === undefined)
          for (const { serviceID } of moves) this.#auto.postpone(serviceID);
      }
    }
    return this.#auto.nextMs - this.#clock.monotonic();
  }

  /** Returns the time until the next pass without an event. */
  async #advance(): Promise<number | undefined> {
    const { ended, waitMs } = await this.#store.update((tx) => this.#takeSteps(tx));
    for (const [move, result] of ended) this.#onResult(move, result);
    if (ended.length > 0) this.#reconciler.markDirty();
    return waitMs;
  }

  #takeSteps(tx: Transaction) {
    const ended: (readonly [Move, MoveResult])[] = [];
    const isOutOfTime = passBudget(this.#clock);
    let rebalancing = unfinishedRebalancing(tx);
    if (rebalancing === undefined) return { ended };
    let step: Step;
    do {
      step = nextStep(tx, rebalancing, this.#waitedMs(tx, rebalancing));
      if (step.kind === "wait") break;
      const { moving: _moving, ...rest }: Rebalancing = rebalancing;
      if (step.kind === "begin") rebalancing = { ...rest, moving: step.moving };
      else {
        ended.push([rest.moves[rest.results.length] as Move, step]);
        rebalancing = { ...rest, results: [...rest.results, step] };
      }
    } while (rebalancing.results.length < rebalancing.moves.length && !isOutOfTime());
    putRebalancing(tx, rebalancing);
    return { ended, waitMs: step.kind === "wait" ? step.forMs : undefined };
  }

  #waitedMs(snapshot: Snapshot, { moving }: Rebalancing): number {
    const what = [moving?.successorID, moving?.taskID]
      .map((id) => `${id} ${snapshot.get("task", id ?? "")?.status.state}`)
      .join();
    const nowMs = this.#clock.monotonic();
    if (what !== this.#seen.what) this.#seen = { what, sinceMs: nowMs };
    return nowMs - this.#seen.sinceMs;
  }

  #onResult({ serviceID, serviceName, slot, from, to }: Move, result: MoveResult): void {
    this.#resultsKeptUntilMs = this.#clock.monotonic() + RESULTS_KEPT_MS;
    const fields = { task: `${serviceName}.${slot}`, from, to };
    if (result.kind === "moved") this.#log.info("moved a task", fields);
    else this.#log.warn("did not move a task", { ...fields, reason: result.reason });
    const service = this.#store.view().get("service", serviceID);
    if (service !== undefined && isUpdating(service)) this.#auto.postpone(serviceID);
  }
}
