/** Unpacks the directories of a Compose project into a task's directory, and mounts them. */
import { chmod, lchown, mkdir, symlink, writeFile } from "node:fs/promises";
import { join, posix } from "node:path";
import { present } from "../../../base/data/defined.ts";
import type { Mount } from "../../../shared/cluster/objects.ts";
import {
  OVER_VOLUME,
  type PackEntry,
  privateEntriesOf,
} from "../../../shared/cluster/tasks/packs.ts";
import type { ContainerMount, FileOwner } from "../../engine/engine.ts";

/** `owner` gets the entries that other users cannot read, and the containers' `root` the others. */
export async function unpack(
  entries: readonly PackEntry[],
  destination: string,
  { owner, root }: { readonly owner: FileOwner; readonly root: FileOwner },
): Promise<void> {
  const owned = new Set(privateEntriesOf(entries));
  for (const entry of entries) {
    const path = join(destination, entry.path);
    if (entry.kind === "directory") await mkdir(path);
    else if (entry.kind === "file") await writeFile(path, entry.data, { flag: "wx" });
    else await symlink(entry.target, path);
    const { uid, gid } = owned.has(entry) ? owner : root;
    await lchown(path, uid, gid);
    if (entry.kind !== "link") await chmod(path, entry.mode);
  }
}

export function ownMount(source: string, target: string): ContainerMount {
  // /run is often mounted with `noexec`. A recursive read-only mount would keep that, and no script could run.
  const bindOptions = { readOnlyNonRecursive: true };
  return { type: "bind", source, target, readOnly: true, bindOptions, isOwnFile: true };
}

/** A pack is one mount. Over a volume it is one for each file, and its directories and links belong in the volume. */
export function withPack(
  mounts: readonly ContainerMount[],
  mount: Mount,
  { source, entries }: { readonly source: string; readonly entries: readonly PackEntry[] },
): readonly ContainerMount[] {
  const own = (path: string) =>
    ownMount(join(source, path), posix.resolve("/", mount.target, path));
  const others = mounts.filter((each) => each !== mount);
  if (!mount.target.endsWith(OVER_VOLUME))
    return [
      ...others,
      { ...own("."), ...present({ isOwnDirectory: entries[0]?.kind === "directory" }) },
    ];
  const targets = new Set(others.map(({ target }) => posix.resolve("/", target)));
  const isBelow = ({ target }: Mount) =>
    posix.resolve("/", target) === posix.resolve("/", mount.target);
  const skeleton = entries.filter((entry) => entry.kind !== "file" && entry.path !== ".");
  // Another mount of the service hides the files at and below its target.
  const isHidden = (path: string): boolean =>
    path !== "." && (targets.has(own(path).target) || isHidden(posix.dirname(path)));
  const files = entries.filter(({ kind, path }) => kind === "file" && !isHidden(path));
  return [
    ...others.map((each) => (isBelow(each) ? { ...each, skeleton } : each)),
    ...files.map(({ path }) => own(path)),
  ];
}
