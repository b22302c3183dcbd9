/** `/weft/snapshots`: the state of snapshots, their list, and the request for one. No answer has a credential. */
import { defined } from "../../../../base/data/defined.ts";
import { ConflictError, NotFoundError, UnavailableError } from "../../../../base/errors.ts";
import { failureText, fixOf } from "../../../../manager/causes/snapshot-causes.ts";
import { volumeOfFile } from "../../../../manager/snapshots/catalog.ts";
import { inventory, isMethod } from "../../../../manager/snapshots/inventory.ts";
import type { Job } from "../../../../manager/snapshots/node-files.ts";
import { archivesFor, lackedBy } from "../../../../manager/snapshots/plan-restore.ts";
import { shownRepository } from "../../../../manager/snapshots/repository.ts";
import { findCluster } from "../../../../manager/store/queries/finders.ts";
import {
  putSnapshotSettings,
  type RepositoryAccess,
  restoresIn,
  type SnapshotRun,
  type SnapshotSettings,
  scheduledMs,
  snapshotResults,
  snapshotSettings,
} from "../../../../manager/store/records/snapshot-records.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import type { Service } from "../../../../shared/cluster/objects.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireLeader, requireManager } from "../../request/manager.ts";
import { servicesNamed } from "../reports/why-scope.ts";
import type {
  SnapshotListAnswer,
  SnapshotRunAnswer,
  SnapshotStatusAnswer,
} from "./snapshot-answers.ts";

/** The time after which restic is ended, because its newer versions try a dead server for a quarter of an hour. */
const REPOSITORY_MS_MAX = 120_000;

export function getSnapshotStatus({ context }: ApiCall): Answer {
  return { status: 200, body: statusOf(requireManager(context).store.view()) };
}

export function statusOf(snapshot: Snapshot): SnapshotStatusAnswer {
  const [settings, results] = [snapshotSettings(snapshot), snapshotResults(snapshot)];
  const copies = inventory(snapshot);
  const unused = copies.filter(({ treatment }) => treatment === "unused");
  return {
    ...defined({
      Repository: settings && shownRepository(settings.repository),
      Schedule: settings?.schedule,
      Next: settings && new Date(scheduledMs(settings, results)).toISOString(),
      Last: results.last && encodeRun(results.last),
    }),
    Volumes: copies.filter(({ treatment }) => isMethod(treatment)).length,
    Unused: [...new Set(unused.map(({ volume }) => volume))],
    Restores: restoresIn(snapshot).map(({ id, state, written, savedAs }) => ({
      ID: id,
      State: state.kind,
      Message: state.kind === "running" ? state.step : state.kind === "failed" ? state.error : "",
      IsHalfWritten: written.length > 0,
      SavedAs: savedAs,
    })),
  };
}

function encodeRun(run: SnapshotRun): SnapshotRunAnswer {
  const failures = run.failures.map((failure) => `${failureText(failure)}. ${fixOf(failure)}`);
  return {
    ID: run.id,
    Request: run.requests,
    Volumes: run.volumes,
    Bytes: run.bytes,
    PauseMs: run.pauseMs,
    Problems: run.error === undefined ? failures : [run.error, ...failures],
  };
}

export async function postSnapshot({ context }: ApiCall): Promise<Answer> {
  const Request = await requireLeader(context).store.update((tx) => {
    const settings = requireSettings(tx);
    putSnapshotSettings(tx, { ...settings, requests: settings.requests + 1 });
    return settings.requests + 1;
  });
  return { status: 200, body: { Request } };
}

/** Lists the repository's snapshots. With `name`, only the snapshots and volumes of that stack or service. */
export async function listSnapshots(call: ApiCall): Promise<Answer> {
  const snapshot = requireLeader(call.context).store.view();
  const name = call.query.get("name");
  const services = name === null ? undefined : servicesToRestore(snapshot, name);
  const all = await withRepository(call, requireSettings(snapshot), (it) => it.repository.list());
  const rows = all.flatMap((saved) => {
    const request = services && { name: name ?? "", services, saved };
    const copies = request ? archivesFor(request) : saved.copies;
    if (request !== undefined && copies.length === 0) return [];
    const missing = request
      ? lackedBy(request)
      : saved.missing.map((file) => volumeOfFile(file) ?? "cluster state");
    return {
      ID: saved.id,
      Time: new Date(saved.timeMs).toISOString(),
      Cluster: saved.cluster,
      Bytes: copies.reduce((sum, { bytes }) => sum + bytes, 0),
      Volumes: [...new Set(copies.map(({ volume }) => volume))].sort(),
      Missing: [...new Set(missing)],
      IsBeforeRestore: saved.kind === "replaced",
    };
  });
  const body: SnapshotListAnswer = { Cluster: findCluster(snapshot)?.id ?? "", Snapshots: rows };
  return { status: 200, body };
}

/** As `servicesNamed`. The error has the fix for a stack that was removed, or lost with its cluster. */
export function servicesToRestore(snapshot: Snapshot, name: string): readonly Service[] {
  try {
    return servicesNamed(snapshot, name);
  } catch (cause) {
    if (!(cause instanceof NotFoundError)) throw cause;
    const sentence = cause.message.replace(/[^.?]$/, "$&.");
    throw new NotFoundError(`${sentence} To restore a removed stack, deploy it first`, { cause });
  }
}

export function requireSettings(snapshot: Snapshot): SnapshotSettings {
  const settings = snapshotSettings(snapshot);
  if (settings !== undefined) return settings;
  throw new ConflictError("the cluster has no repository: run 'weft snapshot enable' first");
}

/** Runs the work on the leader. It ends with the request. */
export async function withRepository<T>(
  { context, signal }: ApiCall,
  access: RepositoryAccess,
  work: (job: Job) => Promise<T>,
): Promise<T> {
  const manager = requireLeader(context);
  const late = new AbortController();
  const timer = context.clock.timer("repository", REPOSITORY_MS_MAX, () =>
    late.abort(new UnavailableError(`${shownRepository(access.repository)} does not answer`)),
  );
  try {
    const end = AbortSignal.any([signal, late.signal, manager.leadership()]);
    return await work(manager.snapshots().jobFor(access, end));
  } finally {
    timer.cancel();
  }
}
