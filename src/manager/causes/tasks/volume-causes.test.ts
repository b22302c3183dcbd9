import assert from "node:assert/strict";
import { test } from "node:test";
import type { SimulatedCluster } from "../../orchestrator/testing/simulated-cluster.ts";
import {
  DATA,
  database,
  deploy,
  listVolumes,
  READ_ONLY,
  remove,
  removeNode,
  STAY,
  scale,
  update,
} from "../../orchestrator/testing/volume-clusters.ts";
import { diagnoser } from "../diagnosis.ts";
import { taskErrors } from "../task-errors.ts";

const WITHOUT = "the task runs without its data, which is in volume data on";
const DRAINED = "(a drain moves no data: see 'weft volume move')";

function problems(cluster: SimulatedCluster, id = "db"): readonly string[] {
  const snapshot = cluster.store.view();
  const service = snapshot.get("service", id);
  assert.ok(service);
  const { causes } = diagnoser(snapshot, cluster.clock.now())(service);
  return causes.filter(({ kind }) => kind !== "node-down").map(({ problem }) => problem);
}

for (const [what, move, where] of [
  ["a drain", (it) => it.changeNode("n1", { availability: "drain" }), `n1 ${DRAINED}`],
  ["a failover", (it) => it.changeNode("n1", { state: "down" }), "n1"],
  ["the node's removal", (it) => removeNode(it, "n1"), "the removed node n1"],
  [
    "the node's removal while the service was removed",
    async (it) => {
      await remove(it, "db");
      await removeNode(it, "n1");
      await deploy(it, "db");
    },
    "the removed node n1",
  ],
] satisfies [string, (cluster: SimulatedCluster) => Promise<unknown>, string][]) {
  test(`after ${what}, the task's error says where its data is, also after an update`, async () => {
    await using cluster = await database();
    assert.deepEqual(problems(cluster), []);
    await move(cluster);
    await cluster.advance(30_000);
    assert.deepEqual(problems(cluster), [`${WITHOUT} ${where}`]);
    await update(cluster, "db");
    const errors = cluster.running("db").map(taskErrors(cluster.store.view(), 0));
    assert.deepEqual(errors, [`${WITHOUT} ${where}`]);
  });
}

test("the warning names the newer copy when the task returns to its first one", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { availability: "drain" });
  await cluster.changeNode("n1", { availability: "active" });
  await cluster.changeNode("n2", { availability: "drain" });
  assert.deepEqual(
    [cluster.spread("db"), problems(cluster)],
    ["n1:1", [`the task lacks a part of its data: volume data has other writes on n2 ${DRAINED}`]],
  );
});

test("replicas have no warning until one runs on another one's copy", async () => {
  await using cluster = await database();
  await scale(cluster, "db", 2);
  assert.deepEqual(problems(cluster), []);
  await cluster.changeNode("n2", { availability: "drain" });
  assert.deepEqual(problems(cluster), [
    `${WITHOUT} n2, and the task writes to the copy of db.1 ${DRAINED}`,
  ]);
});

for (const [what, mount, ...expected] of [
  ["a reader gets a warning", READ_ONLY, [`${WITHOUT} n1`], []],
  ["a writer gets a remark", DATA, [], ["db.1 writes another volume data, on n1"]],
] as const) {
  test(`${what} if it cannot join the service with its volume`, async () => {
    await using cluster = await database();
    await cluster.changeNode("n1", { availability: "pause" });
    await deploy(cluster, "web", {}, [mount]);
    await cluster.advance(30_000);
    const snapshot = cluster.store.view();
    const { remarks } = diagnoser(snapshot, 0)(snapshot.get("service", "web") ?? assert.fail());
    const onData = remarks.filter((remark) => remark.includes("volume data"));
    assert.deepEqual([problems(cluster, "web"), onData], expected);
  });
}

test("services that constraints keep apart may use one name for their volumes", async () => {
  await using cluster = await database();
  const on = (node: string) => ({
    containerSpec: { image: "v1", mounts: [DATA] },
    placement: { constraints: [`node.id==${node}`] },
  });
  await remove(cluster, "db");
  await cluster.createService({ id: "db", spec: { name: "db" }, task: on("n1") });
  await cluster.createService({ id: "other", spec: { name: "other" }, task: on("n2") });
  assert.deepEqual([problems(cluster), problems(cluster, "other")], [[], []]);
});

test("a task that stays names the node that it waits for", async () => {
  await using cluster = await database({ labels: STAY });
  await cluster.changeNode("n1", { availability: "drain" });
  assert.deepEqual(problems(cluster), [
    `the task waits for n1, which has its volume data and cannot take it ${DRAINED}`,
  ]);
});

test("a task without any node names the copy with its data, also if that is missing", async () => {
  await using cluster = await database();
  await listVolumes(cluster, { n1: ["data"], n2: [] });
  await cluster.changeNode("n2", { availability: "drain" });
  await cluster.changeNode("n1", { availability: "drain" });
  await deploy(cluster, "reader", {}, [READ_ONLY]);
  await deploy(cluster, "other", {}, [{ ...DATA, source: "unwritten" }]);
  const refused = "no node can take the task: the availability is drain on n1, n2";
  const named = `${refused}; its data was written to volume data on n1`;
  assert.deepEqual(problems(cluster), [named]);
  assert.deepEqual(problems(cluster, "reader"), [named]);
  assert.deepEqual(problems(cluster, "other"), [refused]);
  await listVolumes(cluster, { n1: [] });
  assert.deepEqual(problems(cluster), [named]);
});

/** Runs a job with the database's volume to its end. */
async function runJob(cluster: SimulatedCluster, labels = {}): Promise<void> {
  const mode = { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } };
  const containerSpec = { image: "v1", mounts: [READ_ONLY] };
  const task = { containerSpec, restartPolicy: { condition: "none" } } as const;
  await cluster.createService({ id: "job", spec: { name: "job", mode, labels }, task });
  await cluster.store.update((tx) => {
    const job = tx.get("service", "job");
    if (job !== undefined)
      tx.put("service", { ...job, jobStatus: { jobIteration: 1, lastExecution: job.createdAt } });
  });
  await cluster.settle();
  await cluster.advance(30_000);
  const [run] = cluster.running("job");
  assert.ok(run);
  await cluster.endTask(run.id, "complete");
}

const NIGHTLY = { "weft.schedule": "0 3 * * *" };

for (const labels of [{}, NIGHTLY]) {
  test(`a job with ${JSON.stringify(labels)} that ran beside the data has no warning after a move`, async () => {
    await using cluster = await database();
    await runJob(cluster, labels);
    await cluster.changeNode("n1", { availability: "drain" });
    assert.deepEqual(problems(cluster, "job"), []);
  });
}

test("a scheduled job's run without the data is reported after its end", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { availability: "pause" });
  await runJob(cluster, NIGHTLY);
  assert.deepEqual(problems(cluster, "job"), [`${WITHOUT} n1`]);
});

test("an update that waits for its own task's reservation has no problem", async () => {
  await using cluster = await database();
  const { memoryBytes = 0 } = cluster.store.view().get("node", "n1")?.description?.resources ?? {};
  const resources = { reservations: { memoryBytes } };
  await cluster.updateService("db", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, resources },
  }));
  await cluster.settle();
  cluster.slow.add("n1");
  await update(cluster, "db");
  const errors = cluster.store
    .view()
    .tasksOfService("db")
    .map(({ status }) => status.err);
  assert.match(errors.join(), /waiting for the node with its volume/);
  assert.deepEqual(problems(cluster), []);
});

test("an image's volume without a mount is a remark", async () => {
  await using cluster = await database({ labels: STAY });
  const task = cluster.running("db")[0] ?? assert.fail();
  const status = { ...task.status, findings: { imageVolume: "/data/pg" } };
  await cluster.store.update((tx) => tx.put("task", { ...task, status }));
  const snapshot = cluster.store.view();
  const { causes, remarks } = diagnoser(
    snapshot,
    0,
  )(snapshot.get("service", "db") ?? assert.fail());
  assert.deepEqual(causes, []);
  assert.match(
    remarks.join(),
    /^the image has a volume at \/data\/pg, and the service mounts none/,
  );
});

for (const [policy, labels, leaves] of [
  ["leave", {}, true],
  ["stay", STAY, false],
] as const) {
  test(`with ${policy}, the advice for a dead node says whether the task leaves its data by itself`, async () => {
    await using cluster = await database({ labels });
    await cluster.changeNode("n1", { state: "down" });
    const snapshot = cluster.store.view();
    const service = snapshot.get("service", "db") ?? assert.fail();
    const [first] = diagnoser(snapshot, cluster.clock.now())(service).causes;
    assert.equal(first?.fix.startsWith("After its wait the task starts without its data"), leaves);
    await cluster.advance(30_000);
    assert.equal(
      cluster.running("db").some(({ nodeID }) => nodeID === "n2"),
      leaves,
    );
  });
}
