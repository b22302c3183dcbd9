/** A model of the nodes. It pulls images, starts and stops programs, and reports the tasks' states. */

import type { Clock } from "../../../src/base/clock.ts";
import { present } from "../../../src/base/data/defined.ts";
import { takeReport } from "../../../src/manager/local-volumes/copy-reports.ts";
import type { Snapshot, Transaction } from "../../../src/manager/store/store.ts";
import { NODE_FEATURES } from "../../../src/shared/cluster/nodes/node-features.ts";
import {
  type CopyRecord,
  type EncodedRecord,
  isTaskStateAtLeast,
  isTerminal,
  type Node,
  type Task,
  type TaskSpec,
  type TaskState,
} from "../../../src/shared/cluster/objects.ts";
import { isWanted } from "../../../src/shared/cluster/tasks/task-lifecycle.ts";
import {
  asMissing,
  contentOf,
  withWriter,
} from "../../../src/shared/cluster/volumes/copy-records.ts";
import { followedVolumesOf } from "../../../src/shared/cluster/volumes/local-volumes.ts";
import { decodeRecords, encodeRecord } from "../../../src/shared/cluster/volumes/record-format.ts";
import { DATA } from "./shapes.ts";

export const NODE_IDS = ["n1", "n2", "n3"];

const SECONDS = { pull: 2, start: 3, failedCheck: 8, shortLife: 9, job: 12, stop: 1, reboot: 60 };

/** `missing` is in no registry, `sick` never passes its health check, and `shortLived` exits after the default monitor. */
export function isBad(image: string): boolean {
  return ["missing", "sick", "shortLived"].includes(image);
}

export function imageOf({ containerSpec }: TaskSpec): string {
  return containerSpec.image;
}

export interface NodeChange {
  readonly availability?: Node["spec"]["availability"];
  readonly state?: Node["status"]["state"];
}

export class Hosts {
  /** The tasks whose program is alive. The store may differ. */
  readonly programs = new Map<string, Task>();
  /** The tasks whose program was ended from outside, with its host or its Engine. */
  readonly interrupted = new Set<string>();
  /** The rows in each node's copy of the volume. */
  readonly volumes = new Map<string, Set<number>>();
  /** The time at which each rebooting host is back. */
  readonly reboots = new Map<string, number>();
  readonly withoutDataDisk = new Set<string>();
  /** Each node's records of its copies. A copy's identity is its place among `#copies`. */
  readonly records = new Map<string, readonly CopyRecord[]>();
  readonly #copies: Set<number>[] = [];
  readonly #sinceMs = new Map<string, number>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  change(tx: Transaction, id: string, { availability, state }: NodeChange): void {
    const node = tx.get("node", id);
    if (node?.description === undefined) throw new Error(`unknown node ${id}`);
    if (state === "ready") this.reboots.delete(id);
    const { isShuttingDown: _before, ...description } = node.description;
    const isSilent = (state ?? node.status.state) === "down";
    const localVolumes = this.volumes.has(id) ? [DATA.source] : [];
    tx.put("node", {
      ...node,
      spec: { ...node.spec, availability: availability ?? node.spec.availability },
      status: { ...node.status, state: state ?? node.status.state },
      description: {
        ...description,
        ...(isSilent ? {} : { localVolumes, features: NODE_FEATURES }),
        ...present({ isShuttingDown: this.reboots.has(id) }),
      },
    });
    if (!isSilent) takeReport(tx, node, { copyRecords: this.recordsOf(id) });
    if (state === "down") this.interrupt(id);
  }

  recordsOf(id: string): readonly EncodedRecord[] {
    return (this.records.get(id) ?? [])
      .map((record) =>
        record.identity === this.#identityOn(id)
          ? { ...record, state: { kind: contentOf(record) } }
          : asMissing(record, this.#diskOn(id)),
      )
      .map(encodeRecord);
  }

  #diskOn(id: string): string {
    return this.withoutDataDisk.has(id) ? "system" : "data";
  }

  #identityOn(id: string): string {
    const rows = this.volumes.get(id);
    if (rows === undefined) return "none";
    if (!this.#copies.includes(rows)) this.#copies.push(rows);
    return String(this.#copies.indexOf(rows));
  }

  /** The daemon reports the end of its tasks before the host is down. */
  reboot(tx: Transaction, id: string): void {
    this.reboots.set(id, this.#clock.now() + SECONDS.reboot * 1_000);
    const ending = tx.tasksOfNode(id).filter((task) => this.programs.has(task.id));
    this.change(tx, id, { state: "down" });
    for (const task of ending) this.report(tx, task, isWanted(task) ? "failed" : "shutdown");
  }

  hasBooted(id: string): boolean {
    return (this.reboots.get(id) ?? Number.POSITIVE_INFINITY) <= this.#clock.now();
  }

  interrupt(nodeID: string): void {
    for (const task of this.programs.values()) {
      if (task.nodeID !== nodeID) continue;
      this.programs.delete(task.id);
      this.interrupted.add(task.id);
    }
  }

  hasReports(snapshot: Snapshot): boolean {
    return snapshot.list("task").some((task) => this.#next(snapshot, task) !== undefined);
  }

  reportAll(tx: Transaction): void {
    for (const task of tx.list("task")) {
      const state = this.#next(tx, task);
      if (state !== undefined) this.report(tx, task, state);
    }
  }

  report(tx: Transaction, task: Task, state: TaskState): void {
    const { id, nodeID = "" } = task;
    const interrupted = this.interrupted.has(id);
    const hasExited = isTerminal(state) && (this.programs.delete(id) || interrupted);
    const containerStatus = hasExited ? { exitCode: state === "failed" ? 1 : 0 } : undefined;
    const timestamp = new Date(this.#clock.now()).toISOString();
    const status = {
      ...task.status,
      state,
      timestamp,
      ...present({ containerStatus, interrupted }),
    };
    tx.put("task", { ...task, status });
    if (state === "starting") this.programs.set(id, task);
    const hasContainer = state === "ready" || state === "starting";
    if (hasContainer && task.spec.containerSpec.mounts?.length && !this.volumes.has(nodeID)) {
      this.volumes.set(nodeID, new Set());
      this.change(tx, nodeID, {});
    }
    if (state === "starting" && followedVolumesOf(task).some(({ isWritten }) => isWritten)) {
      const copy = {
        volume: DATA.source,
        identity: this.#identityOn(nodeID),
        disk: this.#diskOn(nodeID),
        generation: id,
      };
      this.records.set(nodeID, withWriter(decodeRecords(this.recordsOf(nodeID)), task, copy));
      this.change(tx, nodeID, {});
    }
  }

  #next(snapshot: Snapshot, task: Task): TaskState | undefined {
    const { state } = task.status;
    if (isTerminal(state) || !isTaskStateAtLeast(state, "assigned")) return undefined;
    if (snapshot.get("node", task.nodeID ?? "")?.status.state !== "ready") return undefined;
    if (this.interrupted.has(task.id)) return isWanted(task) ? "failed" : "shutdown";
    const [key, nowMs] = [`${task.id} ${state} ${isWanted(task)}`, this.#clock.now()];
    const sinceMs = this.#sinceMs.get(key) ?? nowMs;
    this.#sinceMs.set(key, sinceMs);
    const after = (seconds: number, next: TaskState) =>
      nowMs - sinceMs >= seconds * 1_000 ? next : undefined;
    const image = imageOf(task.spec);
    if (!isWanted(task)) return after(this.programs.has(task.id) ? SECONDS.stop : 0, "shutdown");
    if (state === "assigned") return "preparing";
    if (task.requiredVolumes !== undefined && !this.volumes.has(task.nodeID ?? ""))
      return undefined;
    if (state === "preparing")
      return after(SECONDS.pull, image === "missing" ? "rejected" : "ready");
    if (state === "ready") return task.desiredState === "running" ? "starting" : undefined;
    if (image === "sick") return after(SECONDS.failedCheck, "failed");
    if (state === "starting") return after(SECONDS.start, "running");
    if (image === "shortLived") return after(SECONDS.shortLife, "failed");
    return task.jobIteration === undefined ? undefined : after(SECONDS.job, "complete");
  }
}
