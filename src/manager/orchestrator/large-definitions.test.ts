import assert from "node:assert/strict";
import { test } from "node:test";
import { makePort } from "../../shared/cluster/testing/factories.ts";
import { BATCH_BYTES, jsonBytesOf, writtenObjects } from "../store/batches.ts";
import { SimulatedCluster } from "./testing/simulated-cluster.ts";

const REPLICAS = 30;

for (const plansInTurns of [false, true]) {
  test(`the loops write large tasks in transactions of a few MB (in turns: ${plansInTurns})`, async () => {
    await using cluster = await SimulatedCluster.of(["n1", "n2"], { plansInTurns });
    let largest = 0;
    cluster.store.subscribe(({ changes }) => {
      // The simulated agents report all tasks in one transaction.
      const isReport = changes.some(
        (change) =>
          change.kind === "task" &&
          change.action === "update" &&
          change.old.nodeID !== undefined &&
          change.old.status !== change.object.status,
      );
      if (!isReport) largest = Math.max(largest, jsonBytesOf(writtenObjects(changes)));
    });
    const task = { containerSpec: { image: "web", env: ["A".repeat(1_000_000)] } };
    await cluster.createService({ id: "web", replicas: REPLICAS, task, ports: [makePort()] });
    await cluster.updateService("web", (spec) => ({
      ...spec,
      endpointSpec: { mode: "vip", ports: [makePort({ publishedPort: 8081 })] },
    }));
    const tasks = (await cluster.settle()).tasksOfService("web");
    assert.deepEqual(
      tasks.map(({ status, endpoint }) => [status.state, endpoint?.ports[0]?.publishedPort]),
      Array.from({ length: REPLICAS }, () => ["running", 8081]),
    );
    assert.ok(largest < 2 * BATCH_BYTES, `${largest} bytes`);
  });
}
