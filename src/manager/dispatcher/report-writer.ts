/**
 * Writes the nodes' reports to the store. Reports that arrive during a transaction share the next one. Each node has a
 * budget of transactions. Beyond it its reports wait, and only the last status of each task is kept. A node can change only
 * its own tasks.
 */

import { setImmediate } from "node:timers/promises";
import { type Clock, delay, type Timer } from "../../base/clock.ts";
import { defined, present } from "../../base/data/defined.ts";
import { isTemporary } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import {
  isTaskStateAtLeast,
  type NodeDescription,
  type PortConfig,
  type PortProblem,
  type Task,
  type TaskStatus,
} from "../../shared/cluster/objects.ts";
import { portKey } from "../../shared/mesh/mesh.ts";
import type { RefusedStatus, TaskStatusUpdate } from "../../shared/protocol/assignment.ts";
import { takeReport } from "../local-volumes/copy-reports.ts";
import { batchesOf } from "../store/batches.ts";
import type { Store, Transaction } from "../store/store.ts";
import { statusOfReachable, withDescription } from "./nodes/node-writes.ts";

/** A transaction with this many statuses takes no further node. The others follow in the next one. */
const STATUSES_PER_TRANSACTION_MAX = 2_000;
/** Each node may write so many parts a second, each of so many statuses and port conflicts. */
const PARTS_PER_SECOND = 20;
const STATUSES_PER_PART = 250;
/** The budget of a node that was quiet: enough for a rollout, or for the reports at the start of a session. */
const PARTS_MAX = 60;
/** A failed write, as on a full disk, is repeated after this. */
const RETRY_MS = 1_000;

export interface NodeReport {
  /** From the session's certificate, never from the message. */
  readonly nodeID: string;
  readonly statuses: readonly TaskStatusUpdate[];
  /** Statuses that could not be read. */
  readonly refused?: readonly RefusedStatus[];
  readonly portProblems?: readonly PortProblem[];
  readonly description?: NodeDescription;
}

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Reports of one node that are not written yet. */
interface Pending {
  readonly statuses: Map<string, TaskStatusUpdate>;
  portProblems?: readonly PortProblem[];
  description?: NodeDescription;
  readonly waiters: Waiter[];
}

/** A node's budget: `parts` at the time `at`. It grows with time. */
interface Budget {
  readonly parts: number;
  readonly at: number;
}

export interface ReportWriterComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ReportWriter {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  /** By node, the oldest report first, so that every node has its turn. */
  readonly #pending = new Map<string, Pending>();
  /** Only for nodes that reported lately. */
  readonly #budgets = new Map<string, Budget>();
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  readonly #stopping = new AbortController();

  constructor(components: ReportWriterComponents) {
    this.#store = components.store;
    this.#clock = components.clock;
    this.#log = components.log;
  }

  /**
   * Resolves when the report is durable, refused, or replaced by a later durable one. On a full disk it waits for room.
   * Rejects if the node must repeat it.
   */
  submit(report: NodeReport): Promise<void> {
    return new Promise((resolve, reject) => {
      const pending = this.#pending.get(report.nodeID) ?? nothingPending();
      this.#merge(pending, report);
      pending.waiters.push({ resolve, reject });
      this.#pending.set(report.nodeID, pending);
      this.#wake();
    });
  }

  /** Resolves when no transaction runs. Reports that wait for their node's budget are left. */
  async idle(): Promise<void> {
    await this.#running;
  }

  /** Drops waiting reports. Their nodes repeat them. */
  stop(): Promise<void> {
    this.#stopping.abort();
    this.#timer?.cancel();
    this.#pending.clear();
    return this.idle();
  }

  /** Keeps only valid reports, so that no more can wait than a node has tasks. */
  #merge(pending: Pending, report: NodeReport): void {
    const refused = [...(report.refused ?? [])];
    const view = this.#store.view();
    for (const update of report.statuses) {
      const task = view.get("task", update.taskID);
      const refusal = refusalOf(task, report.nodeID, update);
      if (refusal === "unknown") continue;
      if (refusal !== undefined) {
        refused.push(refusal);
        continue;
      }
      const known = pending.statuses.get(update.taskID);
      pending.statuses.set(update.taskID, newer(known, withOwnPorts(task, update)));
    }
    if (report.portProblems !== undefined) pending.portProblems = report.portProblems;
    if (report.description !== undefined) pending.description = report.description;
    const [first] = refused;
    if (first === undefined) return;
    this.#log.warn(first.reason, {
      nodeID: report.nodeID,
      service: view.get("task", first.taskID)?.serviceAnnotations.name,
      taskID: first.taskID,
      count: refused.length,
    });
  }

  #wake(): void {
    this.#timer?.cancel();
    this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    // On the next turn of the event loop, so that reports of several sockets share a transaction.
    await setImmediate();
    for (let batch = this.#take(); batch.length > 0; batch = this.#take()) {
      await this.#write(batch);
    }
    this.#running = undefined;
    this.#armTimer();
  }

  /** The next transaction: all nodes with a report and some budget left. */
  #take(): readonly (readonly [string, Pending])[] {
    const batch: [string, Pending][] = [];
    const now = this.#clock.monotonic();
    let statuses = 0;
    for (const [nodeID, pending] of this.#pending) {
      if (statuses >= STATUSES_PER_TRANSACTION_MAX) break;
      const parts = this.#partsOf(nodeID, now);
      if (parts < 1) continue;
      const length = pending.statuses.size + (pending.portProblems?.length ?? 0);
      const cost = Math.max(1, length / STATUSES_PER_PART);
      this.#budgets.set(nodeID, { parts: parts - cost, at: now });
      this.#pending.delete(nodeID);
      batch.push([nodeID, pending]);
      statuses += pending.statuses.size;
    }
    return batch;
  }

  #partsOf(nodeID: string, now: number): number {
    const budget = this.#budgets.get(nodeID);
    if (budget === undefined) return PARTS_MAX;
    const parts = budget.parts + ((now - budget.at) / 1_000) * PARTS_PER_SECOND;
    if (parts < PARTS_MAX) return parts;
    this.#budgets.delete(nodeID);
    return PARTS_MAX;
  }

  /** Fires when the first node has budget again. */
  #armTimer(): void {
    const now = this.#clock.monotonic();
    const lacks = [...this.#pending.keys()].map((nodeID) => 1 - this.#partsOf(nodeID, now));
    if (lacks.length === 0) return;
    const delayMs = Math.ceil((Math.max(0, Math.min(...lacks)) / PARTS_PER_SECOND) * 1_000);
    this.#timer = this.#clock.timer("reports", delayMs, () => this.#wake());
  }

  async #write(batch: readonly (readonly [string, Pending])[]): Promise<void> {
    try {
      for (const reports of this.#transactionsOf(batch)) {
        await this.#whenWritable((tx) => {
          for (const report of reports) writeReport(tx, report);
        });
      }
      for (const [, { waiters }] of batch) for (const { resolve } of waiters) resolve();
    } catch (error) {
      if (this.#stopping.signal.aborted) return;
      this.#log.error("reports not stored", { error, nodes: batch.length });
      for (const [, { waiters }] of batch) for (const { reject } of waiters) reject(error);
    }
  }

  /** Splits the reports by the size of the objects that they change. A status is small, but its whole task is written. */
  #transactionsOf(batch: readonly (readonly [string, Pending])[]): Iterable<readonly NodeReport[]> {
    const view = this.#store.view();
    const reports = batch.flatMap(([nodeID, pending]): NodeReport[] => {
      const { statuses, waiters: _, ...rest } = pending;
      const ofTasks = [...statuses.values()].map((status) => ({ nodeID, statuses: [status] }));
      return [...ofTasks, { nodeID, statuses: [], ...rest }];
    });
    const changed = (report: NodeReport) => {
      const [status] = report.statuses;
      return [report, status && view.get("task", status.taskID)];
    };
    return batchesOf(reports, changed, STATUSES_PER_TRANSACTION_MAX);
  }

  /** A full disk costs no node its session. The store logs the cause. */
  async #whenWritable(write: (tx: Transaction) => void): Promise<void> {
    for (;;) {
      try {
        return await this.#store.update(write);
      } catch (error) {
        if (!isTemporary(error)) throw error;
        await delay(this.#clock, "reports again", RETRY_MS, this.#stopping.signal);
      }
    }
  }
}

function nothingPending(): Pending {
  return { statuses: new Map(), waiters: [] };
}

/** Writes what a node may write. A false report cannot change other tasks, earlier states or desired states. */
function writeReport(tx: Transaction, report: NodeReport): void {
  for (const update of report.statuses) {
    const task = tx.get("task", update.taskID);
    if (task === undefined || refusalOf(task, report.nodeID, update) !== undefined) continue;
    if (!isForward(task.status, update.status)) continue;
    tx.put("task", { ...task, status: update.status });
  }
  const node = tx.get("node", report.nodeID);
  const { portProblems, description } = report;
  if (node !== undefined && (portProblems !== undefined || description !== undefined)) {
    const reported = {
      ...withDescription(node, description),
      ...defined({ portProblems }),
    };
    // The status changes only with the Engine's problem. The node may have left or died since its report.
    const { runtimeProblem } = node.description ?? {};
    const isAsBefore = reported.description?.runtimeProblem === runtimeProblem;
    const status = isAsBefore ? node.status : statusOfReachable(reported);
    tx.put("node", { ...reported, status });
    if (description !== undefined) takeReport(tx, node, description);
  }
}

/** `unknown`: the orchestrator has removed the task meanwhile. */
function refusalOf(
  task: Task | undefined,
  nodeID: string,
  { taskID }: TaskStatusUpdate,
): RefusedStatus | "unknown" | undefined {
  if (task === undefined) return "unknown";
  if (task.nodeID === nodeID) return undefined;
  return { taskID, reason: "a node reported on a task that is not its own" };
}

/**
 * Keeps only ports that the task has. All nodes get them and other services avoid them, so a node must not be able to claim
 * all ports. A port that was served over IPv6 earlier stays: it may have connections, and may be published again.
 */
function withOwnPorts(task: Task | undefined, update: TaskStatusUpdate): TaskStatusUpdate {
  const { portStatus, ipv6Ports, ...status } = update.status;
  if (portStatus === undefined && ipv6Ports === undefined) return update;
  const own = task?.endpoint?.ports ?? [];
  const ports = publishedOf(own, portStatus?.ports ?? []);
  const named = new Set(ipv6Ports);
  const known = new Set([...own.map(targetKey), ...(task?.status.ipv6Ports ?? [])]);
  const served = [...known].filter((key) => named.has(key)).sort();
  return {
    ...update,
    status: {
      ...status,
      ...defined({ portStatus: portStatus && { ports } }),
      ...present({ ipv6Ports: served }),
    },
  };
}

/**
 * A task's host-mode ports with their published numbers. Each appears once, with the number from its service if there is
 * one.
 */
function publishedOf(
  own: readonly PortConfig[],
  reported: readonly PortConfig[],
): readonly PortConfig[] {
  const taken = new Set<PortConfig>();
  return own.flatMap((port) => {
    if (port.publishMode !== "host") return [];
    const { publishedPort: wanted } = port;
    const found = reported.find(
      (one) =>
        !taken.has(one) &&
        one.publishMode === "host" &&
        targetKey(one) === targetKey(port) &&
        (wanted ?? one.publishedPort) === one.publishedPort,
    );
    if (found?.publishedPort === undefined) return [];
    taken.add(found);
    return [{ ...port, publishedPort: found.publishedPort }];
  });
}

function targetKey({ protocol, targetPort }: PortConfig): string {
  return portKey(protocol, targetPort);
}

/** The later of two statuses, unless it goes back. */
function newer(before: TaskStatusUpdate | undefined, after: TaskStatusUpdate): TaskStatusUpdate {
  return before !== undefined && !isForward(before.status, after.status) ? before : after;
}

/** States only move forward. Within a state the last report counts, since a node's reports arrive in order. */
function isForward(before: TaskStatus, after: TaskStatus): boolean {
  return isTaskStateAtLeast(after.state, before.state);
}
