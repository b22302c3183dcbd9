import assert from "node:assert/strict";
import { test } from "node:test";
import { diagnoser } from "../../causes/diagnosis.ts";
import { SimulatedCluster } from "../testing/simulated-cluster.ts";
import { restartsOfService } from "./restart-counts.ts";

async function crash(cluster: SimulatedCluster, status = {}): Promise<void> {
  await cluster.endTask(cluster.running("s")[0]?.id ?? "", "failed", status);
  await cluster.advance(5_000);
}

function restarts(cluster: SimulatedCluster): number {
  return restartsOfService(cluster.store.view().tasksOfService("s"));
}

test("the restart count outlives the task history and a move, and an update begins it again", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  await cluster.createService({ id: "s" });
  for (let round = 0; round < 8; round += 1) await crash(cluster);
  assert.equal(cluster.store.view().tasksOfService("s").length, 5);
  assert.equal(restarts(cluster), 8);
  const before = cluster.running("s")[0]?.nodeID ?? "";
  await cluster.store.update((tx) => tx.delete("node", before));
  await cluster.settle();
  assert.notEqual(cluster.running("s")[0]?.nodeID ?? before, before);
  assert.equal(restarts(cluster), 8);
  await cluster.updateService("s", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, forceUpdate: 1 },
  }));
  await cluster.advance(10_000);
  assert.equal(restarts(cluster), 0);
});

test("a series of failures ends with a long run, and a stop from outside is none", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  await cluster.createService({ id: "s" });
  const inRow = () => cluster.running("s")[0]?.orchestration?.failures?.inRow;
  await crash(cluster);
  await crash(cluster);
  assert.equal(inRow(), 2);
  await cluster.advance(600_000);
  await crash(cluster);
  assert.equal(inRow(), 1);
  await crash(cluster, { interrupted: true });
  assert.deepEqual([inRow(), restarts(cluster)], [undefined, 4]);
});

test("a program that crashes every 50 s is failing in every second of its loop", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  await cluster.createService({ id: "s" });
  const seen = new Set<string>();
  for (let second = 1; second <= 250; second += 1) {
    if (second % 50 === 0) await cluster.endTask(cluster.running("s")[0]?.id ?? "", "failed");
    const snapshot = await cluster.advance(1_000);
    const diagnoses = snapshot.list("service").map(diagnoser(snapshot, cluster.clock.now()));
    if (second >= 100) for (const { condition } of diagnoses) seen.add(condition);
  }
  assert.deepEqual([...seen], ["failing"]);
});
