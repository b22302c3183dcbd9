/** Splitting can change the order in which modules run, so a part may fail only in the bundle, and only if it loads first. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync, readdirSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { it } from "node:test";

const ROOT = resolve(import.meta.dirname, "..");
/** Shared code, and the programs. */
const NO_PARTS = /^(chunk-|main\b)/;
/** The library for X.509, and the part that imports it. `loadX509` loads the metadata API before them. */
const AFTER_METADATA = /^(build|http-issuer)-/;

it("each part of the bundle loads before all others", () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-build-"));
  for (const name of ["node_modules", "package.json"])
    symlinkSync(join(ROOT, name), join(directory.path, name));
  const dist = join(directory.path, "dist");
  execFileSync(process.execPath, [join(ROOT, "scripts/build.ts"), dist]);
  const parts = readdirSync(join(dist, "cli")).filter((name) => !NO_PARTS.test(name));
  assert.ok(parts.some((name) => name.startsWith("http-issuer-")));
  for (const part of parts) {
    const before = AFTER_METADATA.test(part) ? ["--import", "reflect-metadata"] : [];
    execFileSync(process.execPath, [...before, join(dist, "cli", part)], { cwd: ROOT });
  }
});
