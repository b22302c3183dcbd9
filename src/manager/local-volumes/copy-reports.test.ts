/** The store is older than the disks. test/sim/rows draws such cases at random. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NODE_FEATURES } from "../../shared/cluster/nodes/node-features.ts";
import type { EncodedRecord, NodeDescription } from "../../shared/cluster/objects.ts";
import { makeNode } from "../../shared/cluster/testing/factories.ts";
import type { VolumeWriter } from "../../shared/cluster/volumes/volume-writers.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { markAllUnknown, setNodeReachable } from "../dispatcher/nodes/node-writes.ts";
import type { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import {
  deploy,
  scale,
  setPolicy,
  stayingCluster,
} from "../orchestrator/testing/volume-clusters.ts";
import { findNode } from "../store/queries/finders.ts";
import { forgetCopies, returnToCopy } from "./volume-choices.ts";

const HELD: VolumeWriter = { volume: "data", service: "db", slot: 1 };
const OTHER_WRITES = "the task lacks a part of its data: volume data has other writes on";

function written(generation: string, turn: number, ...continues: string[]): EncodedRecord {
  const writers = [{ service: "db", slot: 1, serviceID: "db", taskID: generation, turn }];
  return { volume: "data", identity: "copy", disk: "disk", generation, continues, writers };
}

async function connect(
  cluster: SimulatedCluster,
  id: string,
  fields: Partial<NodeDescription>,
  writers: readonly VolumeWriter[],
): Promise<void> {
  const { description = assert.fail() } = makeNode({ hostname: id, description: fields });
  await setNodeReachable(cluster.store, id, { description, writers });
  await cluster.advance(10_000);
}

function report(
  cluster: SimulatedCluster,
  id: string,
  record?: EncodedRecord,
  ...held: VolumeWriter[]
): Promise<void> {
  const localVolumes = record === undefined || record.isMissing ? [] : ["data"];
  return connect(
    cluster,
    id,
    { localVolumes, copyRecords: record ? [record] : [], features: NODE_FEATURES },
    held,
  );
}

/** The only manager has started with `db` on n1, and that task has ended. */
async function restarted(): Promise<SimulatedCluster> {
  const cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db");
  await report(cluster, "n1", written("a", 1));
  const [task = assert.fail()] = cluster.running("db");
  await cluster.restart(() => markAllUnknown(cluster.store, { mayBeOld: true }));
  await cluster.endTask(task.id, "failed");
  return cluster;
}

/** The places of `db`, and its problems. */
function outcome(cluster: SimulatedCluster): readonly string[] {
  const snapshot = cluster.store.view();
  const { causes } = diagnoser(snapshot, 0)(snapshot.get("service", "db") ?? assert.fail());
  return [
    cluster.spread("db"),
    ...causes.filter(({ kind }) => kind !== "crash").map(({ problem }) => problem),
  ];
}

for (const [what, n1, n2, expected] of [
  ["no change", written("a", 1), undefined, ["n1:1"]],
  ["a move", written("a", 1), written("b", 2, "a"), ["n2:1"]],
  ["a restart and a move", written("b", 2), written("c", 3, "b"), ["n2:1"]],
  ["a move there and back", written("c", 3, "a", "b"), written("b", 2, "a"), ["n1:1"]],
  [
    "a move whose source was deleted",
    { ...written("a", 1), isMissing: true, isDeleted: true },
    written("b", 2, "a"),
    ["n2:1"],
  ],
  ["a failover", written("a", 1), written("b", 2), ["n2:1", `${OTHER_WRITES} n1`]],
  [
    "a move and a forced return",
    written("c", 3),
    written("b", 2, "a"),
    ["n1:1", `${OTHER_WRITES} n2`],
  ],
] as const) {
  for (const order of [
    ["n1", "n2"],
    ["n2", "n1"],
  ] as const) {
    test(`an old store learns of ${what}, if ${order[0]} reports first`, async () => {
      await using cluster = await restarted();
      for (const id of order) await report(cluster, id, { n1, n2 }[id]);
      assert.deepEqual(outcome(cluster), expected);
    });
  }
}

test("a replica that its node still holds waits for a reconnecting node, and only warns of a dead one", async () => {
  await using cluster = await restarted();
  await report(cluster, "n1", written("a", 1), HELD);
  assert.match(outcome(cluster).join(), /^,the task waits for a report from n2/);
  await cluster.changeNode("n2", { state: "down" });
  assert.match(outcome(cluster).join(), /^n1:1,.* n2 has not reported on volume data/);
  await report(cluster, "n2");
  assert.deepEqual(outcome(cluster), ["n1:1"]);
});

test("the exits past a silent node name their price, and its copy is no leftover", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db");
  await connect(cluster, "n2", { localVolumes: ["data"], features: NODE_FEATURES }, []);
  const diagnosis = () => {
    const snapshot = cluster.store.view();
    return JSON.stringify(diagnoser(snapshot, 0)(snapshot.get("service", "db") ?? assert.fail()));
  };
  assert.match(diagnosis(), /also exists on n2, where no task uses it/);
  const [task = assert.fail()] = cluster.running("db");
  await cluster.restart(() => markAllUnknown(cluster.store, { mayBeOld: true }));
  await cluster.endTask(task.id, "failed");
  await report(cluster, "n1", written("a", 1), HELD);
  assert.match(diagnosis(), /return data n1'\. Any newer data on n2 then stays behind/);
  assert.doesNotMatch(diagnosis(), /no task uses it/);
  await cluster.changeNode("n2", { state: "down" });
  assert.match(diagnosis(), /forget data n2'\. That gives up any newer data there/);
});

test("a node that was already down holds only a replica that has left its stored node", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db");
  await cluster.changeNode("n2", { state: "down" });
  const restart = async (...held: VolumeWriter[]) => {
    const tasks = cluster.running("db");
    await cluster.restart(() => markAllUnknown(cluster.store, { mayBeOld: true }));
    for (const { id } of tasks) await cluster.endTask(id, "failed");
    await report(cluster, "n1", written("a", 1), ...held);
  };
  await restart(HELD);
  assert.deepEqual(outcome(cluster), ["n1:1"]);
  await scale(cluster, "db", 2);
  assert.equal(cluster.spread("db"), "n1:2");
  await scale(cluster, "db", 1);
  for (let round = 0; round < 2; round++) {
    await restart();
    assert.match(outcome(cluster).join(), /^,the task waits for a report from n2/);
  }
  await deploy(cluster, "new", {}, [{ type: "volume", source: "files", target: "/files" }]);
  assert.equal(cluster.spread("new"), "n1:1");
  await cluster.store.update((tx) => returnToCopy(tx, "data", findNode(tx, "n1")));
  await cluster.advance(10_000);
  assert.deepEqual(outcome(cluster), ["n1:1"]);
});

test("a node that was already down holds a replica that was stopped in the store", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db");
  await scale(cluster, "db", 0);
  await cluster.changeNode("n2", { state: "down" });
  await cluster.restart(() => markAllUnknown(cluster.store, { mayBeOld: true }));
  await report(cluster, "n1", written("a", 1));
  await scale(cluster, "db", 1);
  assert.match(outcome(cluster).join(), /^,the task waits for a report from n2/);
  await report(cluster, "n2", written("b", 2, "a"));
  assert.deepEqual(outcome(cluster), ["n2:1"]);
});

test("a user's choice ends the wait for a dead node, whose late report only warns", async () => {
  await using cluster = await restarted();
  await report(cluster, "n1", written("a", 1));
  await cluster.changeNode("n2", { state: "down" });
  await cluster.advance(3_600_000);
  assert.match(outcome(cluster).join(), /^,the task waits for a report from n2/);
  await cluster.store.update((tx) => returnToCopy(tx, "data", findNode(tx, "n1")));
  await report(cluster, "n1", written("c", 2));
  assert.deepEqual(outcome(cluster), ["n1:1"]);
  await report(cluster, "n2", written("b", 9, "a"));
  assert.deepEqual(outcome(cluster), ["n1:1", `${OTHER_WRITES} n2`]);
  await cluster.store.update((tx) => forgetCopies(tx, "data", new Set(["n2"])));
  await report(cluster, "n2", written("b", 9, "a"));
  assert.deepEqual(outcome(cluster), ["n1:1"]);
});

for (const [what, end, spread] of [
  ["its report", (it) => report(it, "n2", written("a", 1)), "n2:1"],
  [
    "a user's choice",
    (it) => it.store.update((tx) => forgetCopies(tx, "data", new Set(["n2"]))),
    "n1:1",
  ],
  ["the policy leave", (it) => setPolicy(it, "leave"), "n1:1"],
] satisfies [string, (cluster: SimulatedCluster) => Promise<unknown>, string][]) {
  test(`a new service waits only for a node that was up, until ${what}`, async () => {
    await using cluster = await stayingCluster(["n1", "n2", "n3"]);
    await cluster.changeNode("n3", { state: "down" });
    await cluster.restart(() => markAllUnknown(cluster.store, { mayBeOld: true }));
    await report(cluster, "n1");
    await deploy(cluster, "db");
    assert.match(outcome(cluster).join(), /^,the task waits for a report from n2 after/);
    await end(cluster);
    await cluster.settle();
    assert.deepEqual(outcome(cluster), [spread]);
  });
}

test("with leave, a replica runs with a warning while a dead node has not reported", async () => {
  await using cluster = await restarted();
  await setPolicy(cluster, "leave");
  await report(cluster, "n1", written("a", 1));
  await cluster.changeNode("n2", { state: "down" });
  assert.match(outcome(cluster).join(), /^n1:1,.* n2 has not reported on volume data/);
  await cluster.store.update((tx) => forgetCopies(tx, "data", new Set(["n2"])));
  assert.deepEqual(outcome(cluster), ["n1:1"]);
});

test("a scheduled job does not wait for the report of a dead node", async () => {
  await using cluster = await restarted();
  await report(cluster, "n1", written("a", 1));
  await cluster.changeNode("n2", { state: "down" });
  const mode = { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } };
  await deploy(cluster, "backup", { mode, labels: { "weft.schedule": "* * * * *" } }, [
    { type: "volume", source: "dumps", target: "/dumps" },
  ]);
  await cluster.advance(60_000);
  assert.equal(cluster.spread("backup"), "n1:1");
});

for (const [what, copyRecords, problem] of [
  ["a record", [written("x", 99)], `${OTHER_WRITES} n2`],
  ["no record", [], "the task may run without its data: volume data also exists on n2"],
] as const) {
  test(`a joining host's copy with ${what} is named, and takes no replica unasked`, async () => {
    await using cluster = await stayingCluster(["n1"]);
    await deploy(cluster, "db");
    const { description: _, ...joined } = makeNode({ id: "n2", state: "unknown" });
    await cluster.store.update((tx) => tx.put("node", joined));
    await connect(
      cluster,
      "n2",
      { localVolumes: ["data"], copyRecords, features: NODE_FEATURES },
      [],
    );
    assert.deepEqual(outcome(cluster), ["n1:1", problem]);
    await cluster.store.update((tx) => returnToCopy(tx, "data", findNode(tx, "n2")));
    await cluster.settle();
    assert.deepEqual(outcome(cluster), ["n2:1"]);
  });
}

test("an added replica's copy is no problem, unless that replica has served alone", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db", { mode: { replicated: { replicas: 2 } } });
  const record = written("b", 2);
  await report(cluster, "n2", {
    ...record,
    writers: record.writers.map((each) => ({ ...each, slot: 2 })),
  });
  await scale(cluster, "db", 1);
  assert.deepEqual(outcome(cluster), ["n1:1"]);
  await cluster.changeNode("n1", { availability: "drain" });
  for (const replicas of [2, 1, 2]) await scale(cluster, "db", replicas);
  await cluster.changeNode("n1", { availability: "active" });
  await scale(cluster, "db", 1);
  assert.deepEqual(outcome(cluster), [
    "n1:1",
    "volume data has other writes on n2, where no task uses it",
  ]);
});

for (const [policy, expected] of [
  ["stay", /^,.*volume data.* missing/],
  [
    "leave",
    /^n1:1,the task may run without its data: volume data has lost its earlier files on n1$/,
  ],
] as const) {
  test(`with ${policy}, a global service without its disk is not healthy until the user's choice`, async () => {
    await using cluster = await stayingCluster(["n1"]);
    await setPolicy(cluster, policy);
    await deploy(cluster, "db", { mode: { global: {} } });
    const record = {
      ...written("a", 1),
      writers: [{ service: "db", serviceID: "db", taskID: "a", turn: 1 }],
    };
    await report(cluster, "n1", record);
    await report(cluster, "n1", { ...record, isMissing: true });
    await cluster.endTask(cluster.running("db")[0]?.id ?? "", "failed");
    await cluster.advance(60_000);
    assert.match(outcome(cluster).join(), expected);
    await cluster.store.update((tx) => forgetCopies(tx, "data", new Set(["n1"])));
    await cluster.advance(10_000);
    assert.deepEqual(outcome(cluster), ["n1:1"]);
  });
}

test("a joining host without its data disk holds the database that has written there", async () => {
  await using cluster = await stayingCluster(["n1"]);
  const { description: _, ...joined } = makeNode({ id: "n2", state: "unknown" });
  await cluster.store.update((tx) => tx.put("node", joined));
  await report(cluster, "n2", { ...written("a", 1), isMissing: true });
  await deploy(cluster, "db");
  assert.deepEqual(outcome(cluster), [
    "",
    "the task waits for its data: volume data is missing on n2",
  ]);
  await report(cluster, "n2", written("a", 1));
  assert.deepEqual(outcome(cluster), ["n2:1"]);
});

test("a global service starts afresh if its volume was deleted while no manager answered", async () => {
  await using cluster = await stayingCluster(["n1"]);
  const writers = [{ service: "db", serviceID: "removed", taskID: "a", turn: 1 }];
  await report(cluster, "n1", { ...written("a", 1), writers });
  await cluster.restart(() => markAllUnknown(cluster.store, { mayBeOld: true }));
  await report(cluster, "n1", { ...written("a", 1), writers, isMissing: true, isDeleted: true });
  await deploy(cluster, "db", { mode: { global: {} } });
  assert.deepEqual(outcome(cluster), ["n1:1"]);
});

test("a global service cannot be scaled, so a constraint stops it for the restore of a volume", async () => {
  await using cluster = await stayingCluster(["n1"]);
  await deploy(cluster, "db", { mode: { global: {} } });
  const writers = [{ service: "db", serviceID: "db", taskID: "a", turn: 1 }];
  await report(cluster, "n1", { ...written("a", 1), writers, isMissing: true });
  await cluster.endTask(cluster.running("db")[0]?.id ?? "", "failed");
  await cluster.advance(60_000);
  const snapshot = cluster.store.view();
  const { causes } = diagnoser(snapshot, 0)(snapshot.get("service", "db") ?? assert.fail());
  assert.match(causes.map(({ fix }) => fix).join(), /constraint node.hostname!=n1 /);
});

test("a global service whose volume is missing on two nodes has the exits for both", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  const writers = [{ service: "db", serviceID: "db", taskID: "a", turn: 1 }];
  for (const id of ["n1", "n2"])
    await report(cluster, id, { ...written(id, 1), writers, isMissing: true });
  await deploy(cluster, "db", { mode: { global: {} } });
  const snapshot = cluster.store.view();
  const { causes } = diagnoser(snapshot, 0)(snapshot.get("service", "db") ?? assert.fail());
  assert.match(causes.map(({ fix }) => fix).join(), /forget data n1.*forget data n2/);
});
