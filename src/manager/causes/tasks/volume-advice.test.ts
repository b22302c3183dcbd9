/** Each test follows the advice for a task that waits for its data. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { STATUS_MESSAGES } from "../../../shared/cluster/stored-texts.ts";
import { makeNode } from "../../../shared/cluster/testing/factories.ts";
import { forgetCopies, returnToCopy } from "../../local-volumes/volume-choices.ts";
import type { SimulatedCluster } from "../../orchestrator/testing/simulated-cluster.ts";
import {
  claims,
  DATA,
  database,
  deploy,
  listVolumes,
  READ_ONLY,
  removeNode,
  STAY,
  scale,
  stayingCluster,
} from "../../orchestrator/testing/volume-clusters.ts";
import { findNode } from "../../store/queries/finders.ts";
import { planMove } from "../../volume-moves/plan-move.ts";
import { diagnoser } from "../diagnosis.ts";
import { taskErrors } from "../task-errors.ts";

function advice(cluster: SimulatedCluster, id = "db"): string {
  const snapshot = cluster.store.view();
  const service = snapshot.get("service", id);
  assert.ok(service);
  const { causes } = diagnoser(snapshot, cluster.clock.now())(service);
  return causes.map(({ fix }) => fix).join("\n");
}

test("the advice for a missing volume names the old copy that would replace it", async () => {
  await using cluster = await database({ labels: STAY });
  await listVolumes(cluster, { n1: ["data"], n2: [] });
  await scale(cluster, "db", 0);
  await listVolumes(cluster, { n1: [] });
  await scale(cluster, "db", 1);
  assert.match(
    advice(cluster),
    /run 'weft volume forget data n1'\. The task then starts with an empty volume\.$/,
  );

  await listVolumes(cluster, { n2: ["data"] });
  assert.match(
    advice(cluster),
    /run 'weft volume return data n2'.* then starts on the copy on n2\.$/,
  );
  await cluster.store.update((tx) => forgetCopies(tx, "data", new Set(["n1"])));
  await cluster.settle();
  assert.equal(cluster.spread("db"), "n2:1");
});

for (const [step, text, follow] of [
  [
    "mounting its disk",
    /If its data disk is not mounted, mount it/,
    (it) => listVolumes(it, { again: ["data"] }),
  ],
  [
    "removing its old node",
    /lost for good, run 'docker node rm --force n1'/,
    (it) => removeNode(it, "n1"),
  ],
] satisfies [string, RegExp, (cluster: SimulatedCluster) => Promise<void>][]) {
  test(`if a host joins again without the volume, ${step} ends the wait`, async () => {
    await using cluster = await database({ labels: STAY });
    await listVolumes(cluster, { n1: ["data"], n2: [] });
    await cluster.store.update((tx) => {
      const node = tx.get("node", "n1");
      assert.ok(node);
      tx.put("node", {
        ...node,
        status: { ...node.status, state: "down", message: STATUS_MESSAGES.left },
      });
      tx.put("node", makeNode({ id: "again", hostname: "n1" }));
    });
    await listVolumes(cluster, { again: [] });
    await cluster.advance(60_000);
    assert.equal(cluster.running("db").length, 0);
    assert.match(advice(cluster), text);

    await follow(cluster);
    assert.equal(cluster.running("db").length, 1);
  });
}

async function forget(cluster: SimulatedCluster, volume: string, id: string): Promise<void> {
  await cluster.store.update((tx) => forgetCopies(tx, volume, new Set([id])));
  await cluster.advance(30_000);
}

test("the error of a task with a dead node names both exits, and what the node's removal does", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db");
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(30_000);
  const snapshot = cluster.store.view();
  const errors = snapshot.tasksOfService("db").map(taskErrors(snapshot, 0)).join();
  assert.match(
    errors,
    /Start n1.*'weft volume forget data n1'.*'docker node rm --force n1'\. That ends the wait/,
  );
  assert.match(
    errors,
    /A cache never waits if its service has the label weft\.failover\.after=0\./,
  );
});

test("a task that never leaves its dead node starts when its copy is given up", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db", { labels: { "weft.failover.after": "never" } });
  await cluster.changeNode("n1", { state: "down" });
  assert.match(
    advice(cluster),
    /'weft volume forget data n1'\. The task then starts with an empty/,
  );
  await forget(cluster, "data", "n1");
  assert.equal(cluster.spread("db"), "n2:1");
});

test("the advice says if the task would get another replica's copy", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db", { mode: { replicated: { replicas: 2 } } });
  await cluster.changeNode("n1", { availability: "drain" });
  assert.match(advice(cluster), /then starts on the copy on n2, which belongs to db\.2\.$/);
  assert.doesNotMatch(advice(cluster), /weft volume return/);
  await forget(cluster, "data", "n1");
  assert.equal(cluster.spread("db"), "n2:2");
});

test("the advice gives up each volume of a task", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db", {}, [DATA, { ...DATA, source: "log", target: "/log" }]);
  await cluster.changeNode("n1", { availability: "drain" });
  assert.match(advice(cluster), /run 'weft volume forget data n1' and 'weft volume forget log n1'/);
  for (const volume of ["data", "log"]) await forget(cluster, volume, "n1");
  assert.equal(cluster.spread("db"), "n2:1");
});

test("the advice for a reader leaves its writer's data alone", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db");
  await deploy(cluster, "web", {}, [READ_ONLY]);
  await cluster.changeNode("n1", { availability: "drain" });
  assert.match(
    advice(cluster, "web"),
    /run 'docker service update --label-add weft.volumes=leave web'\. The task then starts with an empty volume\.$/,
  );
  await cluster.updateService("web", (spec) => ({ ...spec, labels: { "weft.volumes": "leave" } }));
  await cluster.settle();
  assert.deepEqual([cluster.spread("db"), cluster.spread("web")], ["", "n2:1"]);
});

test("a reader of two writers on different nodes is told to move a volume", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  const logs = { ...DATA, source: "logs", target: "/logs" };
  await deploy(cluster, "db");
  await deploy(cluster, "app", {}, [logs]);
  await deploy(cluster, "backup", {}, [READ_ONLY, { ...logs, readOnly: true }]);
  assert.deepEqual(
    ["db", "app", "backup"].map((id) => cluster.spread(id)),
    ["n1:1", "n2:1", "n1:1"],
  );
  assert.match(
    advice(cluster, "backup"),
    /^The task also needs volume data on n1\..* scale backup to 0.* volume rm logs n1'\. Then run 'weft volume move --from n2 logs n1'/,
  );

  await scale(cluster, "backup", 0);
  await listVolumes(cluster, { n1: ["data"] });
  const route = planMove(cluster.store.view(), { volume: "logs", from: "n2", to: "n1" });
  assert.deepEqual(route.volumes, ["logs"]);
});

test("the copy of a removed replica is a problem, and the remaining replica can take it", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db", { mode: { replicated: { replicas: 2 } } });
  await cluster.changeNode("n1", { availability: "drain" });
  await scale(cluster, "db", 1);
  const snapshot = await cluster.changeNode("n1", { availability: "active" });
  const { causes, remarks } = diagnoser(
    snapshot,
    0,
  )(snapshot.get("service", "db") ?? assert.fail());
  assert.deepEqual(
    [causes.map(({ problem }) => problem), remarks],
    [["volume data has other writes on n1, where no task uses it"], []],
  );
  await cluster.store.update((tx) => returnToCopy(tx, "data", findNode(tx, "n1")));
  await cluster.settle();
  assert.deepEqual([cluster.spread("db"), claims(cluster)], ["n1:1", ["data db.2 n1"]]);
});
