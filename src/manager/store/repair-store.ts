/** Repairs a damaged store: keeps its intact objects, and takes the others from the newest automatic copy. */

import { existsSync, linkSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { moveFile, removeFile, syncWritten } from "../../base/disk/files.ts";
import { SystemError } from "../../base/errors.ts";
import { copiesIn } from "./automatic-copies.ts";
import type { StoredObject } from "./driver.ts";
import { asOldVersion } from "./queries/payload-versions.ts";
import { Replica } from "./replica.ts";
import { type Salvage, salvage } from "./salvage.ts";
import { storeFile } from "./sqlite-driver.ts";
import type { Kind } from "./store.ts";
import type { ValueCodec } from "./value-codec.ts";
import { writeCopy } from "./write-copy.ts";

export interface StoreRepair {
  /** Objects that were intact. */
  readonly kept: number;
  /** As "service abc (web)". */
  readonly fromCopy: readonly string[];
  readonly lost: readonly string[];
  /** The time of the copy. Undefined without one. */
  readonly copy: string | undefined;
  /** The directory with the damaged files. */
  readonly aside: string;
}

/** The orchestrator creates them again. Those in a copy are out of date. */
const MADE_AGAIN: ReadonlySet<Kind> = new Set(["task", "attachment"]);

const NOTHING: Salvage = {
  revision: 0,
  objects: [],
  secrets: new Map(),
  damaged: [],
  hasLostPages: true,
};

/** Undefined if nothing is damaged. No other process may have the store open. */
export async function repairStore(
  directory: string,
  now: number,
  codec?: ValueCodec,
): Promise<StoreRepair | undefined> {
  const path = storeFile(directory);
  const found = (existsSync(path) ? salvage(path, codec) : undefined) ?? NOTHING;
  const isWhole = found.damaged.length === 0 && !found.hasLostPages;
  if (isWhole && found.objects.length > 0) return undefined;
  const { copy, content } = newestCopy(directory, codec);
  const present = new Set(found.objects.map(keyOf));
  const damaged = new Set(found.damaged);
  // An object that is only in the copy was either removed later or was in a lost page.
  const isMissing = (key: string) => damaged.has(key) || (found.hasLostPages && !present.has(key));
  const taken = (content?.objects ?? []).filter(
    (object) => isMissing(keyOf(object)) && !MADE_AGAIN.has(object.kind),
  );
  const objects = [...found.objects, ...withoutTakenNames(taken, found.objects)];
  if (!objects.some(({ kind }) => kind === "cluster")) {
    throw new SystemError(
      `${path} and its automatic copies have no readable cluster: restore ${directory} from a backup`,
    );
  }
  const secrets = new Map([...(content?.secrets ?? []), ...found.secrets]);
  const revision = Math.max(found.revision, ...objects.map(({ object }) => object.version.index));
  const aside = await replaceStore(directory, { objects, secrets, revision, now, codec });
  const takenKeys = new Set(taken.map(keyOf));
  return {
    kept: found.objects.length,
    fromCopy: taken.map(textOf),
    lost: found.damaged.filter((key) => !takenKeys.has(key)),
    copy: copy === undefined ? undefined : basename(copy),
    aside,
  };
}

/** A secret or config of the copy becomes an old version if the store has a later one of its name. */
function withoutTakenNames(
  taken: readonly StoredObject[],
  found: readonly StoredObject[],
): readonly StoredObject[] {
  const nameOf = ({ kind, object }: StoredObject) =>
    kind === "secret" || kind === "config" ? `${kind} ${object.spec.name.toLowerCase()}` : "";
  const names = new Set(found.map(nameOf));
  return taken.map((each) => {
    if (each.kind !== "secret" && each.kind !== "config") return each;
    if (!names.has(nameOf(each))) return each;
    return { ...each, object: asOldVersion(each.object) } as StoredObject;
  });
}

/** The newest copy that can be read. */
function newestCopy(directory: string, codec: ValueCodec | undefined) {
  for (const copy of copiesIn(directory)) {
    const content = salvage(storeFile(copy), codec);
    if (content?.damaged.length === 0 && !content.hasLostPages) return { copy, content };
  }
  return { copy: undefined, content: undefined };
}

async function replaceStore(
  directory: string,
  store: {
    readonly objects: readonly StoredObject[];
    readonly secrets: ReadonlyMap<string, string>;
    readonly revision: number;
    readonly now: number;
    readonly codec: ValueCodec | undefined;
  },
): Promise<string> {
  const repaired = join(directory, "repaired");
  rmSync(repaired, { recursive: true, force: true });
  const replica = store.objects.reduce(
    (each, { kind, object }) => each.with(kind, object),
    Replica.empty(),
  );
  await writeCopy(repaired, replica.atRevision(store.revision), store.secrets, store.codec);
  const aside = join(directory, `damaged-${new Date(store.now).toISOString()}`);
  mkdirSync(aside, { mode: 0o700 });
  const path = storeFile(directory);
  if (existsSync(path)) linkSync(path, join(aside, basename(path)));
  // A log that belongs to the damaged file would be applied to the new one.
  for (const log of [`${path}-wal`, `${path}-journal`]) {
    if (existsSync(log)) renameSync(log, join(aside, basename(log)));
  }
  syncWritten(aside);
  moveFile(storeFile(repaired), path);
  removeFile(repaired);
  return aside;
}

function keyOf({ kind, object }: StoredObject): string {
  return `${kind} ${object.id}`;
}

function textOf(stored: StoredObject): string {
  const spec = "spec" in stored.object ? stored.object.spec : undefined;
  const name = spec !== undefined && "name" in spec ? spec.name : undefined;
  return name === undefined ? keyOf(stored) : `${keyOf(stored)} (${name})`;
}
