/** Installations with npm, away from the checkout: each `weft` runs a cluster. `make release-check` runs this. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { Lab } from "../../src/lab/lab.ts";
import { runOk } from "../../src/lab/process.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { Swarm } from "../support/swarm.ts";

/** npm downloads Node.js, and a registry may be slow. */
const INSTALL_MS = 600_000;
/** As a user's shell has them, which npm needs to reach its registry. */
const env = Object.fromEntries(
  Object.entries(process.env).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, value]],
  ),
);

describe("npm install -g", { skip: (await labUnavailable()) ?? false }, () => {
  const work = mkdtempSync(join(tmpdir(), "weft-npm-"));
  after(() => rmSync(work, { recursive: true }));

  it("of the packed project gives a working weft", async () => {
    await runOk(["npm", "pack", REPOSITORY, "--pack-destination", work], { env });
    const version = (
      await runOk(["npm", "pkg", "get", "version", "--prefix", REPOSITORY], { env })
    ).trim();
    await mainJob(await install(join(work, `weft-${JSON.parse(version) as string}.tgz`)));
  });

  it("of a git address gives a working weft", async () => {
    await mainJob(await install(`git+file://${REPOSITORY}`));
  });

  async function install(source: string): Promise<string> {
    const prefix = mkdtempSync(join(work, "prefix-"));
    await runOk(["npm", "install", "-g", "--prefix", prefix, source], {
      env,
      timeoutMs: INSTALL_MS,
    });
    return join(prefix, "bin/weft");
  }
});

async function mainJob(program: string): Promise<void> {
  assert.match(await runOk(["env", "-i", program, "version"]), /^Weft .*Node\.js 26\./);
  await using lab = await Lab.create({ hosts: 2, clients: 1, images: ["nginx"] });
  await Promise.all(lab.hosts.map((host) => host.startDaemon({ program })));
  const swarm = new Swarm(lab);
  await swarm.form();
  await swarm.create("web", "--publish", "published=8080,target=80", "nginx");
  await swarm.answering(8080);
}
