/** Situations for which SwarmKit's orchestrator and scheduler got a fix after Docker 20.10. update.test.ts has the delay. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseGenericResources } from "../../shared/cluster/nodes/generic-resources.ts";
import { makeNode } from "../../shared/cluster/testing/factories.ts";
import { SimulatedCluster } from "./testing/simulated-cluster.ts";

for (const [before, after, spread] of [
  ["gpu=a gpu=b", "gpu=a gpu=b gpu=c", "n1:2"],
  ["gpu=a gpu=b", "gpu=a", "n1:1 n2:1"],
  ["gpu=2", "gpu=1", "n1:1 n2:1"],
  ["gpu=2", "fpga=2", "n2:2"],
] as const) {
  test(`two tasks with a GPU run on ${spread} after n1 has changed from ${before} to ${after}`, async () => {
    await using cluster = await SimulatedCluster.of([]);
    const offer = async (id: string, terms: string) => {
      const resources = { genericResources: parseGenericResources(terms.split(" ")) };
      await cluster.store.update((tx) =>
        tx.put("node", { ...tx.get("node", id), ...makeNode({ id, description: { resources } }) }),
      );
      await cluster.settle();
    };
    await offer("n1", before);
    const reservations = { genericResources: parseGenericResources(["gpu=1"]) };
    await cluster.createService({ id: "s", replicas: 2, task: { resources: { reservations } } });
    await offer("n2", before);
    await offer("n1", after);
    assert.equal(cluster.spread("s"), spread);
  });
}

test("a job's complete tasks reserve nothing when their node changes, and go with their job", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const resources = { reservations: { nanoCPUs: 3e9 } };
  cluster.fates.set("once", "complete");
  const done = await cluster.createService({
    id: "job",
    jobStatus: { jobIteration: 0, lastExecution: "" },
    spec: { mode: { replicatedJob: { maxConcurrent: 1, totalCompletions: 3 } } },
    task: { containerSpec: { image: "once" }, resources },
  });
  assert.deepEqual(
    done.tasksOfService("job").map(({ status }) => status.state),
    Array(3).fill("complete"),
  );
  await cluster.createService({ id: "s", task: { resources } });
  const [task] = cluster.running("s");
  await cluster.changeNode("n1", { labels: { changed: "yes" } });
  await cluster.store.update((tx) => tx.delete("service", "job"));
  assert.deepEqual((await cluster.settle()).list("task"), [task]);
});

test("two preferences place all tasks that fit, although their groups are unequal and fill up", async () => {
  await using cluster = await SimulatedCluster.of(["a1", "b1", "b2", "b3"]);
  for (const { id } of cluster.store.view().list("node"))
    await cluster.changeNode(id, { labels: { zone: id.charAt(0), rack: id } });
  const preferences = ["zone", "rack"].map((key) => ({
    spread: { spreadDescriptor: `node.labels.${key}` },
  }));
  await cluster.createService({
    id: "s",
    replicas: 6,
    task: { placement: { preferences, maxReplicas: 3 } },
  });
  assert.equal(cluster.spread("s"), "a1:3 b1:1 b2:1 b3:1");
  await cluster.updateService("s", (spec) => ({ ...spec, mode: { replicated: { replicas: 13 } } }));
  await cluster.settle();
  assert.equal(cluster.spread("s"), "a1:3 b1:3 b2:3 b3:3");
});
