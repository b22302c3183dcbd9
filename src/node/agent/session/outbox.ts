/**
 * Reports for the managers: the newest status of each task and the newest value of everything else. Each stays until a
 * manager has acknowledged it, over any number of sessions. Pure.
 */

import { defined } from "../../../base/data/defined.ts";
import type { NodeDescription, PortProblem } from "../../../shared/cluster/objects.ts";
import {
  type PeerProblem,
  STATUSES_PER_REPORT_MAX,
  type TaskStatusUpdate,
} from "../../../shared/protocol/assignment.ts";
import { encodeDescription } from "../../../shared/protocol/wire/objects.ts";
import {
  encodePeerProblems,
  encodePortProblems,
  encodeStatus,
} from "../../../shared/protocol/wire/status.ts";

/** Unacknowledged reports. At the bound, further changes wait and share the next report. */
const REPORTS_IN_FLIGHT_MAX = 4;

export interface OutgoingReport {
  readonly sequence: number;
  readonly statuses: readonly TaskStatusUpdate[];
  readonly applied?: number;
  readonly thumbprint?: string;
  readonly portProblems?: readonly PortProblem[];
  readonly peerProblems?: readonly PeerProblem[];
  readonly description?: NodeDescription;
}

interface Kept<T> {
  readonly value: T;
  /** The report that carried it in this session. Absent if none did. */
  sentIn: number | undefined;
}

/** Reports of which only the newest counts. */
type Latest = Omit<OutgoingReport, "sequence" | "statuses">;

export class SessionOutbox {
  readonly #statuses = new Map<string, Kept<TaskStatusUpdate>>();
  readonly #latest = new Map<keyof Latest, Kept<Latest[keyof Latest]>>();
  #sequence = 0;
  #acknowledged = 0;

  putStatus(value: TaskStatusUpdate): void {
    this.#statuses.set(value.taskID, { value, sentIn: undefined });
  }

  /** Replaces the last value. */
  put<What extends keyof Latest>(what: What, value: NonNullable<Latest[What]>): void {
    this.#latest.set(what, { value, sentIn: undefined });
  }

  /**
   * A new session: everything unacknowledged is sent again. The exception is the confirmation of a mesh, because it belongs
   * to the mesh of the last session.
   */
  restart(): void {
    this.#sequence = 0;
    this.#acknowledged = 0;
    this.#latest.delete("applied");
    for (const kept of [...this.#statuses.values(), ...this.#latest.values()]) {
      kept.sentIn = undefined;
    }
  }

  /** The next report. Undefined if there is nothing to report, or too much is unacknowledged. */
  take(): OutgoingReport | undefined {
    if (this.#sequence - this.#acknowledged >= REPORTS_IN_FLIGHT_MAX) return undefined;
    const statuses = [...this.#statuses.values()]
      .filter(({ sentIn }) => sentIn === undefined)
      .slice(0, STATUSES_PER_REPORT_MAX);
    const latest = [...this.#latest].filter(([, { sentIn }]) => sentIn === undefined);
    if (statuses.length + latest.length === 0) return undefined;
    const sequence = ++this.#sequence;
    for (const kept of statuses) kept.sentIn = sequence;
    for (const [, kept] of latest) kept.sentIn = sequence;
    return {
      sequence,
      statuses: statuses.map(({ value }) => value),
      ...(Object.fromEntries(latest.map(([what, { value }]) => [what, value])) as Latest),
    };
  }

  /** A manager has stored all reports up to this one. */
  acknowledge(sequence: number): void {
    this.#acknowledged = Math.max(this.#acknowledged, sequence);
    for (const all of [this.#statuses, this.#latest] as Map<string, Kept<unknown>>[]) {
      for (const [key, { sentIn }] of all) {
        if (sentIn !== undefined && sentIn <= sequence) all.delete(key);
      }
    }
  }
}

export function encodeReport(report: OutgoingReport) {
  const { sequence, statuses, applied, portProblems, peerProblems, description } = report;
  return {
    sequence,
    statuses: statuses.map(encodeStatus),
    ...defined({
      appliedRevision: applied === undefined ? undefined : BigInt(applied),
      thumbprint: report.thumbprint,
      portProblems: portProblems && encodePortProblems(portProblems),
      peerProblems: peerProblems && encodePeerProblems(peerProblems),
      description: description && encodeDescription(description),
    }),
  };
}
