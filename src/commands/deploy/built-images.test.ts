/** A script takes the place of Compose. test/e2e/slow/stack-releases.test.ts has real builds. */

import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { Json } from "../../base/data/decode.ts";
import { isImageReference } from "../../manager/control/services/image-reference.ts";
import { stackName } from "../compose/project.ts";
import { type Build, buildImages, builtImagesOf } from "./built-images.ts";

const PROJECT = {
  name: "shop",
  services: {
    web: { image: "app:1", build: { context: "/shop", args: { PRICE: "$5" }, tags: ["app:new"] } },
    worker: { image: "docker.io/library/app:1" },
    job: { build: { context: "/job" }, depends_on: { web: {}, off: { required: false } } },
    db: { image: "postgres" },
  },
};
const imagesOf = (project: Json, stack: string) =>
  builtImagesOf({ project, stackName: stack, keyInStack: stackName });
const BUILD: Build = {
  directory: "/srv/shop",
  compose: { command: ["docker-compose"], environment: {} },
  options: {
    file: [],
    profile: [],
    "env-file": [],
    "project-name": undefined,
    "project-directory": undefined,
  },
  project: PROJECT,
  images: imagesOf(PROJECT, "prod"),
};

/** Resolves with the output of the script, and the arguments of `docker` after it. `images` are those that the Engine has. */
async function buildWith(script: string, flags = {}, images = ""): Promise<string> {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-build-"));
  const { path } = directory;
  const docker = `[ "$2" != inspect ] || exec printf '${images}' >&3; echo "$@"`;
  const programs = { "docker-compose": script, docker };
  for (const [name, text] of Object.entries(programs))
    writeFileSync(join(path, name), `#!/bin/sh\nexec 3>&1 >>${path}/out\n${text}\n`, {
      mode: 0o755,
    });
  const environment = { PATH: `${path}:/bin`, DOCKER_DEFAULT_PLATFORM: "linux/s390x" };
  const workplace = { environment, directory: path, signal: new AbortController().signal };
  await buildImages(BUILD, { pull: false, "no-cache": false, ...flags }, workplace);
  return readFileSync(join(path, "out"), "utf8");
}

test("a build fails with any exit status but 0, and when Compose is killed", async () => {
  await buildWith("exit 0");
  for (const script of ["exit 1", "exit 17", "kill -KILL $$"])
    await assert.rejects(buildWith(script), /the build has failed/, script);
});

test("no two deploys or services share a name, and each name is valid", () => {
  const services = { A_b: { build: {} }, "a-b": { build: {} }, _: { build: {} } };
  const names = ["My_.shop", "My_.shop"]
    .flatMap((stack) => imagesOf({ name: "shop", services }, stack))
    .map(({ name }) => name);
  assert.equal(new Set(names).size, 6);
  assert.ok(names.every(isImageReference), names.join());
});

test("the builder sets the names of all services with its image, and Compose's own name goes", async () => {
  const [project = "", removed] = (await buildWith("cat")).split(/^(?=image rm)/m);
  const { web, job } = JSON.parse(project).services;
  const [forWeb, forWorker, forJob, ...others] = BUILD.images.map(({ name }) => name);
  assert.match(forWorker ?? "", /^weft\.invalid\/prod\/worker:/);
  assert.deepEqual(
    [web.build.tags, job.build.tags, web.build.args, others],
    [["app:new", forWeb, forWorker], [forJob], { PRICE: "$$5" }, []],
  );
  assert.deepEqual(job.depends_on, ["web"]);
  assert.equal(removed, "image rm --no-prune -- shop-job\n");
});

test("the user's image keeps Compose's own name, but another deploy's does not", async () => {
  const user = "sha256:old mine:1 shop-job:latest\n";
  assert.equal(await buildWith("true", {}, user), "image tag sha256:old shop-job\n");
  const deploy = `sha256:new shop-job:latest ${BUILD.images[0]?.name}\n`;
  assert.equal(await buildWith("true", {}, deploy), "image rm --no-prune -- shop-job\n");
});

test("a build gets --pull and --no-cache, and a platform that hides the one in .env", async () => {
  const script = 'echo "$@"; printenv DOCKER_DEFAULT_PLATFORM';
  assert.match(await buildWith(script), / build\n\nimage/);
  assert.match(
    await buildWith(script, { pull: true, "no-cache": true }),
    / build --pull --no-cache\n/,
  );
});
