/** The images that have last run on the stored files of a stack's services. The record outlasts a removed service. */
import type { Snapshot, Transaction } from "../store.ts";
import { contentOf, HIDDEN_PREFIX, putRecord, recordID } from "./hidden-secrets.ts";

/** The image that has last run on one service's stored files. Writer: releases, from the tasks' states. */
export interface LastRun {
  readonly service: string;
  /** The image's name, as in the container's spec. */
  readonly image: string;
  /** The content of a pinned image. */
  readonly content?: string;
  /** The volumes and the host's paths with the files. */
  readonly sources: readonly string[];
  /** The version of the task's spec. It is a revision of the store, so it also orders the runs of two services. */
  readonly specVersion: number;
}

export function recordedRunsOf(snapshot: Snapshot, stack: string): readonly LastRun[] {
  const record = snapshot.get("secret", recordID(nameOf(stack)));
  return record === undefined ? [] : (contentOf(record) as readonly LastRun[]);
}

export function putLastRuns(tx: Transaction, stack: string, runs: readonly LastRun[]): void {
  if (runs.length === 0) tx.delete("secret", recordID(nameOf(stack)));
  else putRecord(tx, nameOf(stack), runs);
}

function nameOf(stack: string): string {
  return `${HIDDEN_PREFIX}last-runs~${stack}`;
}
