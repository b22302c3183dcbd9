/** Remembers nodes where a service's tasks keep failing, or whose Engine may be stopping. They are used last. */

import type { Task } from "../../shared/cluster/objects.ts";
import { containerOptionsOf } from "../../shared/cluster/tasks/container-labels.ts";

/** A node with this many failures of a service within the window is used only if no other is suitable. */
export const FAILURES_MAX = 5;
export const FAILURE_WINDOW_MS = 5 * 60_000;
/**
 * When an Engine or a host is stopped, its tasks end one after another. The emptier node would otherwise be chosen for
 * their successors. A restarted Engine is back within this time.
 */
export const INTERRUPTION_WINDOW_MS = 20_000;

/** Nodes cannot report GPUs and CDI devices in advance. A node where a task has lacked one is avoided this long. */
export const LACKING_WINDOW_MS = 24 * 3_600_000;

export class RecentFailures {
  readonly #times = new Map<string, number[]>();
  /** By node, when one of its tasks was last stopped from outside the cluster. */
  readonly #interruptions = new Map<string, number>();
  /** By service, node and devices, when a task last lacked a device. An update does not reset it, or it would fail there. */
  readonly #lacking = new Map<string, number>();

  /** Keeps only the newest FAILURES_MAX, since more would not change the result. */
  record(task: Task, nowMs: number): void {
    if (task.nodeID === undefined) return;
    const key = keyOf(task, task.nodeID);
    const times = [...(this.#times.get(key) ?? []), nowMs].slice(-FAILURES_MAX);
    this.#times.set(key, times);
    if (task.status.interrupted === true) this.#interruptions.set(task.nodeID, nowMs);
    const hasOptions = containerOptionsOf(task.spec.containerSpec) !== undefined;
    if (hasOptions && task.status.findings?.missing === "device") {
      this.#lacking.set(lackingKeyOf(task, task.nodeID), nowMs);
    }
  }

  lacksDevice(task: Task, nodeID: string): boolean {
    return this.#lacking.size > 0 && this.#lacking.has(lackingKeyOf(task, nodeID));
  }

  count(task: Task, nodeID: string, nowMs: number): number {
    const interruptedAt = this.#interruptions.get(nodeID) ?? Number.NEGATIVE_INFINITY;
    if (interruptedAt > nowMs - INTERRUPTION_WINDOW_MS) return FAILURES_MAX;
    const times = this.#times.get(keyOf(task, nodeID)) ?? [];
    return times.filter((time) => time > nowMs - FAILURE_WINDOW_MS).length;
  }

  /** Removes old entries, which limits the memory. */
  prune(nowMs: number): void {
    for (const [key, times] of this.#times) {
      if ((times.at(-1) ?? 0) <= nowMs - FAILURE_WINDOW_MS) this.#times.delete(key);
    }
    for (const [nodeID, at] of this.#interruptions) {
      if (at <= nowMs - INTERRUPTION_WINDOW_MS) this.#interruptions.delete(nodeID);
    }
    for (const [key, at] of this.#lacking) {
      if (at <= nowMs - LACKING_WINDOW_MS) this.#lacking.delete(key);
    }
  }
}

/** A new spec begins without failures. */
function keyOf(task: Task, nodeID: string): string {
  return `${task.serviceID}/${task.specVersion.index}/${nodeID}`;
}

/** A corrected name of a device begins without failures. */
function lackingKeyOf({ serviceID, spec: { containerSpec } }: Task, nodeID: string): string {
  const { devices, gpus } = containerOptionsOf(containerSpec) ?? {};
  return JSON.stringify([serviceID, nodeID, devices, gpus]);
}
