import assert from "node:assert/strict";
import type { Cluster } from "../cluster.ts";
import type { Program } from "../edges/programs.ts";
import { stopEngine } from "../faults/engines.ts";
import { BATCH, batchSpec } from "../operations/jobs.ts";
import { deploy, serviceOf } from "../operations/timing.ts";
import { scenario } from "../scenario.ts";

async function nextRun(cluster: Cluster, earlier?: Program): Promise<Program> {
  const find = () => cluster.programs.find((program) => program !== earlier);
  assert.equal(await cluster.until(60_000, () => (find() ? undefined : "no run")), undefined);
  return find() as Program;
}

function endsOf(cluster: Cluster): readonly string[] {
  const tasks = cluster.objects?.tasksOfService(serviceOf(cluster, BATCH)?.id ?? "") ?? [];
  return tasks.map(({ status }) => (status.interrupted ? "interrupted" : status.state)).sort();
}

scenario(
  "a job runs once while its host is cut off, and a deploy waits for the earlier run",
  { nodes: 3, managers: 1 },
  async ({ cluster, random, converge }) => {
    const { world, nodes } = cluster;
    const spec = batchSpec(false);
    const Placement = { Constraints: ["node.role==worker"] };
    const version = (ForceUpdate: number) => ({
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, Placement, ForceUpdate },
    });
    await converge();
    await deploy(cluster, random, version(0));
    const { host } = await nextRun(cluster);
    {
      using cut = new DisposableStack();
      for (const other of nodes.filter((node) => node.host !== host)) {
        cut.defer(world.network.impair(host, other.host, { loss: 1 }));
        cut.defer(world.network.impair(other.host, host, { loss: 1 }));
      }
      await world.sleep(15_000);
    }
    await converge();
    assert.deepEqual(endsOf(cluster), ["complete"]);

    await deploy(cluster, random, version(1));
    const stopped = await nextRun(cluster);
    stopped.isHanging = true;
    await deploy(cluster, random, version(2));
    await nextRun(cluster, stopped);
    await converge();
    assert.deepEqual(endsOf(cluster), ["complete", "complete"]);
  },
);

for (const [end, expected] of [
  ["a shutdown", ["complete", "interrupted"]],
  ["a power failure", ["complete", "interrupted"]],
  ["its own exit", ["complete"]],
] as const) {
  scenario(
    `a job that ${end} ends without a daemon has the tasks ${expected.join(" and ")}`,
    { nodes: 1, managers: 1 },
    async ({ cluster, random, converge }) => {
      const [node = assert.fail()] = cluster.nodes;
      await converge();
      await deploy(cluster, random, batchSpec(false));
      const { config } = await nextRun(cluster);
      await node.stopDaemon();
      if (end === "its own exit") node.services.post(0, () => node.engine.exit(config.taskID, 0));
      await cluster.world.sleep(10);
      if (end !== "a power failure") stopEngine(node);
      await cluster.world.sleep(10);
      node.powerOff();
      node.powerOn();
      await cluster.world.sleep(10_000);
      await converge();
      assert.deepEqual(endsOf(cluster), expected);
    },
  );
}
