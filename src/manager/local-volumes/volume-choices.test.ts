/** Each test makes a task run without its data, and follows the advice of `weft why`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { STATUS_MESSAGES } from "../../shared/cluster/stored-texts.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { dataWarnings } from "../causes/tasks/volume-causes.ts";
import { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import {
  claims,
  DATA,
  database,
  deploy,
  leavingCluster,
  listVolumes,
  READ_ONLY,
  remove,
  removeNode,
  STAY,
  scale,
  update,
} from "../orchestrator/testing/volume-clusters.ts";
import { forgetCopies, returnToCopy } from "./volume-choices.ts";

function causes(cluster: SimulatedCluster, id = "db") {
  const snapshot = cluster.store.view();
  const service = snapshot.get("service", id) ?? assert.fail();
  return diagnoser(snapshot, cluster.clock.now())(service).causes;
}

const places = (cluster: SimulatedCluster, id = "db") =>
  cluster.running(id).map(({ nodeID }) => nodeID);

async function follow(cluster: SimulatedCluster, verb: "return" | "forget", id = "db") {
  const advice = causes(cluster, id).map(({ fix }) => fix);
  const [, volume = "", node = ""] =
    new RegExp(`'weft volume ${verb} (\\S+) (\\S+)'`).exec(advice.join()) ??
    assert.fail(advice.join());
  await cluster.store.update((tx) =>
    verb === "forget"
      ? forgetCopies(tx, volume, new Set([node]))
      : returnToCopy(tx, volume, tx.get("node", node) ?? assert.fail()),
  );
  await cluster.settle();
}

async function drainForAMoment(cluster: SimulatedCluster, node: string) {
  await cluster.changeNode(node, { availability: "drain" });
  await cluster.changeNode(node, { availability: "active" });
}

test("a task returns with all its volumes and its reader, also with the label stay", async () => {
  await using cluster = await database({}, [DATA, { ...DATA, source: "log", target: "/log" }]);
  await deploy(cluster, "web", {}, [READ_ONLY]);
  await drainForAMoment(cluster, "n1");
  await cluster.updateService("db", (spec) => ({ ...spec, labels: STAY }));
  await follow(cluster, "return");
  assert.deepEqual([places(cluster), places(cluster, "web")], [["n1"], ["n1"]]);
  assert.deepEqual([claims(cluster), causes(cluster)], [["data db.1 n1", "log db.1 n1"], []]);
});

for (const source of ["data", "data-{{.Task.Slot}}"]) {
  test(`one replica returns to its copy of ${source}, and the others continue`, async () => {
    await using cluster = await database({}, [{ ...DATA, source }], ["n1", "n2", "n3"]);
    await scale(cluster, "db", 3);
    const others = () => cluster.running("db").filter(({ slot }) => slot !== 2);
    const before = others();
    await drainForAMoment(cluster, "n2");
    await follow(cluster, "return");
    assert.deepEqual(
      [places(cluster), others(), causes(cluster)],
      [["n1", "n2", "n3"], before, []],
    );
  });
}

test("no task stops for a node that would not take it", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { availability: "drain" });
  const before = cluster.running("db");
  await assert.rejects(follow(cluster, "return"), /n1 takes no tasks/);
  assert.deepEqual(cluster.running("db"), before);
  await cluster.changeNode("n1", { availability: "active" });
  const placement = { constraints: ["node.id!=n1"] };
  await cluster.updateService("db", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, placement },
  }));
  await cluster.settle();
  assert.match(causes(cluster)[0]?.fix ?? "", /when no constraint excludes n1/);
  await assert.rejects(follow(cluster, "return"), /a constraint of db excludes n1/);
});

test("a reader joins its writer, whose copy it cannot give up", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { availability: "pause" });
  await deploy(cluster, "web", {}, [READ_ONLY]);
  await cluster.advance(30_000);
  await cluster.changeNode("n1", { availability: "active" });
  assert.doesNotMatch(causes(cluster, "web")[0]?.fix ?? "forget", /forget/);
  await follow(cluster, "return", "web");
  assert.deepEqual(places(cluster, "web"), ["n1"]);
});

test("a forgotten copy does not take the slot back when its node returns", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(30_000);
  await follow(cluster, "forget");
  await cluster.changeNode("n1", { state: "ready" });
  assert.deepEqual(
    [places(cluster), claims(cluster), causes(cluster)],
    [["n2"], ["data db.1 n2"], []],
  );
});

test("an update warns of the missing data", async () => {
  await using cluster = await database();
  await drainForAMoment(cluster, "n1");
  const snapshot = cluster.store.view();
  assert.deepEqual(dataWarnings(snapshot, snapshot.get("service", "db") ?? assert.fail()), [
    "the task runs without its data, which is in volume data on n1",
  ]);
});

test("a volume from before the service is not passed over silently", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  await listVolumes(cluster, { n1: ["data"], n2: ["data"] });
  await deploy(cluster, "db");
  assert.deepEqual(
    causes(cluster).map(({ problem }) => problem),
    ["the task may run without its data: volume data also exists on n2"],
  );
  await follow(cluster, "return");
  assert.deepEqual([places(cluster), causes(cluster)], [["n2"], []]);
});

test("replicas that take all earlier copies, and tasks of an earlier version, get no warning", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  await listVolumes(cluster, { n1: ["data"], n2: ["data"] });
  await deploy(cluster, "db");
  await scale(cluster, "db", 2);
  assert.deepEqual(causes(cluster), []);
  await scale(cluster, "db", 1);
  await cluster.restart(() =>
    cluster.store.update((tx) => {
      for (const { volumeClaims: _, ...node } of tx.list("node")) tx.put("node", node);
    }),
  );
  assert.deepEqual([claims(cluster), causes(cluster)], [["data db.1 n1"], []]);
});

for (const [what, isKept] of [
  ["its copy", true],
  ["an empty disk", false],
] as const) {
  test(`a host that joins again with ${what} ${isKept ? "has" : "lacks"} the data`, async () => {
    await using cluster = await database({}, [DATA], ["n1", "n2", "n3"]);
    await scale(cluster, "db", 0);
    await removeNode(cluster, "n1");
    await cluster.changeNode("n2", { availability: "drain" });
    await cluster.store.update((tx) => {
      const node = tx.get("node", "n3") ?? assert.fail();
      tx.put("node", { ...node, spec: { ...node.spec, name: "n1" } });
    });
    await listVolumes(cluster, { n3: isKept ? ["data"] : [] });
    await scale(cluster, "db", 1);
    await listVolumes(cluster, { n3: ["data"] });
    assert.deepEqual([places(cluster), causes(cluster).length], [["n3"], isKept ? 0 : 1]);
  });
}

test("a service that shrinks keeps its first replica", async () => {
  await using cluster = await database();
  await scale(cluster, "db", 2);
  await scale(cluster, "db", 1);
  assert.deepEqual(places(cluster), ["n1"]);
});

for (const change of [{ availability: "drain" }, { state: "down" }] as const) {
  test(`a service that shrinks keeps the replica that serves, after ${JSON.stringify(change)}`, async () => {
    await using cluster = await database({ labels: STAY });
    await scale(cluster, "db", 2);
    await cluster.changeNode("n1", change);
    await cluster.advance(60_000);
    const serving = cluster.running("db");
    await scale(cluster, "db", 1);
    assert.deepEqual([serving.length, cluster.running("db")], [1, serving]);
    assert.deepEqual(claims(cluster), ["data db.1 n1", "data db.2 n2"]);
    await cluster.changeNode("n1", { availability: "active", state: "ready" });
    await update(cluster, "db");
    await scale(cluster, "db", 2);
    assert.deepEqual(places(cluster), ["n1", "n2"]);
  });
}

test("a new replica does not take the copy of a waiting one whose slot exceeds the replicas", async () => {
  await using cluster = await database({ labels: STAY }, [DATA], ["n1", "n2", "n3", "n4"]);
  await scale(cluster, "db", 3);
  for (const id of ["n1", "n2"]) await cluster.changeNode(id, { availability: "drain" });
  await scale(cluster, "db", 1);
  await cluster.changeNode("n3", { availability: "drain" });
  await cluster.store.update((tx) => forgetCopies(tx, "data", new Set(["n1", "n2"])));
  await scale(cluster, "db", 2);
  assert.deepEqual(places(cluster), ["n4"]);
});

test("a job's run without its own volume is reported, and the next one returns", async () => {
  await using cluster = await leavingCluster(["n1", "n2"]);
  const mode = { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } };
  await deploy(cluster, "cron", { mode });
  const runAgain = async () => {
    await cluster.endTask(cluster.running("cron")[0]?.id ?? "", "complete");
    await cluster.advance(1_000);
    await cluster.store.update((tx) => {
      const job = tx.get("service", "cron") ?? assert.fail();
      const jobIteration = (job.jobStatus?.jobIteration ?? 0) + 1;
      tx.put("service", { ...job, jobStatus: { jobIteration, lastExecution: job.createdAt } });
    });
    await cluster.settle();
  };
  await cluster.changeNode("n1", { availability: "pause" });
  await runAgain();
  await cluster.advance(30_000);
  assert.match(causes(cluster, "cron")[0]?.problem ?? "", /without its data.* on n1/);
  await cluster.changeNode("n1", { availability: "active" });
  await cluster.createService({
    id: "load",
    replicas: 5,
    task: { placement: { constraints: ["node.id==n1"] } },
  });
  await runAgain();
  assert.match(causes(cluster, "cron")[0]?.problem ?? "", /different writes of cron on n2, n1/);
  await follow(cluster, "forget", "cron");
  assert.deepEqual([places(cluster, "cron"), causes(cluster, "cron")], [["n1"], []]);
});

test("a job's copy stays given up until the job runs again", async () => {
  await using cluster = await leavingCluster(["n1"]);
  const mode = { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } };
  await deploy(cluster, "cron", { mode });
  await listVolumes(cluster, { n1: ["data"] });
  const run = async (jobIteration: number) => {
    await cluster.store.update((tx) => {
      const job = tx.get("service", "cron") ?? assert.fail();
      tx.put("service", { ...job, jobStatus: { jobIteration, lastExecution: job.createdAt } });
    });
    await cluster.advance(10_000);
    const [task = assert.fail()] = cluster.running("cron");
    const containerStatus = { containerID: "c", pid: 0, exitCode: 0 };
    await cluster.store.update((tx) =>
      tx.put("task", { ...task, status: { ...task.status, state: "complete", containerStatus } }),
    );
    await cluster.settle();
  };
  const claimed = () => cluster.store.view().get("node", "n1")?.volumeClaims?.length ?? 0;
  await run(1);
  assert.equal(claimed(), 1);
  await cluster.store.update((tx) => forgetCopies(tx, "data", new Set(["n1"])));
  await cluster.advance(60_000);
  assert.equal(claimed(), 0);
  await run(2);
  assert.equal(claimed(), 1);
});

test("start-first with a volume is a remark until an update has printed it", async () => {
  await using cluster = await database({ updateConfig: { parallelism: 1, order: "start-first" } });
  const remarks = () => {
    const snapshot = cluster.store.view();
    return diagnoser(
      snapshot,
      cluster.clock.now(),
    )(snapshot.get("service", "db") ?? assert.fail()).remarks.join();
  };
  assert.match(remarks(), /start-first/);
  assert.deepEqual(causes(cluster), []);
  await update(cluster, "db");
  assert.doesNotMatch(remarks(), /start-first/);
});

test("a task that stays names that label while its node is down", async () => {
  await using cluster = await database({ labels: STAY });
  await cluster.changeNode("n1", { state: "down" });
  const { problem, fix } = causes(cluster)[0] ?? assert.fail();
  assert.match(problem, /^weft.volumes=stay: the task waits/);
  assert.doesNotMatch(fix, /drained/);
});

/** `db` has written on n1, for a minute on n2, and runs on n1 again. */
async function diverged(): Promise<SimulatedCluster> {
  const cluster = await database();
  for (const node of ["n1", "n2"]) {
    await cluster.advance(60_000);
    await drainForAMoment(cluster, node);
  }
  await listVolumes(cluster, { n1: ["data"], n2: ["data"] });
  return cluster;
}

for (const [verb, node] of [
  ["return", "n2"],
  ["forget", "n1"],
] as const) {
  test(`after a round of drains, both copies are named with their times until '${verb}' chooses ${node}`, async () => {
    await using cluster = await diverged();
    assert.match(
      causes(cluster)[0]?.fix ?? "",
      /on n2 from \S+ 22:14:20 UTC to \S+ 22:15:20 UTC, and on n1 since \S+ 22:13:20 UTC/,
    );
    await follow(cluster, verb);
    assert.deepEqual([places(cluster), causes(cluster)], [[node], []]);
  });
}

test("a diverged copy stays known without its disk, without a task, and under another service", async () => {
  await using cluster = await diverged();
  await listVolumes(cluster, { n2: [] });
  assert.deepEqual(causes(cluster), []);
  await listVolumes(cluster, { n2: ["data"] });
  await scale(cluster, "db", 0);
  assert.match(causes(cluster)[0]?.problem ?? "", /different writes of db.1 on n2, n1/);
  await remove(cluster, "db");
  await deploy(cluster, "renamed");
  assert.deepEqual(claims(cluster), ["data renamed.1 n1 left n2"]);
});

test("no task creates the vanished volume of a service that stays, until the user gives it up", async () => {
  await using cluster = await database({ labels: STAY }, [DATA], ["n1"]);
  await listVolumes(cluster, { n1: ["data"] });
  await cluster.changeNode("n1", { availability: "drain" });
  await listVolumes(cluster, { n1: [] });
  await cluster.changeNode("n1", { availability: "active" });
  await deploy(cluster, "web", {}, [READ_ONLY]);
  await deploy(cluster, "agent", { mode: { global: {} } });
  await cluster.advance(3_600_000);
  const running = () => ["db", "web", "agent"].flatMap((id) => places(cluster, id));
  assert.deepEqual(running(), []);
  assert.deepEqual(
    causes(cluster).map(({ problem }) => problem),
    ["the task waits for its data: volume data is missing on n1"],
  );
  await follow(cluster, "forget");
  assert.deepEqual(running(), ["n1", "n1", "n1"]);
});

test("the advice for an unmet constraint names the node with the data", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  await cluster.changeNode("n2", { labels: { db: "true" } });
  const task = {
    containerSpec: { image: "v1", mounts: [DATA] },
    placement: { constraints: ["node.labels.db==true"] },
  };
  await cluster.createService({ id: "db", spec: { name: "db" }, task });
  await cluster.changeNode("n2", { labels: {} });
  assert.match(causes(cluster)[0]?.fix ?? "", /--label-add db=true n2'/);
  await cluster.store.update((tx) => {
    const node = tx.get("node", "n2") ?? assert.fail();
    tx.put("node", {
      ...node,
      status: { ...node.status, state: "down", message: STATUS_MESSAGES.left },
    });
  });
  assert.match(
    causes(cluster)[0]?.fix ?? "",
    /^Let n2 join again[^']*'docker node rm --force n2'[^']*$/,
  );
});
