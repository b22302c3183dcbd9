/** Takes one snapshot: first the cluster's state, then each group of volumes. */
import { randomBytes } from "node:crypto";
import { defined } from "../../base/data/defined.ts";
import { ConflictError, messageOf } from "../../base/errors.ts";
import { plainLine } from "../../base/text/plain-text.ts";
import { nounOf } from "../../shared/cluster/volumes/copy-records.ts";
import { filesAnswer } from "../../shared/protocol/volume-files.ts";
import { copyOn } from "../local-volumes/copies.ts";
import { findCluster } from "../store/queries/finders.ts";
import {
  type CopyFailure,
  type SnapshotRun,
  unfinishedRestores,
} from "../store/records/snapshot-records.ts";
import type { Snapshot } from "../store/store.ts";
import {
  type Archive,
  CLUSTER_FILE,
  fileOf,
  type SnapshotHead,
  type SnapshotKind,
} from "./catalog.ts";
import { type CopyGroup, copyGroups, servicesOf, type UsedCopy } from "./inventory.ts";
import { askNode, type Job, measure, patiently } from "./node-files.ts";
import { RepositoryError, RepositoryLockedError } from "./repository.ts";

/** The length at which a reason is cut. */
const REASON_LENGTH_MAX = 600;

/** Passes the cluster's state to `send`, as `weft backup` writes it. */
export type BackUpState = (
  send: (archive: AsyncIterable<Uint8Array>) => Promise<void>,
) => Promise<void>;

export type Taken = Pick<SnapshotRun, "volumes" | "bytes" | "pauseMs" | "failures" | "error">;

class TooLargeError extends ConflictError {
  readonly limit: NonNullable<CopyFailure["tooLarge"]>;

  constructor(limit: TooLargeError["limit"]) {
    super(`too large ${limit}`);
    this.limit = limit;
  }
}

export function newHead({ store, clock }: Job, kind: SnapshotKind): SnapshotHead {
  const cluster = findCluster(store.view())?.id ?? "";
  return { id: randomBytes(4).toString("hex"), kind, cluster, timeMs: clock.now() };
}

/**
 * Takes the snapshot. Rejects only with the signal's reason. A failure of the repository ends it, so that no service is
 * paused in vain.
 */
export async function takeSnapshot(
  job: Job,
  head: SnapshotHead,
  backUpState: BackUpState,
): Promise<Taken> {
  const failures: CopyFailure[] = [];
  const totals = { volumes: 0, bytes: 0, pauseMs: 0 };
  let error: string | undefined;
  const spare = (failure: unknown) => {
    job.signal.throwIfAborted();
    if (failure instanceof RepositoryError) throw failure;
    return plainLine(messageOf(failure), REASON_LENGTH_MAX);
  };
  const fail = (group: CopyGroup, failure: unknown) =>
    void failures.push(failureOf(group, spare(failure), failure));
  try {
    const planned: { group: CopyGroup; sizes: ReadonlyMap<string, number> }[] = [];
    const expected: string[] = [];
    for (const group of copyGroups(job.store.view())) {
      const sizes = await patiently(job, () => sizesOf(job, group)).catch((it) => fail(group, it));
      expected.push(...(sizes?.keys() ?? group.copies.map(fileOf)));
      if (sizes?.size) planned.push({ group, sizes });
    }
    const state = saveState(job, { head, expected }, backUpState).catch(
      (failure) => void (error = `the cluster's state was not saved: ${spare(failure)}`),
    );
    const saveGroups = async () => {
      for (const { group, sizes } of planned) {
        try {
          const saved = await patiently(job, () => saveGroup(job, head, group, sizes, state));
          totals.volumes += saved.sizes.length;
          totals.bytes += saved.sizes.reduce((sum, size) => sum + size, 0);
          totals.pauseMs = Math.max(totals.pauseMs, saved.pauseMs);
        } catch (failure) {
          fail(group, failure);
        }
      }
    };
    for (const end of await Promise.allSettled([state, saveGroups()]))
      if (end.status === "rejected") throw end.reason;
  } catch (failure) {
    job.signal.throwIfAborted();
    error = messageOf(failure);
  }
  return { ...totals, failures, ...defined({ error }) };
}

/** Saves the cluster's state. It is the snapshot's first archive, so it meets the lock of a leader that has died in an expiry. */
async function saveState(
  { repository }: Job,
  { head, expected }: { readonly head: SnapshotHead; readonly expected: readonly string[] },
  backUpState: BackUpState,
): Promise<void> {
  const archive = { file: CLUSTER_FILE, bytes: 0, expected };
  const save = () => backUpState((content) => repository.upload(head, archive).save(content));
  try {
    await save();
  } catch (error) {
    if (!(error instanceof RepositoryLockedError)) throw error;
    await repository.unlock();
    await save();
  }
}

/** The archives' sizes by file, without the empty volumes. */
async function sizesOf(job: Job, planned: CopyGroup): Promise<ReadonlyMap<string, number>> {
  const { place, copies } = atPresent(job.store.view(), planned);
  const sizes = await measure(job, place, volumesOf(copies));
  const entries = copies.map((copy, index) => [fileOf(copy), sizes[index] ?? 0] as const);
  return new Map(entries.filter(([, size]) => size > 0));
}

/**
 * Saves a group after `state` has shown that the repository works. A failure is final once an archive is stored, because
 * the others would then be from another moment.
 */
async function saveGroup(
  job: Job,
  head: SnapshotHead,
  planned: CopyGroup,
  measured: ReadonlyMap<string, number>,
  state: Promise<void>,
): Promise<{ readonly sizes: readonly number[]; readonly pauseMs: number }> {
  const expected = [...measured.keys()];
  const sizes: number[] = [];
  const archiveOf = (copy: UsedCopy, bytes: number) => ({
    file: fileOf(copy),
    bytes,
    expected,
    copy,
  });
  // The first archive's restic starts while the state is saved and the node copies.
  const first = planned.copies.find((copy) => measured.has(fileOf(copy)));
  await using early =
    first === undefined || planned.method === "live"
      ? undefined
      : job.repository.upload(head, archiveOf(first, measured.get(fileOf(first)) ?? 0));
  await state;
  const { place, method, copies } = atPresent(job.store.view(), planned);
  const uploadOf = (copy: UsedCopy, bytes: number) =>
    early && copy.volume === first?.volume && place.nodeID === first.place.nodeID
      ? early
      : job.repository.upload(head, archiveOf(copy, bytes));
  try {
    if (method === "live") {
      for (const copy of copies) {
        const bytes = measured.get(fileOf(copy));
        if (bytes === undefined) continue;
        await saveDirectly(job, head, archiveOf(copy, bytes), { isLive: true });
        sizes.push(bytes);
      }
      return { sizes, pauseMs: 0 };
    }
    const isLimited = method === "limited";
    using exchange = askNode(job, place, { kind: "copy", volumes: volumesOf(copies), isLimited });
    const answer = await exchange.reader.line(filesAnswer);
    if (answer.tooLarge !== undefined) throw new TooLargeError(answer.tooLarge);
    for (const [index, copy] of copies.entries()) {
      const bytes = answer.sizes[index] ?? 0;
      if (bytes === 0) continue;
      await uploadOf(copy, bytes).save(exchange.reader.bytes(bytes));
      sizes.push(bytes);
    }
    return { sizes, pauseMs: answer.pauseMs };
  } catch (cause) {
    if (sizes.length === 0 || cause instanceof RepositoryError) throw cause;
    throw new ConflictError(messageOf(cause), { cause });
  }
}

/** Streams a volume into the repository, without a pause or a copy on its node. */
export async function saveDirectly(
  job: Job,
  head: SnapshotHead,
  archive: Required<Archive>,
  { isLive }: { readonly isLive: boolean },
): Promise<void> {
  const { volume, place } = archive.copy;
  using exchange = askNode(job, place, { kind: "stream", volume, isLive });
  await exchange.reader.line(filesAnswer);
  await job.repository.upload(head, archive).save(exchange.reader.bytes());
}

/** The group on its present node, because a move may end during a snapshot. Throws if its files are no service's data. */
function atPresent(snapshot: Snapshot, planned: CopyGroup): CopyGroup {
  const files = planned.copies.map(fileOf);
  const current = copyGroups(snapshot).find(({ copies }) =>
    files.every((file) => copies.some((copy) => fileOf(copy) === file)),
  );
  const { place, method } = current ?? planned;
  const copies = planned.copies.map((copy) => ({ ...copy, place }));
  const written = unfinishedRestores(snapshot).flatMap((restore) => restore.written);
  for (const { volume } of copies) {
    if (written.some((it) => it.volume === volume && it.nodeID === place.nodeID))
      throw new ConflictError(`the restore of ${nounOf(volume)} is not finished`);
    if (copyOn(snapshot, volume, place.nodeID)?.state === "missing")
      throw new ConflictError(`${nounOf(volume)} has lost its files`);
  }
  return { place, method, copies };
}

function failureOf({ place, copies }: CopyGroup, reason: string, error: unknown): CopyFailure {
  return {
    volumes: volumesOf(copies),
    nodeID: place.nodeID,
    node: place.name,
    services: servicesOf(copies),
    reason,
    ...defined({ tooLarge: error instanceof TooLargeError ? error.limit : undefined }),
  };
}

function volumesOf(copies: readonly UsedCopy[]): readonly string[] {
  return copies.map(({ volume }) => volume);
}
