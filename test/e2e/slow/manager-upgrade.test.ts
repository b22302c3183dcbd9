/**
 * Three managers of the previous release are upgraded in turn under requests and writes, and one returns. Their clocks differ
 * by 30 s.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { findEtcd } from "../../../src/manager/etcd/etcd-program.ts";
import {
  EarlierVersion,
  PREVIOUS_RELEASE,
  previousProgram,
} from "../../support/earlier-version.ts";
import { unharmed } from "../../support/load.ts";
import { allReachable, managerStatuses } from "../../support/manager-status.ts";
import { formManagers } from "../../support/skewed-managers.ts";
import { Swarm } from "../../support/swarm.ts";
import { Writer } from "../../support/writers.ts";

const PORT = 8080;
const PRESENT = join(REPOSITORY, "bin/weft");
/** A planned change of leader keeps writes waiting for 0.5 s. Other tests use the same processors. */
const GAP_MS_MAX = 20_000;
/** The pause of each client between two writes. */
const PAUSE_MS = 25;

test("an upgrade and a return of managers fail no request and no write, and two releases elect a leader", {
  skip: (await labUnavailable()) ?? (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false,
}, async (context) => {
  const previous = await previousProgram();
  await using swarm = new Swarm(await Lab.create({ hosts: 3, clients: 1, images: ["nginx"] }));
  await formManagers(swarm.hosts, { program: previous, flags: ["--etcd", findEtcd()] });
  await swarm.create("web", "--replicas", "2", "--publish", `${PORT}:80`, "nginx");
  await swarm.answering(PORT);
  const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${PORT}/`);
  const gaps: number[] = [];
  let returned: Host | undefined;
  await unharmed([swarm.client()], urls, async () => {
    for (const host of swarm.hosts) gaps.push(await replaced(host, PRESENT, swarm.hosts));
    returned = await leaderOf(swarm);
    gaps.push(await replaced(returned, previous, swarm.hosts));
  });
  context.diagnostic(`writes waited for ${gaps.join(", ")} ms`);
  assert.ok(Math.max(...gaps) < GAP_MS_MAX, `writes waited for ${gaps.join(", ")} ms`);
  // The two survivors must have different releases. A manager gives up the lead when it stops.
  if (returned === (await leaderOf(swarm))) await returned.restartDaemon();
  await allReachable(swarm.manager);
  const lost = await leaderOf(swarm);
  assert.notEqual(lost.name, returned?.name);
  await lost.crash();
  for (const host of swarm.hosts.filter((each) => each !== lost)) {
    const write = () => host.dockerOk(["node", "update", "--label-add", "elected=yes", host.name]);
    await until(write, { what: `a write through ${host.name}` });
  }
});

async function leaderOf({ manager, hosts }: Swarm): Promise<Host> {
  const statuses = await managerStatuses(manager);
  return hosts.find(({ name }) => statuses[name] === "Leader") ?? assert.fail("no manager leads");
}

/** Replaces the daemon as a package does. Resolves with the longest time that a write through the others waited. */
async function replaced(host: Host, program: string, hosts: readonly Host[]): Promise<number> {
  const others = hosts.filter((each) => each !== host);
  const writers = others.map(
    (each) =>
      new Writer(
        each,
        `${program === PRESENT ? "upgrade" : "return"}-${host.name}-${each.name}`,
        PAUSE_MS,
      ),
  );
  await until(() => writers.every(({ acknowledged }) => acknowledged.length > 0), {
    what: "a write through each other manager",
  });
  for (const writer of writers) writer.restartGap();
  await host.replaceDaemon(program);
  await allReachable(host);
  await Promise.all(writers.map((writer) => writer.stop()));
  assert.deepEqual(
    writers.flatMap(({ refusals }) => refusals),
    [],
  );
  return Math.round(Math.max(...writers.map(({ longestGapMs }) => longestGapMs)));
}
