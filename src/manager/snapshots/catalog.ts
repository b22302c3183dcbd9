/**
 * The layout of the repository. Each archive is one of restic's snapshots, whose host is the cluster's ID. Its tags name
 * Weft's snapshot, and say what the archive has. Pure.
 */
import { decoder, list, object, text, texts } from "../../shared/docker/fields.ts";
import type { CopyUser } from "../store/records/snapshot-records.ts";
import { type UsedCopy, userName } from "./inventory.ts";

/** The cluster's state, as `weft backup` writes it. */
export const CLUSTER_FILE = "cluster.backup";

/**
 * The kind of a snapshot. `replaced`: the files that a restore has replaced. They expire separately, so they displace no
 * night's snapshot.
 */
export type SnapshotKind = "regular" | "replaced";

export interface SnapshotHead {
  readonly id: string;
  readonly kind: SnapshotKind;
  readonly cluster: string;
  readonly timeMs: number;
}

export interface Archive {
  readonly file: string;
  readonly bytes: number;
  /** The files that belong to it. A file is missing if the repository lacks it. */
  readonly expected: readonly string[];
  readonly copy?: UsedCopy;
}

export interface SavedCopy {
  readonly resticID: string;
  readonly file: string;
  readonly bytes: number;
  readonly volume: string;
  readonly node: string;
  readonly users: readonly CopyUser[];
}

export interface SavedSnapshot extends SnapshotHead {
  readonly copies: readonly SavedCopy[];
  /** The names of the files that have failed or expired. */
  readonly missing: readonly string[];
}

/**
 * The name of a copy's archive, as "shop_data@shop_db.1.tar". restic expires each name by itself, so a replica's copy
 * keeps its name on another node.
 */
export function fileOf({ volume, place, users: [user = { service: "" }] }: UsedCopy): string {
  const owner = user.slot === undefined ? `${user.service}.${place.name}` : userName(user);
  return `${encodeURIComponent(volume)}@${encodeURIComponent(owner)}.tar`;
}

/** The volume in an archive's name. Undefined for the cluster's state. */
export function volumeOfFile(file: string): string | undefined {
  return file.includes("@") ? decoded(file.slice(0, file.indexOf("@"))) : undefined;
}

export function kindTag(kind: SnapshotKind): string {
  return `weft=${kind}`;
}

/** The tags of an archive. restic splits a tag at commas, so values are encoded as in a URL. */
export function tagsOf({ id, kind }: SnapshotHead, { bytes, expected, copy }: Archive): string[] {
  return [
    ...[kindTag(kind), `id=${id}`, `bytes=${bytes}`],
    ...(copy === undefined ? [] : [`node=${encodeURIComponent(copy.place.name)}`]),
    ...(copy?.users ?? []).map(({ service, slot = "" }) => `user=${service}:${slot}`),
    ...expected.map((file) => `with=${file}`),
  ];
}

const decodeEntries = decoder(
  list(object({ id: text, time: text, hostname: text, paths: texts, tags: texts })),
);
type Entry = ReturnType<typeof decodeEntries>[number];

/** Reads the answer of `restic snapshots --json`, and leaves out what Weft has not written. The oldest comes first. */
export function readCatalog(json: unknown): readonly SavedSnapshot[] {
  const own = decodeEntries(json).filter((entry) => valuesOf(entry, "weft").length > 0);
  return Array.from(
    Map.groupBy(own, (entry) => valuesOf(entry, "id")[0] ?? ""),
    ([id, entries]) => snapshotOf(id, entries),
  ).sort((a, b) => a.timeMs - b.timeMs);
}

function snapshotOf(id: string, entries: readonly Entry[]): SavedSnapshot {
  const first = entries[0] as Entry;
  const kind = first.tags.includes(kindTag("replaced")) ? "replaced" : "regular";
  const expected = new Set(entries.flatMap((entry) => valuesOf(entry, "with")));
  if (kind === "regular") expected.add(CLUSTER_FILE);
  return {
    id,
    kind,
    cluster: first.hostname,
    timeMs: Math.min(...entries.map(({ time }) => Date.parse(time))),
    copies: entries.flatMap((entry) => copyOf(entry) ?? []),
    missing: [...expected.difference(new Set(entries.map(fileIn)))].sort(),
  };
}

function copyOf(entry: Entry): SavedCopy | undefined {
  const file = fileIn(entry);
  const volume = volumeOfFile(file);
  if (volume === undefined) return undefined;
  return {
    resticID: entry.id,
    file,
    volume,
    bytes: Number(valuesOf(entry, "bytes")[0]) || 0,
    node: decoded(valuesOf(entry, "node")[0] ?? ""),
    users: valuesOf(entry, "user").map((value) => {
      const [service = "", slot] = value.split(":");
      return slot ? { service, slot: Number(slot) } : { service };
    }),
  };
}

function fileIn({ paths: [path = ""] }: Entry): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

function valuesOf({ tags }: Entry, key: string): readonly string[] {
  return tags.filter((tag) => tag.startsWith(`${key}=`)).map((tag) => tag.slice(key.length + 1));
}

/** Decodes a tag's value. A user can edit tags with restic. */
function decoded(value: string): string {
  try {
    return decodeURIComponent(value);
  } catch {
    return value;
  }
}
