import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeDescription, NodeRole, TaskSpec } from "../../shared/cluster/objects.ts";
import { withRequiredVolumes } from "../local-volumes/closed-copies.ts";
import type { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import {
  DATA,
  database,
  deploy,
  listVolumes,
  READ_ONLY,
  remove,
  scale,
} from "../orchestrator/testing/volume-clusters.ts";
import { findNode, findService } from "../store/queries/finders.ts";
import { beginMove } from "./move-writes.ts";
import { type MoveRequest, planMove, routeProblems } from "./plan-move.ts";

const NODES = ["n1", "n2", "n3"];
const named = (source: string) => ({ ...DATA, source, target: `/${source}` });

async function describeNode(
  { store }: SimulatedCluster,
  id: string,
  fields: Partial<NodeDescription>,
  role: NodeRole = "worker",
) {
  await store.update((tx) => {
    const node = tx.get("node", id);
    assert.ok(node?.description);
    tx.put("node", {
      ...node,
      spec: { ...node.spec, role },
      description: { ...node.description, ...fields },
    });
  });
}

/** `db` writes the volumes `data` and `log` on n1. */
async function movable(): Promise<SimulatedCluster> {
  const cluster = await database({}, [DATA, named("log")], NODES);
  await listVolumes(cluster, { n1: ["data", "index", "log", "spare"], n2: [], n3: [] });
  return cluster;
}

function plan(cluster: SimulatedCluster, request: Partial<MoveRequest> = {}): string {
  const { volumes, from, to } = planMove(cluster.store.view(), {
    volume: "data",
    to: "n2",
    ...request,
  });
  return `${volumes.join()} ${from.name} ${to.name}`;
}

async function change(cluster: SimulatedCluster, fields: Partial<TaskSpec>): Promise<void> {
  await cluster.updateService("db", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, ...fields },
  }));
  await cluster.settle();
}

test("volumes that tasks connect move together, also those of a removed service", async () => {
  await using cluster = await movable();
  await deploy(cluster, "search", {}, [READ_ONLY, named("index")]);
  await remove(cluster, "db");
  assert.equal(plan(cluster, { volume: "log" }), "data,index,log n1 n2");
  assert.equal(plan(cluster, { volume: "spare" }), "spare n1 n2");
});

test("a move never overwrites another volume of the same name", async () => {
  await using cluster = await movable();
  await listVolumes(cluster, { n2: ["log"] });
  assert.throws(() => plan(cluster), /n2 has another volume log/);
  assert.equal(plan(cluster, { to: undefined }), "data,log n1 n3");
  assert.throws(() => plan(cluster, { to: "n1" }), /is on n1 already/);
  assert.throws(() => plan(cluster, { volume: "typo" }), /no usable local volume 'typo'/);
});

test("the user chooses between the copies of replicas", async () => {
  await using cluster = await movable();
  await listVolumes(cluster, { n2: ["data", "log"] });
  await scale(cluster, "db", 2);
  assert.throws(() => plan(cluster), /is on n1, n2: choose one with --from/);
  assert.throws(
    () => plan(cluster, { from: "n1" }),
    /db\.2 uses another volume data on n2, .*nothing\.$/m,
  );
  assert.equal(plan(cluster, { from: "n2", to: "n3" }), "data,log n2 n3");
});

test("a constraint prevents a move, also while its service has no task", async () => {
  await using cluster = await movable();
  await change(cluster, { placement: { constraints: ["node.id==n1"] } });
  assert.throws(() => plan(cluster), /--constraint-rm 'node.id==n1' db/);
  await scale(cluster, "db", 0);
  assert.throws(() => plan(cluster), /--constraint-rm/);
});

test("the target has to be active and have room", async () => {
  await using cluster = await movable();
  await describeNode(cluster, "n2", { resources: { memoryBytes: 1_000 } });
  await change(cluster, { resources: { reservations: { memoryBytes: 2_000 } } });
  assert.throws(() => plan(cluster), /n2 cannot take db\.1: .*insufficient resources/);
  await cluster.changeNode("n3", { availability: "pause" });
  assert.throws(() => plan(cluster, { to: "n3" }), /n3 has to be active/);
});

test("the volume of a global service stays", async () => {
  await using cluster = await movable();
  await deploy(cluster, "agent", { mode: { global: {} } }, [READ_ONLY]);
  assert.throws(() => plan(cluster), /the global service agent needs the volume/);
});

test("a move ends if its volume vanishes, and its sender creates no empty one", async () => {
  await using cluster = await movable();
  const route = planMove(cluster.store.view(), { volume: "data", to: "n2" });
  await deploy(cluster, "sender", {}, [READ_ONLY]);
  const sender = findService(cluster.store.view(), "sender").id;
  const parts = { sender, receiver: "", fetchers: [], secrets: [], network: "" };
  await cluster.store.update((tx) => beginMove(tx, { id: "move", ...route, parts }));
  await listVolumes(cluster, { n1: ["log"] });
  const snapshot = cluster.store.view();
  assert.deepEqual([...routeProblems(snapshot, route)], ["volume data is missing on n1"]);
  const task = snapshot.tasksOfService(sender)[0] ?? assert.fail();
  const { requiredVolumes } = withRequiredVolumes(snapshot, task, findNode(snapshot, "n1"));
  assert.deepEqual(requiredVolumes, ["data"]);
});

test("a move's own sender is no user of the volume, also before it has a task", async () => {
  await using cluster = await movable();
  const route = planMove(cluster.store.view(), { volume: "data", to: "n2" });
  const labels = { "weft.failover.after": "0" };
  await deploy(cluster, "sender", { labels, mode: { replicated: { replicas: 0 } } }, [READ_ONLY]);
  await cluster.store.update((tx) => {
    assert.match([...routeProblems(tx, route)].join(), /sender would not follow/);
    const sender = findService(tx, "sender").id;
    const parts = { sender, receiver: "", fetchers: [], secrets: [], network: "" };
    beginMove(tx, { id: "move", ...route, parts });
    assert.deepEqual([...routeProblems(tx, route)], []);
  });
});

test("no move begins with a silent node", async () => {
  await using cluster = await movable();
  await cluster.store.update((tx) => {
    const node = findNode(tx, "n2");
    tx.put("node", { ...node, status: { ...node.status, state: "unknown" } });
  });
  assert.throws(() => plan(cluster), /the state of n2 is unknown/);
  assert.equal(plan(cluster, { to: undefined }), "data,log n1 n3");
});
