/** The Debian packages that the release check installs. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { runOk } from "../../src/lab/process.ts";
import { PREVIOUS_RELEASE } from "../support/earlier-version.ts";

/** The latest release. */
export const EARLIER = { version: "0.9.0", commit: PREVIOUS_RELEASE };
const BUILD_MS = 1_200_000;

/** Builds this checkout's package as users do. Resolves with its path in `dist/`. */
export async function buildPackage(): Promise<string> {
  // The build may download, so it gets this process' proxy settings.
  const options = { env: process.env as Record<string, string>, timeoutMs: BUILD_MS };
  return writtenFile(await runOk(["make", "-C", REPOSITORY, "deb", "ARCH=amd64"], options));
}

/**
 * Builds the earlier release's package with that release's own script. It takes the npm packages of this checkout and
 * the etcd of the present package, so nothing is downloaded.
 */
export async function buildEarlierPackage(
  present: string,
  directory: string,
  commit = EARLIER.commit,
): Promise<string> {
  const [sources, tree] = [join(directory, "sources"), join(directory, "tree")];
  const archive = join(directory, "sources.tar");
  await runOk(["git", "-C", REPOSITORY, "archive", "-o", archive, commit]);
  mkdirSync(sources);
  await runOk(["tar", "-C", sources, "-xf", archive]);
  symlinkSync(join(REPOSITORY, "node_modules"), join(sources, "node_modules"));
  await runOk(["dpkg-deb", "--extract", present, tree]);
  const env = { WEFT_DEB_DRAFT: "1", WEFT_ETCD: join(tree, "usr/lib/weft/etcd") };
  const build = [join(sources, "packaging/debian/build.sh"), directory, "amd64"];
  return writtenFile(await runOk(build, { env, timeoutMs: BUILD_MS }));
}

/** The manual's commands for a package in the working directory. The first one is apt's. */
export function installCommands(file: string): readonly string[] {
  const page = readFileSync(join(REPOSITORY, "docs/start/by-hand.md"), "utf8");
  const commands =
    page.match(/(?<=^n1# )(apt install|weft docker-socket|weft doctor).*/gm) ?? assert.fail();
  return commands.map((command) => command.replace(/weft_VERSION_\w+\.deb/, basename(file)));
}

function writtenFile(output: string): string {
  return resolve(REPOSITORY, /^Wrote (.+\.deb)$/m.exec(output)?.[1] ?? assert.fail(output));
}
