/** An old task gets its order to stop only from a leader that can write. Its successor must not start beside it after an outage. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { SimulatedCluster } from "../testing/simulated-cluster.ts";
import { DATA, update } from "../testing/volume-clusters.ts";

/** The drain timeout, the grace period and a minute. */
const STOP_MS = 80_000;

const OUTAGES: Record<string, (cluster: SimulatedCluster) => Promise<unknown>> = {
  "an hour without a leader": (cluster) =>
    cluster.restart(async () => cluster.clock.advance(3_600_000)),
  "an hour with a full disk": async (cluster) => {
    const { store } = cluster;
    const write = store.update.bind(store);
    store.update = () => Promise.reject(new Error("the disk is full"));
    await cluster.advance(3_600_000);
    store.update = write;
  },
  "a release just before the limit": async (cluster) => {
    await cluster.advance(STOP_MS - 1);
    await cluster.store.update((tx) => {
      for (const task of tx.list("task"))
        if (!isWanted(task)) tx.put("task", { ...task, isReleased: true });
    });
  },
};

for (const [outage, cause] of Object.entries(OUTAGES)) {
  for (const [kind, data] of Object.entries({ with: { mounts: [DATA] }, without: {} })) {
    test(`after ${outage}, a task ${kind} a volume has its whole time to stop`, async () => {
      await using cluster = await SimulatedCluster.of(["n1"]);
      const task = { containerSpec: { image: "db", ...data } };
      await cluster.createService({ id: "db", replicas: 1, task });
      cluster.requested = (one) => (isWanted(one) ? one.desiredState : "running");
      await update(cluster, "db");
      await cause(cluster);
      await cluster.advance(STOP_MS - 1);
      assert.equal(cluster.spread("db"), "");
      await cluster.advance(1);
      assert.equal(cluster.spread("db"), "n1:1");
    });
  }
}
