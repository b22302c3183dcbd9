/**
 * The autoscaler's loop. It surveys the nodes while a service has `weft.scale.max`, and writes the decisions. The loads
 * stay in memory, so a new leader measures again before it changes anything.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import type { Service } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import {
  lastEditOf,
  replicasOf,
  scalePolicyOf,
  withReplicas,
} from "../../shared/cluster/services/scale-labels.ts";
import { hasEnded, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import type { NodeUsage } from "../../shared/protocol/assignment.ts";
import { failuresBefore } from "../orchestrator/slots/restart-counts.ts";
import type { Snapshot, Store } from "../store/store.ts";
import { type Decision, decide, pauseOf, QUIET_SURVEYS, SURVEY_MS } from "./decide.ts";
import { roomIn, type TakeRoom } from "./room.ts";
import { followsShortLife, type Load, loadOf, type TaskLoad, taskLoadOf } from "./task-loads.ts";

export interface AutoscalerComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  readonly survey: () => Promise<ReadonlyMap<string, NodeUsage>>;
}

export class Autoscaler implements Startable {
  readonly #components: AutoscalerComponents;
  readonly #reconciler: Reconciler;
  readonly #tasks = new Map<string, TaskLoad>();
  /** By service: its recent loads, which are valid for this number of replicas. */
  readonly #histories = new Map<string, { replicas: number; loads: readonly Load[] }>();
  /** Undefined while no service has the labels. */
  #timer: Timer | undefined;
  #unsubscribe = () => {};

  constructor(components: AutoscalerComponents) {
    const log = components.log.child("autoscaler");
    this.#components = { ...components, log };
    this.#reconciler = new Reconciler({
      clock: components.clock,
      retryMs: SURVEY_MS,
      pass: () => this.#pass(),
      onError: (error) => log.error("scaling failed", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#components.store.subscribe(({ changes }) => {
      if (this.#timer !== undefined) return;
      if (changes.some(({ kind, object }) => kind === "service" && isScaled(object)))
        this.#reconciler.markDirty();
    });
    this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#reconciler.stop();
    this.#timer?.cancel();
  }

  async #pass(): Promise<void> {
    const { store, clock, survey } = this.#components;
    const ids = new Set<string>(
      store
        .view()
        .list("service")
        .filter(isScaled)
        .map(({ id }) => id),
    );
    for (const id of this.#histories.keys()) if (!ids.has(id)) this.#histories.delete(id);
    this.#timer?.cancel();
    this.#timer = undefined;
    if (ids.size === 0) return this.#tasks.clear();
    this.#timer = clock.timer("autoscaler", SURVEY_MS, () => this.#reconciler.markDirty());
    const usage = await survey();
    const snapshot = store.view();
    const nowMs = clock.monotonic();
    this.#measure(snapshot, usage, nowMs);
    const takeRoom = roomIn(snapshot);
    for (const service of snapshot.list("service").filter(isScaled)) {
      const decision = this.#decide(snapshot, service, takeRoom, nowMs);
      if (decision !== undefined) await this.#write(service, decision);
    }
  }

  /** A node's report counts only for its own tasks. A running task without a report keeps its age. */
  #measure(snapshot: Snapshot, usage: ReadonlyMap<string, NodeUsage>, nowMs: number): void {
    for (const [id, load] of this.#tasks) {
      const task = snapshot.get("task", id);
      if (task !== undefined && !hasEnded(task)) this.#tasks.set(id, { ...load, cores: undefined });
      else this.#tasks.delete(id);
    }
    for (const [nodeID, report] of usage) {
      for (const figures of typeof report === "string" ? [] : report.tasks) {
        const task = snapshot.get("task", figures.taskID);
        if (task?.nodeID !== nodeID) continue;
        const load = taskLoadOf(this.#tasks.get(task.id), figures, nowMs);
        this.#tasks.set(task.id, { ...load, countsEarly: followsShortLife(task) });
      }
    }
  }

  #decide(
    snapshot: Snapshot,
    service: Service,
    takeRoom: TakeRoom,
    nowMs: number,
  ): Decision | undefined {
    const { id, spec } = service;
    const [policy, replicas] = [scalePolicyOf(spec), replicasOf(spec)];
    const wanted = snapshot.tasksOfService(id).filter(isWanted);
    const running = wanted.filter(({ status }) => status.state === "running");
    const failing = wanted.filter((each) => failuresBefore(each, this.#components.clock.now()) > 0);
    const task = running[0] ?? failing[0];
    if (policy === undefined || task === undefined || pauseOf(service) !== undefined) {
      this.#histories.delete(id);
      return {};
    }
    const history = this.#histories.get(id);
    const load = loadOf(
      running.map((each) => this.#tasks.get(each.id)),
      nowMs,
    );
    const loads = [...(history?.replicas === replicas ? history.loads : []), load].slice(
      -QUIET_SURVEYS,
    );
    // A task keeps an earlier placement while its node meets the present one.
    const roomFor = (tasks: number) => takeRoom({ ...task, spec: spec.taskTemplate }, tasks);
    const decision = decide({ policy, replicas, loads, roomFor, failing: failing.length });
    // A falling load needs no further five minutes for each step.
    const next = decision?.change?.reason === "quiet" ? decision.change.to : replicas;
    this.#histories.set(id, { replicas: next, loads });
    return decision;
  }

  /** A change is no new version of the service, so the target of a rollback stays. */
  async #write(service: Service, { change, obstacle }: Decision): Promise<void> {
    const { store, clock, log } = this.#components;
    if (change === undefined && sameValue(obstacle, service.autoscaling?.obstacle)) return;
    const isWritten = await store.update((tx) => {
      if (tx.get("service", service.id)?.version.index !== service.version.index) return false;
      const last = change && {
        ...change,
        at: new Date(clock.now()).toISOString(),
        writtenIn: { index: tx.nextRevision },
        editedIn: lastEditOf(service),
      };
      tx.put("service", {
        ...service,
        spec: change === undefined ? service.spec : withReplicas(service.spec, change.to),
        autoscaling: defined({ last: last ?? service.autoscaling?.last, obstacle }),
      });
      return true;
    });
    if (isWritten && change !== undefined)
      log.info("scaled a service", { service: service.spec.name, ...change });
  }
}

/** A damaged service may lack its spec, and then gets a `problem`. */
function isScaled({ spec, problem }: Service): boolean {
  return problem === undefined && LABELS.scaleMax.isSet(spec?.labels);
}
