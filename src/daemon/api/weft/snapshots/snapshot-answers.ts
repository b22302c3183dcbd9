/** The answers of `/weft/snapshots`. Times are in RFC 3339. */
import type { Treatment } from "../../../../manager/snapshots/inventory.ts";

export interface SnapshotStatusAnswer {
  /** The repository's address without its password. Absent while snapshots are disabled. */
  readonly Repository?: string;
  readonly Schedule?: string;
  readonly Next?: string;
  /** The number of volumes that a snapshot takes. */
  readonly Volumes: number;
  /** The volumes that are kept for a service which is removed or does not mount them. A snapshot leaves them out. */
  readonly Unused: readonly string[];
  readonly Last?: SnapshotRunAnswer;
  readonly Restores: readonly RestoreAnswer[];
}

export interface SnapshotRunAnswer {
  readonly ID: string;
  /** The number of the last request before its start. */
  readonly Request: number;
  readonly Volumes: number;
  readonly Bytes: number;
  /** The longest pause. */
  readonly PauseMs: number;
  /** Its problems. Empty if it is complete. */
  readonly Problems: readonly string[];
}

export interface RestoreAnswer {
  readonly ID: string;
  readonly State: "running" | "failed" | "done";
  /** Its step, or its error. */
  readonly Message: string;
  /** Whether its services stay stopped after a failure. */
  readonly IsHalfWritten: boolean;
  /** The snapshots with the files that it replaces. */
  readonly SavedAs: readonly string[];
}

export interface SnapshotsEnabledAnswer extends SnapshotStatusAnswer {
  readonly IsNew: boolean;
  readonly Copies: readonly {
    readonly Volume: string;
    readonly Node: string;
    readonly Treatment: Treatment;
    /** The copy's size. Absent if the node has not measured it. */
    readonly Bytes?: number;
  }[];
  readonly Warnings: readonly string[];
}

export interface SnapshotListAnswer {
  /** This cluster's ID. */
  readonly Cluster: string;
  /** The snapshots, the oldest first. */
  readonly Snapshots: readonly {
    readonly ID: string;
    readonly Time: string;
    readonly Cluster: string;
    readonly Bytes: number;
    readonly Volumes: readonly string[];
    /** What the snapshot lacks: volumes, and "cluster state". */
    readonly Missing: readonly string[];
    /** It has the files that a restore has replaced. */
    readonly IsBeforeRestore: boolean;
  }[];
}

export interface RestorePlanAnswer {
  /** The snapshot's time. */
  readonly Time: string;
  readonly Plan: readonly string[];
  /** The restore's ID, if it has begun, with this request or an earlier one. */
  readonly ID?: string;
}
