/** The Debian packages that the release check installs. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, rmSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { runOk } from "../../src/lab/process.ts";

/** The latest release, its commit, and the package that only it depends on. */
export const EARLIER = { version: "0.2.0", commit: "6144e7a", needs: "conntrack" };
const BUILD_MS = 1_200_000;

/** Builds this checkout's package as users do. Resolves with its path in `dist/`. */
export async function buildPackage(): Promise<string> {
  // The build may download, so it gets this process' proxy settings.
  const options = { env: process.env as Record<string, string>, timeoutMs: BUILD_MS };
  const output = await runOk(["make", "-C", REPOSITORY, "deb", "ARCH=amd64"], options);
  return resolve(REPOSITORY, /^Wrote (.+\.deb)$/m.exec(output)?.[1] ?? assert.fail(output));
}

/**
 * Builds the earlier release's program, units and installation scripts into a package. Node.js and etcd are those of the
 * present package, so nothing is downloaded.
 */
export async function buildEarlierPackage(present: string, directory: string): Promise<string> {
  const [sources, tree] = [join(directory, "sources"), join(directory, "tree")];
  const [archive, built] = [join(directory, "sources.tar"), join(directory, "earlier.deb")];
  await runOk(["git", "-C", REPOSITORY, "archive", "-o", archive, EARLIER.commit]);
  mkdirSync(sources);
  await runOk(["tar", "-C", sources, "-xf", archive]);
  symlinkSync(join(REPOSITORY, "node_modules"), join(sources, "node_modules"));
  await runOk(["dpkg-deb", "--raw-extract", present, tree]);
  for (const path of ["usr/lib/weft/dist", "DEBIAN/md5sums"])
    rmSync(join(tree, path), { recursive: true });
  const build = [process.execPath, join(sources, "scripts/build.ts")];
  await runOk([...build, join(tree, "usr/lib/weft/dist")]);
  const copy = (from: string, to: string, ...names: readonly string[]) => {
    for (const name of names) copyFileSync(join(sources, from, name), join(tree, to, name));
  };
  const units = ["weft.service", "weft-keeper.service", "weft.socket"];
  copy(".", "usr/lib/weft", "bin/weft", "package.json");
  copy("packaging/systemd", "usr/lib/systemd/system", ...units);
  copy("packaging/debian", "DEBIAN", "postinst", "prerm", "postrm");
  await runOk([
    "chmod",
    "755",
    ...["postinst", "prerm", "postrm"].map((name) => join(tree, "DEBIAN", name)),
  ]);
  const edits = `/^Version:/s/ .*/ ${EARLIER.version}/; /^Depends:/s/$/, ${EARLIER.needs}/`;
  await runOk(["sed", "-i", edits, join(tree, "DEBIAN/control")]);
  await runOk(["dpkg-deb", "-Znone", "--root-owner-group", "--build", tree, built]);
  return built;
}
