/** Decides what the paths of the user's own machine become in a cluster. Pure. */
import { isAbsolute, relative } from "node:path";
import type { Found } from "./own-paths.ts";

/** A bind mount of a relative path, `~`, `$HOME` or `$PWD`. */
export interface OwnMount {
  /** The service's key. */
  readonly service: string;
  readonly target: string;
  readonly isReadOnly: boolean;
  /** The path as the user knows it, as `./data` or `~/data`. It is the same in each clone of the project. */
  readonly name: string;
  /** The absolute path. */
  readonly source: string;
  readonly found: Found;
  /** The mount has `create_host_path: false`. */
  readonly mustExist?: boolean;
}

export type Role =
  { readonly kind: "files" | "volume" } | { readonly kind: "refused"; readonly reason: string };

const OF_SERVERS = "write an absolute path of the servers";

/**
 * A path becomes read-only files of the release, or a volume of the stack. Running the project on this machine must not
 * change that. So a missing directory counts as an empty one, and only tracked files belong to the project.
 *
 * 1. A directory is a volume if a service may write to it, or to a directory above it. Its readers mount that volume.
 *    It stays one while the cluster has that volume, because its writer may be in an inactive profile.
 * 2. Any other directory is sent whole. It must exist, because a clone without it would deploy an empty one.
 * 3. A file is sent if Git tracks it, or if it is read-only and outside such a volume. Another file may be a database.
 */
export function roleOf(
  mount: OwnMount,
  all: readonly OwnMount[],
  hasVolume: (name: string) => boolean,
): Role {
  const { name, source, found, isReadOnly } = mount;
  const refused = (reason: string) => ({ kind: "refused", reason: `${name} ${reason}` }) as const;
  const volumes = all.filter((other) => !other.isReadOnly || hasVolume(other.name));
  const outer = volumes.find((other) => pathIn(other.source, source));
  switch (found) {
    case "missing":
    case "directory":
      if (found === "missing" && mount.mustExist && !hasVolume(name))
        return refused(
          `does not exist on this machine, and has create_host_path: false. Create it`,
        );
      if (outer !== undefined || volumes.some((it) => it.source === source))
        return { kind: "volume" };
      return found === "directory"
        ? { kind: "files" }
        : refused(`does not exist on this machine. Create it, or ${OF_SERVERS}`);
    case "tracked file":
      return { kind: "files" };
    case "untracked file":
      if (outer !== undefined) {
        return refused(
          `lies in the writable directory ${outer.name}, and Git does not track it, so it may be data. Mount its directory, move it out of there, or run 'git add'`,
        );
      }
      if (isReadOnly) return { kind: "files" };
      return refused(
        `is writable, and Git does not track it, so it may be data. Add :ro or run 'git add' to send it. For data, mount a directory, or ${OF_SERVERS}`,
      );
    case "other":
      return refused(
        `is no regular file, so the nodes cannot get it. Remove the mount, or ${OF_SERVERS}`,
      );
  }
}

/** The relative path of `inner`, which is empty if both are equal. Undefined if it lies outside. */
export function pathIn(outer: string, inner: string): string | undefined {
  const path = relative(outer, inner);
  return path === ".." || path.startsWith("../") || isAbsolute(path) ? undefined : path;
}
