/** A node returns with a task whose cluster volume was given to another task meanwhile. */
import assert from "node:assert/strict";
import type { Program } from "../edges/programs.ts";
import { create, setImage } from "../operations/services.ts";
import type { ServiceSpec } from "../operations/specs.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const THREE = { nodes: 3, managers: 1 };
/** Another task gets a node with the volume after 30 s, and the volume moves there after 60 s. */
const AWAY_MS = { promised: 40_000, moved: 70_000 };

function ledger(Name: string, Order = "stop-first"): ServiceSpec {
  const Mounts = [{ Type: "cluster", Source: "orders", Target: "/volumes/orders" }];
  return {
    Name,
    TaskTemplate: {
      ContainerSpec: { Image: "quick:latest", Mounts },
      Placement: { Constraints: ["node.role==worker"] },
    },
    Mode: { Replicated: { Replicas: 1 } },
    UpdateConfig: { Order },
  };
}

async function started({ cluster, random, converge }: Stage, spec: ServiceSpec): Promise<Program> {
  await create(cluster, random, spec);
  await converge();
  return cluster.programs[0] as Program;
}

for (const order of ["stop-first", "start-first"]) {
  scenario(
    `a ${order} update during a node's absence gets the cluster volume when that node returns`,
    THREE,
    async (stage) => {
      const { cluster, random, converge } = stage;
      const old = await started(stage, ledger("ledger1", order));
      old.host.pause();
      await cluster.world.sleep(5_000);
      await setImage(cluster, random, "ledger1", "quick:latest");
      await cluster.world.sleep(AWAY_MS.promised);
      old.host.resume();
      await converge();
      assert.equal(old.hasEnded, true);
    },
  );
}

for (const [how, awayMs] of Object.entries(AWAY_MS)) {
  scenario(
    `a returned task stops if its volume was ${how} to another service`,
    THREE,
    async (stage) => {
      const { cluster, random, converge } = stage;
      const old = await started(stage, ledger("ledger1"));
      await create(cluster, random, ledger("ledger2"));
      old.host.pause();
      await cluster.world.sleep(awayMs);
      old.host.resume();
      await converge();
      assert.deepEqual(
        cluster.programs.map(({ service }) => service),
        ["ledger2"],
      );
    },
  );
}

scenario("a returned task continues only if its volume has not moved", THREE, async (stage) => {
  const { cluster, converge } = stage;
  const old = await started(stage, ledger("ledger1"));
  for (const awayMs of [AWAY_MS.promised, AWAY_MS.moved]) {
    assert.equal(old.hasEnded, false);
    // The replacement does not run yet when the node returns.
    for (const { engine, host } of cluster.nodes) if (host !== old.host) engine.slowness = 1_000;
    old.host.pause();
    await cluster.world.sleep(awayMs);
    assert.deepEqual(cluster.programs, [old]);
    old.host.resume();
    await cluster.world.sleep(10_000);
    for (const { engine } of cluster.nodes) engine.slowness = 1;
    // An operation that has begun stays slow. A start is the longest.
    await cluster.world.sleep(300_000);
    await converge();
  }
  assert.equal(old.hasEnded, true);
});
