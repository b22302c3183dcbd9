/** A successor needs addresses of its own. In a full network it gets those of its predecessor. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TaskSpec } from "../../shared/cluster/objects.ts";
import { makeNetwork, makeNode, makePort } from "../../shared/cluster/testing/factories.ts";
import { SimulatedCluster } from "./testing/simulated-cluster.ts";

/** Has five addresses, and a service takes one for itself. */
async function addNetwork(cluster: SimulatedCluster, id: string, number: number): Promise<void> {
  const { spec, ...ingress } = makeNetwork({ id, vni: 4_096 + number });
  const ipam = { driver: "default", config: [{ subnet: `10.9.${number}.0/29` }] };
  await cluster.store.update((tx) =>
    tx.put("network", { ...ingress, spec: { ...spec, name: id, ingress: false }, ipam }),
  );
}

async function clusterOf(...nodes: string[]): Promise<SimulatedCluster> {
  const cluster = await SimulatedCluster.of(nodes);
  await addNetwork(cluster, "one", 1);
  await addNetwork(cluster, "two", 2);
  return cluster;
}

const within = (...names: string[]) => ({ networks: names.map((target) => ({ target })) });

/** Resolves with the images of the running tasks, and the least number that ran meanwhile. */
async function updated(cluster: SimulatedCluster, change: Partial<TaskSpec> = {}) {
  let least = Infinity;
  cluster.beforeTurn = () => void (least = Math.min(least, cluster.running("s").length));
  await cluster.updateService("s", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, containerSpec: { image: "new" }, ...change },
  }));
  for (let step = 0; step < 3; step++) await cluster.advance(5_000);
  const images = cluster.running("s").map(({ spec }) => spec.containerSpec.image);
  return { renewed: images.filter((image) => image === "new").length, least };
}

test("an update in full networks replaces one task after the other", async () => {
  await using cluster = await clusterOf("n1");
  await cluster.createService({ id: "s", replicas: 4, task: within("one", "two") });
  assert.deepEqual(await updated(cluster), { renewed: 4, least: 3 });
  assert.equal(cluster.store.view().get("service", "s")?.updateStatus?.state, "completed");
});

test("an update in a full ingress network replaces the tasks of a global service", async () => {
  await using cluster = await SimulatedCluster.of([]);
  await cluster.store.update((tx) => {
    const ipam = { driver: "default", config: [{ subnet: "10.255.0.0/29" }] };
    for (const ingress of tx.list("network")) tx.put("network", { ...ingress, ipam });
    for (const id of ["n1", "n2"]) tx.put("node", makeNode({ id, hostname: id }));
  });
  await cluster.createService({ id: "s", global: true, ports: [makePort()] });
  assert.deepEqual(await updated(cluster), { renewed: 2, least: 1 });
});

test("waiting tasks and services do not take the address that an update frees", async () => {
  await using cluster = await clusterOf("n1");
  await cluster.createService({ id: "other", replicas: 0, task: within("one") });
  await cluster.createService({ id: "s", replicas: 3, task: within("one") });
  await cluster.updateService("other", (spec) => ({
    ...spec,
    mode: { replicated: { replicas: 1 } },
  }));
  await cluster.createService({ id: "third", task: within("one") });
  assert.deepEqual(await updated(cluster), { renewed: 3, least: 2 });
});

test("a rollback in a full network restores the task that the update has cost", async () => {
  await using cluster = await clusterOf("n1");
  cluster.fates.set("new", "failed");
  await cluster.createService({ id: "s", replicas: 4, task: within("one") });
  await cluster.updateService("s", (spec) => ({
    ...spec,
    updateConfig: { parallelism: 1, failureAction: "rollback" },
  }));
  assert.deepEqual(await updated(cluster), { renewed: 0, least: 3 });
  assert.equal(cluster.store.view().get("service", "s")?.updateStatus?.state, "rollback_completed");
  assert.equal(cluster.running("s").length, 4);
});

test("an old task stays if its successor also needs a full network that it is not in", async () => {
  await using cluster = await clusterOf("n1");
  await cluster.createService({ id: "other", replicas: 3, task: within("two") });
  await cluster.createService({ id: "s", replicas: 4, task: within("one") });
  assert.deepEqual(await updated(cluster, within("one", "two")), { renewed: 0, least: 4 });
});

test("a drain in a full network moves the tasks without a wait", async () => {
  await using cluster = await clusterOf("n1", "n2");
  await cluster.createService({ id: "s", replicas: 4, task: within("one"), ports: [makePort()] });
  await cluster.changeNode("n1", { availability: "drain" });
  await cluster.settle();
  assert.equal(cluster.spread("s"), "n2:4");
});
