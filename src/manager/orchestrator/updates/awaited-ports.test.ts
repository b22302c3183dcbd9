import assert from "node:assert/strict";
import { test } from "node:test";
import type { Listener, Listening, UpdateConfig } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { SimulatedCluster } from "../testing/simulated-cluster.ts";

const SECOND = 1e9;
const tcp = (first: number, last = first) => ({ protocol: "tcp", first, last }) as const;
const GOOD: Listening = { served: [tcp(80)], unserved: [], instead: [], afterMs: 100 };
const SILENT: Listening = { served: [], unserved: [tcp(80)], instead: [] };
const listeningOn = (listener: Listener): Listening => ({ ...SILENT, instead: [listener] });
const ELSEWHERE = listeningOn({ protocol: "tcp", port: 8080 });
const TWO = { ...GOOD, served: [tcp(80), tcp(443)] };
const ONE_OF_TWO = { ...SILENT, served: [tcp(443)] };
const CAUSE = "the new task did not listen on 80/tcp like the old ones, but on 8080/tcp";

interface UpdateInit extends Partial<UpdateConfig> {
  readonly replicas?: number;
  /** The sockets of the old and of the new image. `null` for nodes that report none. */
  readonly from?: Listening | null;
  readonly to?: Listening | null;
}

/** A service that has begun its update from the image v1 to v2. */
async function updating({ replicas = 2, from = GOOD, to = ELSEWHERE, ...config }: UpdateInit) {
  const cluster = await SimulatedCluster.of(["n1", "n2"]);
  if (from !== null) cluster.listening.set("v1", from);
  if (to !== null) cluster.listening.set("v2", to);
  const spec = { updateConfig: { parallelism: 1, ...config } };
  await cluster.createService({
    id: "s",
    replicas,
    spec,
    task: { containerSpec: { image: "v1" } },
  });
  await updateTo(cluster, "v2");
  return cluster;
}

async function updateTo(cluster: SimulatedCluster, image: string): Promise<void> {
  await cluster.updateService("s", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, containerSpec: { image } },
  }));
  await cluster.settle();
}

const statusOf = ({ store }: SimulatedCluster) => store.view().get("service", "s")?.updateStatus;
const wantedOf = ({ store }: SimulatedCluster) => store.view().tasksOfService("s").filter(isWanted);
const startingOf = (cluster: SimulatedCluster) =>
  wantedOf(cluster).find(({ status }) => status.state === "starting");

/** The update's state and the images of the running tasks, as "paused v1 v2". */
function stateOf(cluster: SimulatedCluster): string {
  const images = cluster.running("s").map(({ spec }) => spec.containerSpec.image);
  return [statusOf(cluster)?.state, ...images.sort()].join(" ");
}

test("an update pauses at its first task that listens elsewhere, and names the cause", async () => {
  await using cluster = await updating({});
  await cluster.advance(30_000);
  assert.equal(stateOf(cluster), "paused v1");
  assert.equal(
    statusOf(cluster)?.message,
    `update paused due to failure or early termination of task ${startingOf(cluster)?.id}: ${CAUSE}`,
  );
});

test("start-first keeps the old task, also in a paused update", async () => {
  await using cluster = await updating({ replicas: 1, order: "start-first" });
  const [old] = cluster.running("s");
  await cluster.advance(3_600_000);
  assert.equal(stateOf(cluster), "paused v1");
  assert.equal(cluster.running("s")[0]?.id, old?.id);
});

for (const order of ["stop-first", "start-first"] as const) {
  for (const replicas of [1, 3]) {
    test(`${order} of ${replicas} never rolls back a long migration, and continues after it`, async () => {
      await using cluster = await updating({ replicas, order, failureAction: "rollback" });
      const migrating = wantedOf(cluster).find(({ spec }) => spec.containerSpec.image === "v2");
      await cluster.advance(3_600_000);
      assert.equal(statusOf(cluster)?.state, "paused");
      cluster.listening.set("v2", GOOD);
      await cluster.settle();
      await cluster.advance(5_000);
      assert.equal(stateOf(cluster), `completed${" v2".repeat(replicas)}`);
      assert.ok(cluster.running("s").some(({ id }) => id === migrating?.id));
    });
  }
}

test("the failure action applies when an overdue task exits", async () => {
  await using cluster = await updating({ failureAction: "rollback" });
  await cluster.advance(30_000);
  await cluster.endTask(startingOf(cluster)?.id ?? "", "failed");
  await cluster.advance(10_000);
  assert.equal(stateOf(cluster), "rollback_completed v1 v1");
});

test("an only task that exits late without having listened does not complete its update", async () => {
  await using cluster = await updating({ replicas: 1 });
  await cluster.advance(30_000);
  await cluster.endTask(cluster.running("s")[0]?.id ?? "", "failed");
  await cluster.advance(5_000);
  await cluster.advance(30_000);
  assert.equal(stateOf(cluster), "paused v2");
});

test("a task that listens does not end the pause for another one's failure", async () => {
  await using cluster = await updating({ replicas: 3, parallelism: 2 });
  await cluster.endTask(startingOf(cluster)?.id ?? "", "failed");
  await cluster.advance(60_000);
  cluster.listening.set("v2", GOOD);
  await cluster.settle();
  await cluster.advance(60_000);
  assert.equal(stateOf(cluster), "paused v1 v2 v2");
});

const { afterMs: _afterMs, ...ADOPTED } = GOOD;
const waits: readonly [string, UpdateInit, number][] = [
  ["on another port", {}, 30_000],
  ["at 127.0.0.1", { to: listeningOn({ protocol: "tcp", port: 80, onlyAt: "127.0.0.1" }) }, 30_000],
  ["nowhere", { to: SILENT }, 120_000],
  ["on a local port", { to: listeningOn({ protocol: "tcp", port: 9, onlyAt: "::1" }) }, 120_000],
  ["elsewhere, after slow old tasks", { from: { ...GOOD, afterMs: 90_000 } }, 270_000],
  ["elsewhere, after old tasks of unknown speed", { from: ADOPTED }, 300_000],
  ["elsewhere, with a long monitoring time", { monitor: 600 * SECOND }, 600_000],
];
for (const [name, init, waitMs] of waits) {
  test(`a task that listens ${name} pauses its update after ${waitMs / 1_000} s`, async () => {
    await using cluster = await updating(init);
    await cluster.advance(waitMs - 1);
    assert.equal(stateOf(cluster), "updating v1");
    await cluster.advance(1);
    assert.equal(stateOf(cluster), "paused v1");
  });
}

test("an update to a slow program waits for each task, and completes", async () => {
  await using cluster = await updating({ to: SILENT, failureAction: "rollback" });
  await cluster.advance(100_000);
  assert.equal(stateOf(cluster), "updating v1");
  cluster.listening.set("v2", GOOD);
  await cluster.settle();
  await cluster.advance(5_000);
  assert.equal(stateOf(cluster), "completed v2 v2");
  assert.ok(wantedOf(cluster).every((task) => task.orchestration?.awaitedPorts === undefined));
});

const FTP = { ...GOOD, served: [tcp(21), tcp(2_003)], unserved: [tcp(2_000, 2_002), tcp(2_004)] };
const unchecked: readonly [string, UpdateInit][] = [
  ["no task ever listened on the port", { from: ELSEWHERE }],
  ["the new version closes one of two ports", { from: TWO, to: ONE_OF_TWO }],
  ["the target port changes too", { to: { ...SILENT, unserved: [tcp(81)] } }],
  ["the old tasks' nodes report no sockets", { from: null }],
  ["the new tasks' nodes report no sockets", { to: null }],
  ["its failure action is continue", { failureAction: "continue" }],
  [
    "the old tasks had opened a port on demand",
    { from: FTP, to: { ...GOOD, served: [tcp(21)], unserved: [tcp(2_000, 2_004)] } },
  ],
];
for (const [name, init] of unchecked) {
  test(`an update waits for no port if ${name}`, async () => {
    await using cluster = await updating(init);
    await cluster.advance(5_000);
    assert.equal(stateOf(cluster), "completed v2 v2");
  });
}

test("an update waits for no port that only some of the old tasks have", async () => {
  await using cluster = await updating({ order: "start-first", to: null });
  const [active, standby] = cluster.running("s");
  assert.ok(active && standby);
  cluster.slow.add("n1").add("n2");
  await cluster.store.update((tx) => {
    tx.put("task", { ...active, status: { ...active.status, findings: { listening: GOOD } } });
    tx.put("task", { ...standby, status: { ...standby.status, findings: { listening: SILENT } } });
  });
  await updateTo(cluster, "v3");
  const made = wantedOf(cluster).find(({ spec }) => spec.containerSpec.image === "v3");
  assert.deepEqual(made?.orchestration, { origin: "update" });
});

for (const order of ["stop-first", "start-first"] as const) {
  test(`${order} pauses although a failure would be within the ratio`, async () => {
    await using cluster = await updating({ replicas: 4, maxFailureRatio: 0.5, order });
    await cluster.advance(30_000);
    assert.equal(
      stateOf(cluster),
      order === "stop-first" ? "paused v1 v1 v1" : "paused v1 v1 v1 v1",
    );
  });
}

test("a new leader continues the wait, and first gives the node time to report", async () => {
  await using cluster = await updating({});
  await cluster.advance(25_000);
  await cluster.restart();
  await cluster.advance(9_999);
  assert.equal(stateOf(cluster), "updating v1");
  await cluster.advance(1);
  assert.equal(stateOf(cluster), "paused v1");
});

test("a task does not pause its update while its daemon is away", async () => {
  await using cluster = await updating({});
  await cluster.advance(25_000);
  await cluster.changeNode(startingOf(cluster)?.nodeID ?? "", { state: "unknown" });
  await cluster.advance(14_000);
  assert.equal(statusOf(cluster)?.state, "updating");
});

test("the successors of a new task wait for the same ports", async () => {
  await using cluster = await updating({ replicas: 1, order: "start-first" });
  await cluster.changeNode(startingOf(cluster)?.nodeID ?? "", { state: "down" });
  await cluster.advance(30_000);
  assert.equal(stateOf(cluster), "paused v1");
  await cluster.endTask(startingOf(cluster)?.id ?? "", "failed");
  await cluster.advance(5_000);
  assert.equal(stateOf(cluster), "paused v1");
  assert.ok(startingOf(cluster));
});

test("a second bad update pauses too, although no old task is left", async () => {
  await using cluster = await updating({ replicas: 1 });
  await cluster.advance(30_000);
  cluster.listening.set("v3", ELSEWHERE);
  await updateTo(cluster, "v3");
  await cluster.advance(30_000);
  assert.equal(stateOf(cluster), "paused v3");
});

test("the failure action continue accepts the tasks of a paused update", async () => {
  await using cluster = await updating({});
  await cluster.advance(30_000);
  const updateConfig = { parallelism: 1, failureAction: "continue" } as const;
  await cluster.updateService("s", (spec) => ({ ...spec, updateConfig }));
  await cluster.settle();
  await cluster.advance(5_000);
  assert.equal(stateOf(cluster), "completed v2 v2");
});

test("an update's task need not wait for its image's ports if all old tasks are workers", async () => {
  const notesAfter = async (workers: number) => {
    await using cluster = await SimulatedCluster.of(["n1", "n2"]);
    await cluster.createService({ id: "s", replicas: 2, task: { containerSpec: { image: "v1" } } });
    await cluster.store.update((tx) => {
      for (const task of tx.tasksOfService("s").slice(0, workers))
        tx.put("task", { ...task, status: { ...task.status, findings: { isWorker: true } } });
    });
    await updateTo(cluster, "v2");
    return wantedOf(cluster).map(({ orchestration }) => orchestration?.followsWorkers);
  };
  assert.ok((await notesAfter(2)).includes(true));
  assert.deepEqual(await notesAfter(1), [undefined, undefined]);
});
