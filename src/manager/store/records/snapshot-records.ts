/** The settings and results of `weft snapshot`, and its restores. Each record is a hidden secret. */
import { canonicalHostPath, overlaps } from "../../../base/disk/host-path.ts";
import type { Service } from "../../../shared/cluster/objects.ts";
import { nextTimeOf } from "../../../shared/cluster/services/schedule-times.ts";
import { isSystemPath } from "../../../shared/cluster/volumes/system-paths.ts";
import type { Change, Snapshot, Transaction } from "../store.ts";
import { contentOf, HIDDEN_PREFIX, putRecord, recordID } from "./hidden-secrets.ts";

const SETTINGS = `${HIDDEN_PREFIX}snapshot~settings`;
const RESULTS = `${HIDDEN_PREFIX}snapshot~results`;
const RESTORES = `${HIDDEN_PREFIX}snapshot~restores`;
const [SETTINGS_ID, RESULTS_ID, RESTORES_ID] = [
  recordID(SETTINGS),
  recordID(RESULTS),
  recordID(RESTORES),
];

export interface RepositoryAccess {
  /** The repository as restic names it. It may contain a password. */
  readonly repository: string;
  readonly password: string;
  /** restic's environment, with the credentials for the storage. */
  readonly variables: Readonly<Record<string, string>>;
}

/** The settings of snapshots. Writer: api. They exist while snapshots are enabled. Times are milliseconds since 1970. */
export interface SnapshotSettings extends RepositoryAccess {
  /** A crontab's expression, in UTC. */
  readonly schedule: string;
  /** When the schedule was set. */
  readonly sinceMs: number;
  /** Counts the calls of `weft snapshot now`. */
  readonly requests: number;
}

/** The results of the last snapshot and of the repository's upkeep. Writer: snapshots. */
export interface SnapshotResults {
  readonly last?: SnapshotRun;
  /** The start of the last snapshot that lacks nothing. */
  readonly completeAtMs?: number;
  /** The last check that has passed. */
  readonly checkedAtMs?: number;
  /** The last attempt at the expiry and the check. */
  readonly upkeepAtMs?: number;
  /** The error of the expiry or the check, while that fails. */
  readonly upkeepError?: string;
}

export interface SnapshotRun {
  readonly id: string;
  readonly startedAtMs: number;
  readonly endedAtMs: number;
  /** The settings' count at its start. */
  readonly requests: number;
  readonly volumes: number;
  readonly bytes: number;
  /** The longest pause. */
  readonly pauseMs: number;
  readonly failures: readonly CopyFailure[];
  /** A failure of the repository or of the cluster's backup. */
  readonly error?: string;
}

export interface CopyFailure {
  readonly volumes: readonly string[];
  readonly nodeID: string;
  readonly node: string;
  readonly services: readonly string[];
  readonly reason: string;
  readonly tooLarge?: "for the pause" | "for the disk";
}

/** A replica with its slot, or another user of a copy: a global service, a reader, or a job without a claim. */
export interface CopyUser {
  readonly service: string;
  readonly slot?: number;
}

export interface RestoredCopy {
  readonly volume: string;
  /** The archive in the repository. */
  readonly source: { readonly resticID: string; readonly file: string };
  readonly nodeID: string;
  readonly users: readonly CopyUser[];
  /** The labels for a volume that the node has to create. */
  readonly labels: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
}

/** One restore of a stack or service. Writer: api, which begins it; snapshots from then on. */
export interface Restore {
  readonly id: string;
  /** The stack or service that the user has named. */
  readonly name: string;
  readonly snapshotID: string;
  readonly copies: readonly RestoredCopy[];
  /** The services that mount one of the volumes, and have their own files on other nodes. */
  readonly spared: readonly string[];
  /** The copies that may be half written, by this restore or by an earlier attempt. */
  readonly written: readonly Pick<RestoredCopy, "volume" | "nodeID">[];
  /** This record comes from a backup of the store. The written copies may be whole, and have newer data. */
  readonly isDoubted?: true;
  /** The snapshots with the files that it replaces. */
  readonly savedAs: readonly string[];
  readonly state:
    | { readonly kind: "running"; readonly step: string }
    | { readonly kind: "failed"; readonly error: string }
    | { readonly kind: "done" };
}

function read(snapshot: Snapshot, id: string): object | undefined {
  const secret = snapshot.get("secret", id);
  return secret && contentOf(secret);
}

export function snapshotSettings(snapshot: Snapshot): SnapshotSettings | undefined {
  return read(snapshot, SETTINGS_ID) as SnapshotSettings | undefined;
}

export function putSnapshotSettings(tx: Transaction, settings: SnapshotSettings): void {
  putRecord(tx, SETTINGS, settings);
}

export function deleteSnapshotSettings(tx: Transaction): void {
  tx.delete("secret", SETTINGS_ID);
  tx.delete("secret", RESULTS_ID);
}

export function snapshotResults(snapshot: Snapshot): SnapshotResults {
  return read(snapshot, RESULTS_ID) ?? {};
}

export function putSnapshotResults(tx: Transaction, results: SnapshotResults): void {
  putRecord(tx, RESULTS, results);
}

/** The schedule's first time that no snapshot has followed. */
export function scheduledMs({ schedule, sinceMs }: SnapshotSettings, { last }: SnapshotResults) {
  return nextTimeOf(schedule, () => 0, Math.max(sinceMs, last?.startedAtMs ?? 0));
}

export function restoresIn(snapshot: Snapshot): readonly Restore[] {
  return (read(snapshot, RESTORES_ID) as readonly Restore[] | undefined) ?? [];
}

export function putRestores(tx: Transaction, restores: readonly Restore[]): void {
  putRecord(tx, RESTORES, restores);
}

export function changesRestores({ object }: Change): boolean {
  return object.id === RESTORES_ID;
}

export function changesSnapshotSettings({ object }: Change): boolean {
  return object.id === SETTINGS_ID;
}

/** The restores that run, or have failed with half written files. */
export function unfinishedRestores(snapshot: Snapshot): readonly Restore[] {
  return restoresIn(snapshot).filter(
    ({ state, written }) =>
      state.kind === "running" || (state.kind === "failed" && written.length > 0),
  );
}

/** The volumes and bound paths that restores are writing. Nodes look into them, so their new files are known at once. */
export function restoredVolumes(snapshot: Snapshot): readonly string[] {
  return unfinishedRestores(snapshot).flatMap(({ written }) => written.map((it) => it.volume));
}

/**
 * The restore that keeps the service without tasks. This hold is no part of the spec, so no deploy or rollback lifts it.
 * It also applies to a service that is created meanwhile.
 */
export function restoreHolding(snapshot: Snapshot, service: Service): Restore | undefined {
  return unfinishedRestores(snapshot).find((restore) => holds(restore, service));
}

export function holds({ copies, spared }: Pick<Restore, "copies" | "spared">, service: Service) {
  const { name } = service.spec;
  const isUser = ({ volume, users }: RestoredCopy) =>
    users.some((user) => user.service === name) || reaches(service, volume);
  return !spared.includes(name) && copies.some(isUser);
}

/** Whether the service mounts the volume by its name, or a path with some of its files. */
export function reaches({ spec }: Service, volume: string): boolean {
  return (spec.taskTemplate?.containerSpec?.mounts ?? []).some(({ type, source = "" }) =>
    type === "bind"
      ? !isSystemPath(source) && overlaps(canonicalHostPath(source), volume)
      : source === volume,
  );
}
