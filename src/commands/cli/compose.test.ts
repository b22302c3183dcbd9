/** `weft compose convert` with scripts in the place of Docker's programs. test/e2e/slow/ has the real ones. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { runProgram } from "../../base/process/program.ts";

const WEFT = join(import.meta.dirname, "../../../bin/weft");
const PROJECT = '{"name": "shop", "services": {"web": {"image": "nginx", "cpuset": "0"}}}';
/** Prints its arguments as warnings. */
const DOCKER = `case "$*" in
  --version) echo "Docker version 29.5.2, build x" ;;
  "compose version --short") echo dev ;;
  *) printf '[%s]' "$@" >&2; echo '${PROJECT}' ;;
esac`;

async function convert(programs: Readonly<Record<string, string>>, ...flags: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), "weft-compose-"));
  try {
    for (const [name, script] of Object.entries(programs)) {
      writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
    const environment = { PATH: `${directory}:/usr/bin:/bin` };
    return await runProgram(WEFT, ["compose", "convert", ...flags], {
      environment,
      deadlineMs: 120_000,
    });
  } finally {
    rmSync(directory, { recursive: true });
  }
}

it("options reach Compose as they are, and the list goes to standard error", async () => {
  const flags = [
    "-f",
    "a $(b).yaml",
    "--file=-c",
    "--profile",
    "*",
    "-p",
    "shop",
    "--env-file",
    "e",
  ];
  const { status, stdout, stderr } = await convert({ docker: DOCKER }, ...flags);
  assert.equal(status, 0);
  assert.match(stdout, /^\{\n {2}"version": "3.9",/);
  const args =
    "[compose][--file=a $(b).yaml][--file=-c][--profile=*][--env-file=e][--project-name=shop][config]";
  assert.ok(stderr.startsWith(args), stderr);
  assert.match(stderr, /Not converted:\n {2}services\.web\.cpuset\n/);
});

it("--stack sets the prefix of the names whose length is checked", async () => {
  const { stderr } = await convert({ docker: DOCKER }, "--stack", "s".repeat(60));
  assert.match(stderr, /named s{60}_web, which has more than 63 characters/);
});

it("--strict prints no stack", async () => {
  const { status, stdout, stderr } = await convert({ docker: DOCKER }, "--strict");
  assert.deepEqual([status, stdout], [1, ""]);
  assert.match(stderr, /cpuset\n.*\nweft compose: some keys are not converted/);
});

it("a missing Compose and version 1 are named, with what to install", async () => {
  const [missing, old] = await Promise.all([
    convert({ docker: "exit 125", "docker-compose": "exit 127" }),
    convert({ docker: "exit 125", "docker-compose": "echo 1.29.2" }),
  ]);
  assert.deepEqual([missing.status, old.status], [1, 1]);
  assert.match(missing.stderr, /Docker Compose is not installed\. Install .*docker-compose-plugin/);
  assert.match(old.stderr, /'docker-compose' is version 1\.29\.2, which is too old\. Install/);
});
