import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { refuseIncompleteContexts } from "../deploy/build-contexts.ts";
import { remotesOf, trackedIn } from "./git-files.ts";
import { refusePointerPayloads } from "./own-paths.ts";

const SUBMODULE = `mkdir -p site/theme; git update-index --add --cacheinfo 160000,${"1".repeat(40)},site/theme`;

function repository(script: string) {
  const directory = mkdtempDisposableSync(join(tmpdir(), "weft-git-"));
  const sh = (text: string) => execFileSync("sh", ["-ec", text], { cwd: directory.path });
  sh(`git init -q; ${script}`);
  return { ...directory, sh };
}

it("a submodule is absent above, at and below its path, until it is checked out", async () => {
  using clone = repository(SUBMODULE);
  const absentIn = async (path: string) => (await trackedIn(join(clone.path, path)))?.absent;
  const paths = ["site", "site/theme", "site/theme/css", "site/other"];
  assert.deepEqual(await Promise.all(paths.map(absentIn)), [["theme"], ["."], ["."], []]);
  clone.sh("cd site/theme; git init -q; touch a; git add a");
  assert.deepEqual(await trackedIn(join(clone.path, "site")), { files: ["theme/a"], absent: [] });
});

it("a build gets no absent submodule and no pointer of LFS, unless it ignores them", async () => {
  using clone = repository(`${SUBMODULE}
    printf 'version https://git-lfs.github.com/spec/v1\\noid sha256:1\\n' > logo.png; git add logo.png
    echo '*.png filter=lfs' > .gitattributes`);
  const check = () =>
    refuseIncompleteContexts({ services: { web: { build: { context: clone.path } } } });
  await assert.rejects(check(), /site\/theme is a submodule that is not checked out/);
  clone.sh("echo site/ > .dockerignore");
  await assert.rejects(check(), /logo\.png is only a pointer of Git LFS/);
  clone.sh("echo '**/*.png' >> .dockerignore");
  await check();
});

it("a pointer of LFS becomes no config and no secret", async () => {
  using clone = repository(
    "printf 'version https://git-lfs.github.com/spec/v1\\noid sha256:1\\n' > pointer; echo 1 > plain",
  );
  for (const list of ["configs", "secrets"]) {
    const check = (name: string) =>
      refusePointerPayloads({ [list]: { a: { file: join(clone.path, name) }, b: {} } });
    await assert.rejects(check("pointer"), /pointer is only a pointer of Git LFS/);
    await check("plain");
  }
});

it("each address of a repository gives one name, without its password", async () => {
  using clone = repository(`git remote add a git@example.com:Team/shop.git
    git remote add b https://ci:hush@example.com/team/shop/; git remote add c ssh://git@example.com:22/team/shop.git
    git remote add d https://ci:hush@example.com/blog`);
  assert.deepEqual(await remotesOf(clone.path), ["blog", "team/shop"]);
});
