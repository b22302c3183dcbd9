/** Copies without data attract no writer, hold no task and cause no warning. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { diagnoser } from "../causes/diagnosis.ts";
import type { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import {
  claims,
  deploy,
  listVolumes,
  READ_ONLY,
  remove,
  scale,
  shutDown,
  stayingCluster,
  update,
} from "../orchestrator/testing/volume-clusters.ts";
import { forgetCopies } from "./volume-choices.ts";

const NODES = ["n1", "n2", "n3"];
const TWO = { mode: { replicated: { replicas: 2 } } };

function messages({ store }: SimulatedCluster): readonly string[] {
  const diagnose = diagnoser(store.view(), 0);
  return store
    .view()
    .list("service")
    .map(diagnose)
    .flatMap(({ causes, remarks }) => [...causes.map(({ problem }) => problem), ...remarks]);
}

const writer = (cluster: SimulatedCluster) => deploy(cluster, "app");
const readers = (cluster: SimulatedCluster) => deploy(cluster, "web", TWO, [READ_ONLY]);

for (const [order, deploys] of Object.entries({
  "the writer first": (it: SimulatedCluster) => writer(it).then(() => readers(it)),
  "the readers first": (it: SimulatedCluster) => readers(it).then(() => writer(it)),
  "both at once": (it: SimulatedCluster) => Promise.all([writer(it), readers(it)]),
})) {
  test(`a new stack's readers get the writer's copy, with ${order}`, async () => {
    await using cluster = await stayingCluster(NODES);
    await deploys(cluster);
    assert.deepEqual([cluster.spread("app"), cluster.spread("web")], ["n1:1", "n1:2"]);
    assert.deepEqual(messages(cluster), []);
  });
}

test("readers without a writer spread, keep their copies, and wait only 30 s for a node", async () => {
  await using cluster = await stayingCluster(NODES);
  await readers(cluster);
  await scale(cluster, "web", 3);
  assert.equal(cluster.spread("web"), "n1:1 n2:1 n3:1");
  await scale(cluster, "web", 1);
  await update(cluster, "web");
  assert.equal(cluster.spread("web"), "n1:1");
  for (const id of ["n2", "n3"]) await listVolumes(cluster, { [id]: [] });
  await shutDown(cluster, "n1");
  await cluster.advance(30_000);
  assert.equal(cluster.spread("web"), "n2:1");
});

test("readers wait for a volume that existed before them", async () => {
  await using cluster = await stayingCluster(NODES);
  await listVolumes(cluster, { n2: ["data"] });
  await readers(cluster);
  assert.equal(cluster.spread("web"), "n2:2");
  await cluster.changeNode("n2", { state: "down" });
  await cluster.advance(3_600_000);
  assert.equal(cluster.spread("web"), "");
});

test("the copies of a global reader neither attract a writer nor cause a warning", async () => {
  await using cluster = await stayingCluster(NODES);
  await listVolumes(cluster, { n3: ["data"] });
  await deploy(cluster, "agent", { mode: { global: {} } }, [READ_ONLY]);
  await remove(cluster, "agent");
  await writer(cluster);
  assert.deepEqual([claims(cluster), messages(cluster)], [["data app.1 n3"], []]);
});

test("a forgotten copy on a dead node holds no task, and is not named again", async () => {
  await using cluster = await stayingCluster(NODES);
  await writer(cluster);
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(60_000);
  await cluster.store.update((tx) => forgetCopies(tx, "data", new Set(["n1"])));
  await cluster.settle();
  await cluster.changeNode("n1", { state: "ready" });
  assert.deepEqual(claims(cluster), ["data app.1 n2"]);
  assert.deepEqual(messages(cluster), ["n1 did not answer for 30 s, so Weft replaced app.1"]);
});

for (const [what, leave] of Object.entries({
  "a drain": (it: SimulatedCluster) => it.changeNode("n1", { availability: "drain" }),
  "a shutdown": (it: SimulatedCluster) => shutDown(it, "n1"),
})) {
  test(`services that share a volume in memory land together, and leave together after ${what}`, async () => {
    await using cluster = await stayingCluster(NODES, ["data"]);
    await writer(cluster);
    await readers(cluster);
    assert.deepEqual([cluster.spread("app"), cluster.spread("web")], ["n1:1", "n1:2"]);
    await leave(cluster);
    await cluster.advance(30_000);
    assert.deepEqual([cluster.spread("app"), cluster.spread("web")], ["n2:1", "n2:2"]);
    assert.deepEqual(claims(cluster), []);
  });
}
