/** A cluster of 0.1.0 is upgraded to this version directly. Its nodes do not work together until all have it. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { createOneOfEach, EarlierVersion, FIRST_RELEASE } from "../support/earlier-version.ts";
import { Swarm } from "../support/swarm.ts";

const skip = (await labUnavailable()) ?? (await EarlierVersion.unavailable(FIRST_RELEASE)) ?? false;
const PRESENT = new URL("../../bin/weft", import.meta.url).pathname;
const PORT = 8080;

/** Newer kernels refuse one rule as 0.1.0 spells it. That version would then start no task in a network. */
function adaptToKernel({ program }: EarlierVersion): void {
  const file = join(program, "../../src/datapath/rules/desired-ruleset.ts");
  const protocol = '${address.startsWith("ip6") ? "ip6 nexthdr" : "ip protocol"}';
  const source = readFileSync(file, "utf8");
  writeFileSync(file, source.replace(/meta l4proto(?= \. th dport \. \$\{address)/, protocol));
}

for (const first of ["manager", "node"]) {
  test(`a cluster of 0.1.0 keeps its tasks if the ${first} is upgraded first`, {
    skip,
  }, async () => {
    await using earlier = await EarlierVersion.extract(FIRST_RELEASE);
    adaptToKernel(earlier);
    await using swarm = new Swarm(await Lab.create({ hosts: 2, clients: 1, images: ["nginx"] }));
    await Promise.all(swarm.hosts.map((host) => host.startDaemon({ program: earlier.program })));
    await swarm.form();
    await createOneOfEach(swarm, PORT);
    await swarm.answering(PORT);
    const running = async () => (await swarm.running("web")).map(({ id }) => id).sort();
    const before = await running();
    const [manager, worker] = [swarm.lab.host(1), swarm.lab.host(2)];
    const [early, late] = first === "manager" ? [manager, worker] : [worker, manager];
    await early.replaceDaemon(PRESENT);
    const advice = `upgrade the ${late === manager ? "manager" : "node"}`;
    await until(() => worker.daemonLog().includes(advice), { what: `the advice to ${advice}` });
    await late.replaceDaemon(PRESENT);
    await swarm.allReady();
    await swarm.answering(PORT);
    assert.deepEqual(await running(), before);
    await swarm.create(
      "later",
      "--secret",
      "password",
      "--config",
      "settings",
      "--network",
      "backend",
      "nginx",
    );
  });
}
