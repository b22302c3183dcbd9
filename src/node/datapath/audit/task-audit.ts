/** Repairs what a task's namespace got when the task started: rules for published ports, routes and programs. */
import { readlinkSync } from "node:fs";
import type { Clock, Timer } from "../../../base/clock.ts";
import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Meters } from "../../../base/metrics/meters.ts";
import { inContainer, type Repair } from "../plan/drifts.ts";
import { DriftLog } from "./drift-log.ts";

/** The pause between two audits of all tasks. */
export const TASK_AUDIT_MS = 30_000;
/** The same for the routing of tasks with NET_ADMIN. Their clients wait this long after a VPN has added routing rules. */
export const REROUTING_AUDIT_MS = 2_000;

export interface TaskAuditComponents {
  readonly clock: Clock;
  readonly log: Logger;
  readonly meters?: Meters | undefined;
}

interface Prepared {
  /** The namespace's link in /proc. */
  readonly namespace: string;
  /** The link's target. It changes if another process gets the task's process ID. */
  readonly identity: string;
  readonly repair: Repair;
  /** The last failure. Equal ones are logged once. */
  failure?: string | undefined;
}

/** Runs for as long as any of its tasks does. */
export class TaskAudit {
  readonly #components: TaskAuditComponents;
  readonly #driftLog: DriftLog;
  readonly #prepared = new Set<Prepared>();
  readonly #pauseMs: number;
  #timer: Timer | undefined;

  constructor(components: TaskAuditComponents, pauseMs: number = TASK_AUDIT_MS) {
    this.#pauseMs = pauseMs;
    this.#components = components;
    this.#driftLog = new DriftLog(components);
  }

  /** `namespace`: the link in /proc of the task's first process. */
  add(namespace: string, repair: Repair): void {
    const identity = identityOf(namespace);
    if (identity === undefined) return;
    this.#prepared.add({ namespace, identity, repair });
    this.#plan();
  }

  #plan(): void {
    if (this.#timer !== undefined || this.#prepared.size === 0) return;
    this.#timer = this.#components.clock.timer("tasks' namespaces", this.#pauseMs, () => {
      void this.#auditAll();
    });
  }

  async #auditAll(): Promise<void> {
    for (const prepared of [...this.#prepared]) {
      if (identityOf(prepared.namespace) === prepared.identity) await this.#audit(prepared);
      else this.#prepared.delete(prepared);
    }
    this.#timer = undefined;
    this.#plan();
  }

  async #audit(prepared: Prepared): Promise<void> {
    const { log, meters } = this.#components;
    const { namespace, identity, repair } = prepared;
    try {
      const drifts = inContainer(namespace, await repair());
      meters?.repairs.add(drifts.length);
      this.#driftLog.add(drifts);
      prepared.failure = undefined;
    } catch (error) {
      const failure = messageOf(error);
      if (identityOf(namespace) !== identity || failure === prepared.failure) return;
      prepared.failure = failure;
      log.warn("cannot repair a task's network namespace", { namespace, error });
    }
  }
}

/** Undefined if the process has ended. */
function identityOf(namespace: string): string | undefined {
  try {
    return readlinkSync(namespace);
  } catch {
    return undefined;
  }
}
