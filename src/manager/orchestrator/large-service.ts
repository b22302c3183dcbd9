/**
 * Plans a large service in many turns of the event loop, from a snapshot, and writes the changes in parts. Other
 * components write to the store in between. A task is therefore written only if its service, its slot and the nodes
 * have not changed in a way that matters to the orchestrator. The next plan starts from what was written, and does the
 * rest.
 *
 * A plan of 50,000 tasks in one turn would delay etcd's heartbeats, and cost a busy leader its leadership.
 */

import { defined } from "../../base/data/defined.ts";
import { inTurns } from "../../base/in-parts.ts";
import { CHANGES_PER_PASS } from "../../base/time-budget.ts";
import type { Node, Service, Task } from "../../shared/cluster/objects.ts";
import { isHealthy, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import type { KeptSnapshot, Snapshot, Store, Transaction } from "../store/store.ts";
import { changesPlan, isSameToTasks } from "./concerns.ts";
import { inWholeSlots, type PlanServiceInit, planSteps, type ServicePlan } from "./plan-service.ts";
import { slotKeyOf } from "./slots/slots.ts";

export interface LargePlanInit extends Pick<PlanServiceInit, "serviceID" | "moment" | "delays"> {
  readonly store: Store;
  readonly isStopped: () => boolean;
}

export type LargePlanResult =
  /** `outdated` plans are written in part or not at all, and the service has to be planned again. */
  | { readonly kind: "written" | "outdated"; readonly nextMs: number | undefined }
  | { readonly kind: "failed"; readonly error: unknown };

/** Whether the service has, or is about to have, more tasks than this. */
export function isLarge(snapshot: Snapshot, serviceID: string, tasksMax: number): boolean {
  const { replicated, replicatedJob } = snapshot.get("service", serviceID)?.spec?.mode ?? {};
  const wanted = replicated?.replicas ?? replicatedJob?.totalCompletions ?? 0;
  return wanted > tasksMax || snapshot.tasksOfService(serviceID).length > tasksMax;
}

/** Rejects only if the store does. */
export async function planLargeService(init: LargePlanInit): Promise<LargePlanResult> {
  const { store, serviceID, moment, delays, isStopped } = init;
  const snapshot = store.view().kept();
  const nodes = new Map<string, Node>(snapshot.list("node").map((node) => [node.id, node]));
  const nextRevision = snapshot.revision + 1;
  let plan: ServicePlan | undefined;
  try {
    const steps = planSteps(snapshot, { serviceID, moment, delays, nodes, nextRevision });
    plan = await inTurns(steps, isStopped);
  } catch (error) {
    return { kind: "failed", error };
  }
  if (plan === undefined) return { kind: "outdated", nextMs: undefined };
  const { nextMs } = plan;
  const writer = new PartWriter(snapshot, serviceID, plan);
  // The first part has the service's own change, also when no task changes.
  for (const part of [[], ...inWholeSlots(plan.tasks, CHANGES_PER_PASS)]) {
    const isWritten = !isStopped() && (await store.update((tx) => writer.write(tx, part)));
    if (!isWritten) return { kind: "outdated", nextMs };
  }
  return { kind: "written", nextMs };
}

class PartWriter {
  readonly #snapshot: KeptSnapshot;
  readonly #serviceID: string;
  readonly #plan: ServicePlan;
  readonly #planned: ReadonlySet<string>;
  /**
   * Slots that have changed since the snapshot in a way that matters to the orchestrator. This includes tasks that a
   * previous leader created after the snapshot.
   */
  readonly #changed = new Set<string>();
  /** Slots whose task was well at the snapshot, and has failed by itself. */
  readonly #failed = new Set<string>();
  #seen: KeptSnapshot;

  constructor(snapshot: KeptSnapshot, serviceID: string, plan: ServicePlan) {
    this.#snapshot = snapshot;
    this.#seen = snapshot;
    this.#serviceID = serviceID;
    this.#plan = plan;
    this.#planned = new Set(plan.tasks.map(({ id }) => id));
  }

  /** Returns false if the plan is out of date. */
  write(tx: Transaction, part: readonly Task[]): boolean {
    const nodes = tx.changesSince("node", this.#snapshot);
    const isSameNode = ({ old, value }: (typeof nodes)[number]) =>
      old !== undefined && value !== undefined && isSameToTasks(value, old);
    if (!nodes.every(isSameNode) || !this.#writeService(tx)) return false;
    this.#followSlots(tx);
    const spared = this.#sparedIn(part);
    const isPostponed = (task: Task) =>
      this.#changed.has(slotKeyOf(task)) || spared.has(slotKeyOf(task));
    for (const task of part) {
      if (isPostponed(task)) continue;
      const known = this.#snapshot.get("task", task.id);
      const current = tx.get("task", task.id);
      if (known === undefined || current === known) tx.put("task", task);
      // A task that is deleted stays so.
      else if (current !== undefined) tx.put("task", withPlan(current, task));
    }
    return !part.some(isPostponed);
  }

  /**
   * Serving slots that the plan removes, one for each slot that has failed since. The next plan decides again which slots
   * are left.
   */
  #sparedIn(part: readonly Task[]): ReadonlySet<string> {
    if (this.#failed.size === 0) return this.#failed;
    const surplus = part.filter(({ id, desiredState }) => {
      const known = this.#snapshot.get("task", id);
      return desiredState === "remove" && known !== undefined && isHealthy(known);
    });
    return new Set([...new Set(surplus.map(slotKeyOf))].slice(0, this.#failed.size));
  }

  #writeService(tx: Transaction): boolean {
    const before = this.#snapshot.get("service", this.#serviceID);
    const current = tx.get("service", this.#serviceID);
    const { service } = this.#plan;
    if (service !== undefined && current === before) {
      const { problem: _problem, ...sound } = service;
      tx.put("service", sound);
      return true;
    }
    if (!isSameToPlan(current, service ?? before)) return false;
    if (current?.problem === undefined) return true;
    const { problem: _problem, ...sound } = current;
    tx.put("service", sound);
    return true;
  }

  /** Reads only what has changed since the previous part. */
  #followSlots(tx: Transaction): void {
    for (const { old, value } of tx.changesSince("task", this.#seen)) {
      if (value === undefined || value.serviceID !== this.#serviceID) continue;
      const isOwn = this.#planned.has(value.id);
      if (old === undefined ? !isOwn : changesPlan(value, old)) this.#changed.add(slotKeyOf(value));
      const hasFailed = old !== undefined && isHealthy(old) && !isHealthy(value) && isWanted(value);
      if (hasFailed) this.#failed.add(slotKeyOf(value));
    }
    this.#seen = tx.kept();
  }
}

/** Whether everything that a plan depends on is identical. Other components write the rest. */
function isSameToPlan(a: Service | undefined, b: Service | undefined): boolean {
  return (
    a?.id === b?.id &&
    a?.spec === b?.spec &&
    a?.specVersion.index === b?.specVersion.index &&
    a?.updateStatus === b?.updateStatus &&
    a?.canary === b?.canary &&
    a?.jobStatus === b?.jobStatus
  );
}

/** The task as others have written it, with the orchestrator's fields from the plan. */
function withPlan(current: Task, planned: Task): Task {
  const { orchestration: _orchestration, ...rest } = current;
  const { desiredState, serviceAnnotations, orchestration } = planned;
  return {
    ...rest,
    desiredState,
    serviceAnnotations,
    ...defined({ orchestration }),
  };
}
