/**
 * `npm pack` runs this when it has written its archive: replaces the sources in there by the compiled program, which needs
 * less memory and fewer packages.
 *
 * A `prepare` script would be the usual way. But `npm install -g` of a git address fails for a package with a `prepare`,
 * `prepack` or `build` script: https://github.com/npm/cli/issues/6984.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

/** The packages that build.ts leaves out of the bundle. */
const NOT_BUNDLED = ["koffi"];

const { INIT_CWD = ".", npm_config_pack_destination: destination = "." } = process.env;
const manifest = JSON.parse(readFileSync("package.json", "utf8")) as {
  readonly name: string;
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
};
const archive = resolve(INIT_CWD, destination, `${manifest.name}-${manifest.version}.tgz`);
// `npm pack --dry-run` writes none.
if (existsSync(archive)) compileArchive();

function compileArchive(): void {
  const work = mkdtempSync(join(tmpdir(), "weft-pack-"));
  try {
    const directory = join(work, "package");
    execFileSync("tar", ["-xzf", archive, "-C", work]);
    execFileSync(process.execPath, ["scripts/build.ts", join(directory, "dist")]);
    for (const name of ["src", "scripts/strip-types.mjs"])
      rmSync(join(directory, name), { recursive: true });
    const dependencies = Object.fromEntries(
      Object.entries(manifest.dependencies).filter(([name]) => NOT_BUNDLED.includes(name)),
    );
    const compiled = {
      ...manifest,
      dependencies,
      // The sources install anywhere, for lint and types.
      os: ["linux"],
      man: ["dist/share/man/man8/weft.8"],
      scripts: {},
    };
    writeFileSync(join(directory, "package.json"), `${JSON.stringify(compiled, undefined, 2)}\n`);
    execFileSync("tar", ["-czf", archive, "--owner=0", "--group=0", "-C", work, "package"]);
  } finally {
    rmSync(work, { recursive: true });
  }
}
