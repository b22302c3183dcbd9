/** Each test follows the advice for a task that waits for its data. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { LEFT_MESSAGE } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { makeNode } from "../../../shared/cluster/testing/factories.ts";
import { forgetCopies } from "../../local-volumes/volume-choices.ts";
import type { SimulatedCluster } from "../../orchestrator/testing/simulated-cluster.ts";
import {
  database,
  listVolumes,
  removeNode,
  STAY,
  scale,
} from "../../orchestrator/testing/volume-clusters.ts";
import { diagnoser } from "../diagnosis.ts";

function advice(cluster: SimulatedCluster): string {
  const snapshot = cluster.store.view();
  const service = snapshot.get("service", "db");
  assert.ok(service);
  const { causes } = diagnoser(snapshot, cluster.clock.now())(service);
  return causes.map(({ fix }) => fix).join("\n");
}

test("the advice for a missing volume names the old copy that would replace it", async () => {
  await using cluster = await database({ labels: STAY });
  await listVolumes(cluster, { n1: ["data"], n2: [] });
  await scale(cluster, "db", 0);
  await listVolumes(cluster, { n1: [] });
  await scale(cluster, "db", 1);
  assert.match(advice(cluster), /an empty volume, run 'weft volume forget data n1'\.$/);

  await listVolumes(cluster, { n2: ["data"] });
  assert.match(advice(cluster), /may then start on the copy on n2 instead/);
  await cluster.store.update((tx) => forgetCopies(tx, "data", new Set(["n1"])));
  await cluster.settle();
  assert.equal(cluster.spread("db"), "n2:1");
});

for (const [step, text, follow] of [
  ["mounting its disk", /with its data disk mounted/, (it) => listVolumes(it, { again: ["data"] })],
  ["removing its old node", /lost for good, run 'docker node rm n1'/, (it) => removeNode(it, "n1")],
] satisfies [string, RegExp, (cluster: SimulatedCluster) => Promise<void>][]) {
  test(`if a host joins again without the volume, ${step} ends the wait`, async () => {
    await using cluster = await database({ labels: STAY });
    await listVolumes(cluster, { n1: ["data"], n2: [] });
    await cluster.store.update((tx) => {
      const node = tx.get("node", "n1");
      assert.ok(node);
      tx.put("node", { ...node, status: { ...node.status, state: "down", message: LEFT_MESSAGE } });
      tx.put("node", makeNode({ id: "again", hostname: "n1" }));
    });
    await listVolumes(cluster, { again: [] });
    await cluster.advance(60_000);
    assert.equal(cluster.running("db").length, 0);
    assert.match(advice(cluster), text);

    await follow(cluster);
    assert.equal(cluster.running("db").length, 1);
  });
}
