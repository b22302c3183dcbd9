/** A script takes the place of Compose. test/e2e/slow/deploy-cases.ts has real builds. */
import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { type Build, buildImages } from "./built-images.ts";

const BUILD: Build = {
  compose: { command: ["docker-compose"], environment: {} },
  options: {
    file: [],
    profile: [],
    "env-file": [],
    "project-name": undefined,
    "project-directory": undefined,
  },
  input: "",
  images: [],
};

async function buildWith(script: string): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-build-"));
  const { path } = directory;
  writeFileSync(join(path, "docker-compose"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const { signal } = new AbortController();
  await buildImages(BUILD, { environment: { PATH: path }, directory: path, signal });
}

test("a build fails with any exit status but 0, and when Compose is killed", async () => {
  await buildWith("exit 0");
  for (const script of ["exit 1", "exit 17", "kill -KILL $$"])
    await assert.rejects(buildWith(script), /the build has failed/, script);
});
