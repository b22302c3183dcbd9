/** `/weft/snapshots/enable` and `disable`. */
import { defined } from "../../../../base/data/defined.ts";
import { ConflictError, InvalidParameterError, messageOf } from "../../../../base/errors.ts";
import { inventory, type TreatedCopy } from "../../../../manager/snapshots/inventory.ts";
import { type Job, measure } from "../../../../manager/snapshots/node-files.ts";
import {
  deleteSnapshotSettings,
  putSnapshotSettings,
  type RepositoryAccess,
  restoresIn,
  snapshotSettings,
} from "../../../../manager/store/records/snapshot-records.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { parseExpression } from "../../../../shared/cluster/labels/schedule-values.ts";
import {
  type Decoded,
  labels,
  optional,
  struct,
  text,
} from "../../../../shared/cluster/objects/schema.ts";
import { nounOf } from "../../../../shared/cluster/volumes/copy-records.ts";
import { type Answer, type ApiCall, readRequest } from "../../request/call.ts";
import { requireLeader } from "../../request/manager.ts";
import type { SnapshotsEnabledAnswer } from "./snapshot-answers.ts";
import { statusOf, withRepository } from "./snapshots.ts";

const NIGHTLY = "0 3 * * *";
/** The size of the settings, which are one object of the store, and restic's environment. */
const ACCESS_BYTES_MAX = 64 * 1024;
/** The variables that restic would prefer to the stored repository and password. */
const OVERRIDING = /^RESTIC_(REPOSITORY|PASSWORD)(_FILE|_COMMAND)?$/;

const enableRequest = struct("SnapshotSettings", {
  repository: optional("Repository", text),
  password: optional("Password", text),
  variables: optional("Variables", labels),
  schedule: optional("Schedule", text),
});

export async function postSnapshotsEnable(call: ApiCall): Promise<Answer> {
  const { store } = requireLeader(call.context);
  const request = await readRequest(call, enableRequest);
  const old = snapshotSettings(store.view());
  const access = accessOf(request, old);
  const schedule = parseExpression(request.schedule ?? old?.schedule ?? NIGHTLY);
  const isNew = await withRepository(call, access, ({ repository }) => repository.prepare());
  await store.update((tx) => {
    const before = snapshotSettings(tx);
    const kept = before?.repository === access.repository ? before : undefined;
    if (kept === undefined) {
      refuseDuringRestore(tx);
      deleteSnapshotSettings(tx);
    }
    const sinceMs = kept?.schedule === schedule ? kept.sinceMs : call.context.clock.now();
    putSnapshotSettings(tx, { ...access, schedule, sinceMs, requests: kept?.requests ?? 0 });
  });
  const Warnings = [...localWarnings(access)];
  const Copies = await withRepository(call, access, (job) =>
    Promise.all(inventory(store.view()).map((copy) => measured(job, copy, Warnings))),
  );
  const body: SnapshotsEnabledAnswer = {
    ...statusOf(store.view()),
    IsNew: isNew,
    Copies,
    Warnings,
  };
  return { status: 200, body };
}

export async function postSnapshotsDisable({ context }: ApiCall): Promise<Answer> {
  await requireLeader(context).store.update((tx) => {
    refuseDuringRestore(tx);
    deleteSnapshotSettings(tx);
  });
  return { status: 200, body: {} };
}

/** The repository's access after a request. The values that a request leaves out stay, unless it names another repository. */
export function accessOf(
  request: Decoded<typeof enableRequest>,
  old: RepositoryAccess | undefined,
): RepositoryAccess {
  const repository = request.repository ?? old?.repository ?? "";
  const kept = repository === old?.repository ? old : undefined;
  const { password = kept?.password ?? "", variables = kept?.variables ?? {} } = request;
  if (repository === "")
    throw new InvalidParameterError("expected a repository, such as s3:s3.example.com/backups");
  if (!/^(\/|local:\/|(?!local:)[a-z0-9]+:)/.test(repository))
    throw new InvalidParameterError(
      "expected a repository with restic's prefix, such as s3: or sftp:, or an absolute path on the managers",
    );
  if (password === "")
    throw new InvalidParameterError("the repository needs a password: add --password-file");
  const entries = Object.entries(variables).filter(([name]) => !OVERRIDING.test(name));
  const all = [repository, password, ...entries.flat()].join("");
  if (all.includes("\0") || Buffer.byteLength(all) > ACCESS_BYTES_MAX)
    throw new InvalidParameterError(
      "the password and the variables must be text of at most 64 KiB",
    );
  return { repository, password, variables: Object.fromEntries(entries) };
}

function* localWarnings({ repository }: RepositoryAccess): Iterable<string> {
  if (/^(local:)?\//.test(repository))
    yield "this directory is lost with its host, unless it lies on other storage. All managers have to mount that";
}

async function measured(
  job: Job,
  { volume, place, treatment }: TreatedCopy,
  warnings: string[],
): Promise<SnapshotsEnabledAnswer["Copies"][number]> {
  const isLocal = treatment !== "shared" && treatment !== "file";
  const sizes = isLocal
    ? await measure(job, place, [volume]).catch((error: unknown) => {
        const reason = job.signal.aborted ? "that takes too long" : messageOf(error);
        warnings.push(`${nounOf(volume)} on ${place.name} was not measured: ${reason}`);
        return undefined;
      })
    : undefined;
  return {
    Volume: volume,
    Node: place.name,
    Treatment: treatment,
    ...defined({ Bytes: sizes?.[0] }),
  };
}

function refuseDuringRestore(snapshot: Snapshot): void {
  const restore = restoresIn(snapshot).find(({ state }) => state.kind === "running");
  if (restore !== undefined)
    throw new ConflictError(`the restore of ${restore.name} uses the repository: wait for its end`);
}
