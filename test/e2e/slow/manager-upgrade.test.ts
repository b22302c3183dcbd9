/** All managers of a cluster are upgraded, one after the other, under requests and writes. Their clocks differ by 30 s. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { unharmed } from "../../support/load.ts";
import { allReachable } from "../../support/manager-status.ts";
import { formManagers } from "../../support/skewed-managers.ts";
import { Swarm } from "../../support/swarm.ts";
import { Writer } from "../../support/writers.ts";

const PORT = 8080;
/** A planned change of leader keeps writes waiting for 0.5 s. Other tests use the same processors. */
const GAP_MS_MAX = 20_000;
/** The pause of each client between two writes. */
const PAUSE_MS = 25;

test("an upgrade of all managers, one after the other, fails no request and no write", {
  skip: (await labUnavailable()) ?? false,
}, async (context) => {
  await using swarm = new Swarm(await Lab.create({ hosts: 3, clients: 1, images: ["nginx"] }));
  await formManagers(swarm.hosts);
  await swarm.create("web", "--replicas", "2", "--publish", `${PORT}:80`, "nginx");
  await swarm.answering(PORT);
  const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${PORT}/`);
  const gaps: number[] = [];
  await unharmed([swarm.client()], urls, async () => {
    for (const host of swarm.hosts) gaps.push(await upgraded(host, swarm.hosts));
  });
  context.diagnostic(`writes waited for ${gaps.join(", ")} ms`);
  assert.ok(Math.max(...gaps) < GAP_MS_MAX, `writes waited for ${gaps.join(", ")} ms`);
});

/** Restarts the daemon as an upgrade does. Resolves with the longest time that a write through the others waited. */
async function upgraded(host: Host, hosts: readonly Host[]): Promise<number> {
  const others = hosts.filter((each) => each !== host);
  const writers = others.map(
    (each) => new Writer(each, `upgrade-${host.name}-${each.name}`, PAUSE_MS),
  );
  await until(() => writers.every(({ acknowledged }) => acknowledged.length > 0), {
    what: "a write through each other manager",
  });
  for (const writer of writers) writer.restartGap();
  await host.restartDaemon();
  await allReachable(host);
  await Promise.all(writers.map((writer) => writer.stop()));
  assert.deepEqual(
    writers.flatMap(({ refusals }) => refusals),
    [],
  );
  return Math.round(Math.max(...writers.map(({ longestGapMs }) => longestGapMs)));
}
