/** Decides what a release changes in the volume of a project's directory, as `git pull` does in a working tree. Pure. */
import { hash } from "node:crypto";
import type { PackEntry } from "../../../shared/cluster/tasks/packs.ts";

/** The content at a path, without its owner and mode. `other` is anything that no release can have sent. */
export type Content = "directory" | "other" | `file ${string}` | `link ${string}`;

/** The entries that the last copy had, by their paths. */
export type Copied = ReadonlyMap<string, { readonly content: Content; readonly mode: number }>;

/** The volume's content at the paths of both versions, and below each directory that has to become a file. */
export type Found = ReadonlyMap<string, Content>;

export interface CopyPlan {
  /** The paths that the release changes, and that the program has made or changed too. The plan leaves them alone. */
  readonly conflicts: readonly string[];
  /** The paths to remove. A directory follows its content. It stays if the program has files in it. */
  readonly removals: readonly string[];
  /** The entries to write. A directory precedes its content. */
  readonly writes: readonly PackEntry[];
  /** The files that only get another mode. */
  readonly modes: readonly { readonly path: string; readonly mode: number }[];
}

/** The content of an empty file. A mount leaves such a file behind, and it has nothing to lose. */
export const EMPTY_FILE = fileContent(Buffer.of());

export function fileContent(data: Uint8Array): Content {
  return `file ${hash("sha256", data, "base64url")}`;
}

export function copiedOf(entries: readonly PackEntry[]): Copied {
  const below = entries.filter(({ path }) => path !== ".");
  return new Map(
    below.map((it) => [it.path, { content: contentOf(it), mode: "mode" in it ? it.mode : 0 }]),
  );
}

function contentOf(entry: PackEntry): Content {
  if (entry.kind === "directory") return "directory";
  return entry.kind === "link" ? `link ${entry.target}` : fileContent(entry.data);
}

/**
 * 1. A path that the release does not change stays as the program has left it, also if the program has deleted it.
 * 2. Any other path gets the release's content, unless that would lose a content which the last copy did not write.
 */
export function planCopy(last: Copied, release: readonly PackEntry[], found: Found): CopyPlan {
  const next = copiedOf(release);
  const isChanged = (path: string) => last.get(path)?.content !== next.get(path)?.content;
  const changed = [...new Set([...last.keys(), ...next.keys()])].filter(isChanged);
  // The directories above a new file are needed too.
  const needed = changed.filter((path) => next.has(path)).flatMap(withParents);
  const due = [...new Set([...changed, ...needed])].filter(
    (path) => found.get(path) !== next.get(path)?.content,
  );
  const isOwn = (path: string) =>
    [undefined, EMPTY_FILE, last.get(path)?.content].includes(found.get(path));
  const hasOwnContent = (path: string) =>
    found.keys().every((other) => !other.startsWith(`${path}/`) || isOwn(other));
  const conflicts = due.filter((path) =>
    found.get(path) === "directory" ? next.has(path) && !hasOwnContent(path) : !isOwn(path),
  );
  const free = new Set(
    due.filter((path) => !withParents(path).some((it) => conflicts.includes(it))),
  );
  const isReplaceable = (path: string) =>
    next.has(path) && ![found.get(path), next.get(path)?.content].includes("directory");
  return {
    conflicts: conflicts.toSorted(),
    removals: [...free]
      .filter((path) => found.has(path) && !isReplaceable(path))
      .flatMap((path) => (next.has(path) ? [path, ...pathsBelow(found, path)] : path))
      .toSorted()
      .toReversed(),
    writes: release.filter(({ path }) => free.has(path)),
    modes: [...next]
      .filter(([path, { mode }]) => !free.has(path) && mode !== (last.get(path)?.mode ?? mode))
      .filter(([path, { content }]) => [content, found.get(path)].every(isFile))
      .map(([path, { mode }]) => ({ path, mode })),
  };
}

function isFile(content: Content | undefined): boolean {
  return content?.startsWith("file ") === true;
}

function pathsBelow(found: Found, path: string): readonly string[] {
  return [...found.keys()].filter((other) => other.startsWith(`${path}/`));
}

function withParents(path: string): readonly string[] {
  const names = path.split("/");
  return names.map((_, at) => names.slice(0, at + 1).join("/"));
}
