/** Unpacks the directories of a Compose project into a task's directory. */
import { chmod, lchown, mkdir, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type PackEntry, privateEntriesOf } from "../../../shared/cluster/tasks/packs.ts";
import type { ContainerMount, FileOwner } from "../../engine/engine.ts";

/** Unpacks the entries. `owner` gets the entries that other users cannot read, and the containers' `root` the others. */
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
