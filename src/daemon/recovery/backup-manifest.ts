/**
 * The file in a backup that describes it: the number of objects, and a checksum of each other file.
 */
import { createHash } from "node:crypto";
import { createReadStream, existsSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { pipeline } from "node:stream/promises";
import * as v from "valibot";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import { readIfPresent } from "../../base/disk/files.ts";

export const MANIFEST = "store/backup.json";
const FORMAT: FileFormat = { current: 1, since: "0.3.0", migrations: [] };

/** The number of objects by kind. Kinds without an object are left out. */
export type Counts = Readonly<Record<string, number>>;

const stored = v.object({
  /** As in RFC 3339. */
  createdAt: v.string(),
  /** Whether most managers confirmed that no change was missing. */
  isCurrent: v.boolean(),
  counts: v.record(v.string(), v.number()),
  sha256: v.record(v.string(), v.string()),
});
export type BackupManifest = Readonly<Omit<v.InferOutput<typeof stored>, "sha256">>;

/** Completes the backup in `directory`. */
export async function writeManifest(directory: string, manifest: BackupManifest): Promise<void> {
  const content = { ...formatFields(FORMAT), ...manifest, sha256: await checksumsIn(directory) };
  const text = `${JSON.stringify(content, undefined, 2)}\n`;
  writeFileSync(join(directory, MANIFEST), text, { mode: 0o600 });
}

/** Without `counts`, nothing shows whether the backup is complete. */
export type ReadManifest = Omit<BackupManifest, "counts"> & { readonly counts?: Counts };

/** Throws if a file in `directory` is missing, added or changed. */
export async function verifiedManifest(directory: string): Promise<ReadManifest> {
  const found = await checksumsIn(directory);
  const text = readIfPresent(join(directory, MANIFEST));
  if (text === undefined) return missingManifest(directory);
  const { success, output } = v.safeParse(stored, readFormatted(MANIFEST, text, FORMAT));
  if (!success) throw new Error(`${MANIFEST} is damaged`);
  const { sha256: expected, ...manifest } = output;
  for (const name of Object.keys({ ...expected, ...found })) {
    if (!existsSync(join(directory, name))) throw new Error(`${name} is missing`);
    if (found[name] !== expected[name]) throw new Error(`${name} does not match its checksum`);
  }
  return manifest;
}

/** Version 0.2.0 writes no manifest. It writes node.json for each backup, and tar keeps a file's time. */
function missingManifest(directory: string): ReadManifest {
  const state = statSync(join(directory, "node.json"), { throwIfNoEntry: false });
  if (state === undefined) throw new Error("it has no manager");
  return { createdAt: state.mtime.toISOString(), isCurrent: true };
}

/** SHA-256 by path. Throws for a link or a device, which would lead out of the directory. */
async function checksumsIn(directory: string): Promise<Readonly<Record<string, string>>> {
  const checksums: Record<string, string> = {};
  const add = async (parent: string) => {
    for (const entry of readdirSync(parent, { withFileTypes: true })) {
      const path = join(parent, entry.name);
      const name = relative(directory, path);
      if (entry.isDirectory()) await add(path);
      else if (!entry.isFile()) throw new Error(`${name} is not a regular file`);
      else if (name !== MANIFEST) checksums[name] = await checksumOf(path);
    }
  };
  await add(directory);
  return checksums;
}

async function checksumOf(path: string): Promise<string> {
  const hash = createHash("sha256");
  await pipeline(createReadStream(path), hash);
  return hash.digest("hex");
}
