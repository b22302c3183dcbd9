import assert from "node:assert/strict";
import { test } from "node:test";
import type { Node, TaskSpec } from "../../../shared/cluster/objects.ts";
import { makeNode } from "../../../shared/cluster/testing/factories.ts";
import { SimulatedCluster } from "../testing/simulated-cluster.ts";

const reserving = (gibibytes: number) => ({
  resources: { reservations: { memoryBytes: gibibytes * 2 ** 30 } },
});

/** Each node has 8 GiB, so a task leaves no room for its replacement. */
async function clusterWith(nodes: readonly string[], global = false) {
  const cluster = await SimulatedCluster.of(nodes);
  const task = { containerSpec: { image: "v1" }, ...reserving(5) };
  await cluster.createService({ id: "s", global, task });
  return cluster;
}

async function describeNode(
  cluster: SimulatedCluster,
  id: string,
  description: Partial<NonNullable<Node["description"]>>,
) {
  await cluster.store.update((tx) => tx.put("node", makeNode({ id, description })));
}

/** Returns the images of the tasks that run a minute later. */
async function update(cluster: SimulatedCluster, change: Partial<TaskSpec>) {
  const taskTemplate = { forceUpdate: 0, containerSpec: { image: "v2" }, ...change };
  const updateConfig = { parallelism: 0 };
  await cluster.updateService("s", (spec) => ({ ...spec, taskTemplate, updateConfig }));
  await cluster.settle();
  await cluster.advance(60_000);
  return imagesOf(cluster);
}

function imagesOf(cluster: SimulatedCluster) {
  return cluster
    .running("s")
    .map(({ spec }) => spec.containerSpec.image)
    .sort();
}

const MISTAKES: Record<string, Partial<TaskSpec>> = {
  memory: reserving(500),
  CPUs: { resources: { reservations: { nanoCPUs: 500e9 } } },
  "generic resource": {
    resources: {
      reservations: { genericResources: [{ discreteResourceSpec: { kind: "gup", value: 1 } }] },
    },
  },
  "log driver": { logDriver: { name: "journal" } },
  platform: { placement: { platforms: [{ os: "linux", architecture: "arm64" }] } },
  "cluster volume": {
    containerSpec: { image: "v2", mounts: [{ type: "cluster", source: "dta", target: "/data" }] },
  },
};

for (const [name, mistake] of Object.entries(MISTAKES)) {
  test(`the old task runs on while no node has the ${name} of its replacement`, async () => {
    await using cluster = await clusterWith(["n1"]);
    const plugins = [{ type: "Log", name: "journald" }];
    await describeNode(cluster, "n1", { engine: { engineVersion: "28", labels: {}, plugins } });
    assert.deepEqual(await update(cluster, mistake), ["v1"]);
    assert.deepEqual(await update(cluster, reserving(6)), ["v2"]);
  });
}

test("the old task runs on while its only node is paused, and then makes room", async () => {
  await using cluster = await clusterWith(["n1"]);
  await cluster.changeNode("n1", { availability: "pause" });
  assert.deepEqual(await update(cluster, reserving(6)), ["v1"]);
  await cluster.changeNode("n1", { availability: "active" });
  assert.deepEqual(imagesOf(cluster), ["v2"]);
});

test("a global service keeps its task on a node that is too small for the replacement", async () => {
  await using cluster = await clusterWith(["n1", "n2"], true);
  await describeNode(cluster, "n2", { resources: { nanoCPUs: 1e9, memoryBytes: 12 * 2 ** 30 } });
  assert.deepEqual(await update(cluster, reserving(10)), ["v1", "v2"]);
});

test("a task that stays with its volume does not stop for the room of another node", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const mounts = [{ type: "volume", source: "data", target: "/data" }] as const;
  const spec = { labels: { "weft.volumes": "stay" } };
  await cluster.createService({ id: "s", spec, task: { containerSpec: { image: "v1", mounts } } });
  await describeNode(cluster, "n2", { resources: { nanoCPUs: 1e9, memoryBytes: 16 * 2 ** 30 } });
  const change = { containerSpec: { image: "v2", mounts }, ...reserving(10) };
  assert.deepEqual(await update(cluster, change), ["v1"]);
});

test("an update waits for the room of another service, and continues when that is free", async () => {
  await using cluster = await clusterWith(["n1"]);
  await cluster.createService({ id: "other", task: reserving(3) });
  assert.deepEqual(await update(cluster, reserving(6)), ["v1"]);
  const mode = { replicated: { replicas: 0 } };
  await cluster.updateService("other", (spec) => ({ ...spec, mode }));
  await cluster.settle();
  await cluster.advance(5_000);
  assert.deepEqual(imagesOf(cluster), ["v2"]);
});

test("two services can swap their resources, although each holds what the other needs", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const kinds = { s: "gpu", other: "fpga" };
  const one = (kind: string) => ({ discreteResourceSpec: { kind, value: 1 } });
  const genericResources = Object.values(kinds).map(one);
  await describeNode(cluster, "n1", { resources: { genericResources } });
  const needing = (kind: string) => ({
    resources: { reservations: { genericResources: [one(kind)] } },
  });
  for (const [id, kind] of Object.entries(kinds))
    await cluster.createService({ id, task: needing(kind) });
  await cluster.updateService("other", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, ...needing(kinds.s) },
  }));
  assert.deepEqual(await update(cluster, needing(kinds.other)), ["v2"]);
  assert.equal(cluster.running("other").length, 1);
});
