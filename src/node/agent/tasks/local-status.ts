/** Holds a task's status on its node. Managers and the agent's files get each change from here. */

import type { Clock } from "../../../base/clock.ts";
import { present } from "../../../base/data/defined.ts";
import type { PortConfig, TaskStatus } from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import type { SecretMask } from "../secret-mask.ts";
import { type FindingsChange, withFindings } from "./task-status.ts";

export interface LocalStatusComponents {
  readonly mask: Pick<SecretMask, "status">;
  readonly clock: Clock;
  readonly onChange: () => void;
}

export class LocalStatus {
  readonly #components: LocalStatusComponents;
  #now: TaskStatus;

  constructor(components: LocalStatusComponents, status: TaskStatus) {
    this.#components = components;
    this.#now = status;
  }

  get now(): TaskStatus {
    return this.#now;
  }

  /** Masks the secrets in the status, and adds the time. */
  set(status: TaskStatus): void {
    const { mask, clock } = this.#components;
    this.#publish({ ...mask.status(status), timestamp: new Date(clock.now()).toISOString() });
  }

  setInterrupted(interrupted: boolean): void {
    const { interrupted: before = false, ...status } = this.#now;
    if (status.state === "running" && interrupted !== before)
      this.set({ ...status, ...present({ interrupted }) });
  }

  /** Keeps the status's time, which users see as the age of the task's state. Known findings cost no report. */
  setFindings(change: FindingsChange): void {
    const next = withFindings(this.#now, change);
    if (!sameValue(next.findings, this.#now.findings)) this.#publish(next);
  }

  setPorts(ports: readonly PortConfig[]): void {
    this.#publish({ ...this.#now, portStatus: { ports } });
  }

  #publish(status: TaskStatus): void {
    this.#now = status;
    this.#components.onChange();
  }
}
