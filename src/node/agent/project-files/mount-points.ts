/** Makes the mount points in a read-only mount of a project's directory, because the runtime cannot. */
import { stat } from "node:fs/promises";
import { posix } from "node:path";
import type { Mount } from "../../../shared/cluster/objects.ts";
import { OpenTree } from "./open-tree.ts";

/** The mounts whose mount points lie in `outer`, by their paths in it. */
export function mountsInside<M extends { readonly target: string }>(
  outer: M,
  mounts: readonly M[],
): ReadonlyMap<string, M> {
  const byTarget = new Map(mounts.map((mount) => [posix.resolve("/", mount.target), mount]));
  const holderOf = (path: string): M | undefined =>
    byTarget.get(path) ?? (path === "/" ? undefined : holderOf(posix.dirname(path)));
  return new Map(
    [...byTarget]
      .filter(([target, mount]) => mount !== outer && holderOf(posix.dirname(target)) === outer)
      .map(([target, mount]) => [posix.relative(posix.resolve("/", outer.target), target), mount]),
  );
}

/** Makes the mount points of the mounts in `outer`. `root`: the host's path of `outer`. Each name that exists stays as it is. */
export async function makeMountPoints(
  root: string,
  outer: Mount,
  mounts: readonly Mount[],
): Promise<void> {
  const tree = new OpenTree(root);
  for (const [point, { type, source = "" }] of mountsInside(outer, mounts)) {
    const stats = type === "bind" ? await stat(source).catch(() => undefined) : undefined;
    let path = ".";
    for (const name of point.split("/")) {
      path = posix.join(path, name);
      const content = await tree.contentAt(path);
      if (content === "directory") continue;
      if (content !== undefined) break;
      if (path === point && stats?.isDirectory() === false)
        await tree.write({ kind: "file", path, mode: 0o644, data: Buffer.of() });
      else await tree.write({ kind: "directory", path, mode: 0o755 });
    }
  }
}
