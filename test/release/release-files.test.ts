/** What `make release` writes. The other files of this folder install the packages. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { it } from "node:test";
import { VERSION } from "../../src/base/version.ts";

const ROOT = resolve(import.meta.dirname, "../..");
const OLD_PACKAGE = "weft_0.0.1_amd64.deb";

it("a release has all packages, their checksums and components, and its notes", () => {
  using out = mkdtempDisposableSync(join(tmpdir(), "weft-release-"));
  const read = (file: string) => readFileSync(join(out.path, file), "utf8");
  const run = (program: string, ...words: string[]) =>
    execFileSync(program, words, { cwd: out.path, encoding: "utf8" });
  writeFileSync(join(out.path, OLD_PACKAGE), "");
  run(join(ROOT, "packaging/release.sh"), out.path, "amd64", "arm64");

  const checked = run("sha256sum", "--check", "SHA256SUMS").match(/^.+(?=: OK$)/gm) ?? [];
  assert.deepEqual(
    [...checked, "SHA256SUMS", OLD_PACKAGE].toSorted(),
    readdirSync(out.path).toSorted(),
  );
  const [, version] = /weft_(.+)_arm64/.exec(read("SHA256SUMS")) ?? [];
  assert.equal(checked.filter((file) => file.includes(`${version}`)).length, 6);

  const components = read("COMPONENTS.txt");
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  for (const [name, pinned] of Object.entries({
    ...dependencies,
    "Node.js": process.versions.node,
  }))
    assert.ok(components.includes(`${name}\t${String(pinned)}\t`), name);
  assert.match(components, /^etcd\t3\.5\.\d+.*\tDebian \w+\tamd64/m);
  assert.match(components, /^Node\.js\t.*\tconda-forge\tamd64/m);
  assert.match(components, /^libnftables\t-\tGPL-2\.0-only\t.*\tamd64 arm64$/m);

  assert.ok(read("NOTES.txt").startsWith(`# Weft ${VERSION}`));
  assert.doesNotMatch(read("NOTES.txt"), /^## \d|\]\(docs/m);
});
