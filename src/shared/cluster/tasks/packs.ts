/**
 * A pack is a directory or file of a Compose project, as `weft deploy` sends it. Its bytes are split into configs or
 * secrets with the targets `/run/weft/packs/KEY/0`, `/1` and so on. A read-only bind mount of `/run/weft/packs/KEY` says
 * where the container gets the files. No host has that path, so a node that cannot unpack never starts the task. Pure.
 */
import { posix } from "node:path";
import * as v from "valibot";
import { InvalidParameterError } from "../../../base/errors.ts";
import type { Mount } from "../objects.ts";

const PACKS = "/run/weft/packs";
const SOURCE = /^\/run\/weft\/packs\/([^/]+)$/;
const PART = /^\/run\/weft\/packs\/([^/]+)\/(\d+)$/;

/** The size of all that a project sends. Each task has its files in memory. */
export const PACK_BYTES_MAX = 10 * 1024 * 1024;

/** The suffix of a target whose files the node copies into the volume at the same path. Two mounts cannot have equal targets. */
export const INTO_VOLUME = "/.";

/** A file, directory or link of a pack. `path` is relative, and "." for the first entry. A directory precedes its content. */
export type PackEntry = { readonly path: string } & (
  | { readonly kind: "directory"; readonly mode: number }
  | {
      readonly kind: "file";
      readonly mode: number;
      readonly data: Uint8Array;
      /** Git tracks the file, although it is private. A rollback returns it. */
      readonly isTracked?: true;
    }
  | { readonly kind: "link"; readonly target: string }
);

const path = v.string();
const count = v.pipe(v.number(), v.integer(), v.minValue(0));
const mode = v.pipe(count, v.maxValue(0o777));
const index = v.pipe(
  v.string(),
  v.parseJson(),
  v.array(
    v.variant("kind", [
      v.object({ kind: v.literal("directory"), path, mode }),
      v.object({
        kind: v.literal("file"),
        path,
        mode,
        data: count,
        isTracked: v.exactOptional(v.literal(true)),
      }),
      v.object({ kind: v.literal("link"), path, target: path }),
    ]),
  ),
);

export function packSource(key: string): string {
  return `${PACKS}/${key}`;
}

/** The key of the pack that a mount names. Undefined for other mounts. */
export function packKeyOf({ type, source = "" }: Mount): string | undefined {
  return type === "bind" ? SOURCE.exec(source)?.[1] : undefined;
}

/** Whether the mount names a pack for a volume. The container does not get such a mount. */
export function isCopied(mount: Mount): boolean {
  return mount.target.endsWith(INTO_VOLUME) && packKeyOf(mount) !== undefined;
}

/** The pack and the part that a target names. Undefined for that of an ordinary config or secret. */
export function packPartOf(
  target: string,
): { readonly key: string; readonly number: number } | undefined {
  const [, key, number] = PART.exec(target) ?? [];
  return key === undefined ? undefined : { key, number: Number(number) };
}

/** The bytes of a pack: one line of JSON with the sizes, and then the contents. Equal files give equal bytes on every machine. */
export function encodePack(entries: readonly PackEntry[]): Buffer {
  const sized = entries.map((it) => (it.kind === "file" ? { ...it, data: it.data.length } : it));
  const contents = entries.flatMap((it) => (it.kind === "file" ? [it.data] : []));
  return Buffer.concat([Buffer.from(`${JSON.stringify(sized)}\n`), ...contents]);
}

/** Reads a pack. Each entry lies in a directory of the pack, so none leads out of it. */
export function decodePack(bytes: Buffer): readonly PackEntry[] {
  let at = bytes.indexOf("\n") + 1;
  const parsed = v.safeParse(index, bytes.subarray(0, at).toString());
  if (!parsed.success || parsed.output.length === 0) throw damaged();
  const kinds = new Map<string, PackEntry["kind"]>();
  const entries = parsed.output.map((entry) => {
    const isInside =
      kinds.size === 0
        ? entry.path === "." && entry.kind !== "link"
        : kinds.get(posix.dirname(entry.path)) === "directory" &&
          entry.path.split("/").every((name) => !["", ".", ".."].includes(name));
    if (!isInside || kinds.has(entry.path)) throw damaged();
    kinds.set(entry.path, entry.kind);
    if (entry.kind !== "file") return entry;
    at += entry.data;
    return { ...entry, data: bytes.subarray(at - entry.data, at) };
  });
  if (at !== bytes.length) throw damaged();
  return entries;
}

/** The entries that other users cannot read, by their own modes or by those of their directories. */
export function privateEntriesOf(entries: readonly PackEntry[]): readonly PackEntry[] {
  const closed = new Set<string>();
  return entries.filter((entry) => {
    const needed = entry.kind === "directory" ? 0o001 : 0o004;
    const isClosed = entry.kind !== "link" && (entry.mode & needed) === 0;
    if (isClosed || closed.has(posix.dirname(entry.path))) closed.add(entry.path);
    return closed.has(entry.path);
  });
}

function damaged(): Error {
  return new InvalidParameterError("the project's files are damaged: run 'weft deploy' again");
}
