import assert from "node:assert/strict";
import { test } from "node:test";
import { defined } from "../../../base/data/defined.ts";
import type { Labels, ServiceMode, ServiceSpec, Task } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { diagnoser } from "../../causes/diagnosis.ts";
import { taskErrors } from "../../causes/task-errors.ts";
import { SimulatedCluster } from "../testing/simulated-cluster.ts";
import { unmetDependencies } from "./dependencies.ts";

const NODES = ["n1", "n2"];
const JOB = { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } };
const IN_SHOP = { "com.docker.stack.namespace": "shop" };
const NO_RESTART = { restartPolicy: { condition: "none" } } as const;

interface Init {
  readonly after?: string;
  readonly labels?: Labels;
  readonly mode?: ServiceMode;
  readonly task?: Partial<ServiceSpec["taskTemplate"]>;
  readonly spec?: Partial<ServiceSpec>;
}

async function create(cluster: SimulatedCluster, name: string, init: Init = {}) {
  const { after, mode = { replicated: { replicas: 1 } }, task = {} } = init;
  const labels = { ...init.labels, ...defined({ "weft.after": after }) };
  const isJob = mode.replicatedJob ?? mode.globalJob;
  const job = isJob && { jobStatus: { jobIteration: 0, lastExecution: "" } };
  await cluster.createService({
    id: name,
    name,
    task,
    spec: { labels, mode, ...init.spec },
    ...job,
  });
}

/** A job then runs again. */
async function setImage(cluster: SimulatedCluster, name: string, image: string) {
  await cluster.updateService(name, (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, containerSpec: { image } },
  }));
  await cluster.settle();
}

const wanted = (cluster: SimulatedCluster, name: string) =>
  cluster.store.view().tasksOfService(name).filter(isWanted);
const states = (cluster: SimulatedCluster, name: string) =>
  wanted(cluster, name).map(({ status }) => status.state);
const images = (cluster: SimulatedCluster, name: string) =>
  cluster.running(name).map(({ spec }) => spec.containerSpec.image);
const errorOf = (cluster: SimulatedCluster, name: string) =>
  taskErrors(cluster.store.view(), cluster.clock.now())(wanted(cluster, name)[0] as Task);
const end = (cluster: SimulatedCluster, name: string, state: "complete" | "failed") =>
  cluster.endTask((cluster.running(name)[0] as Task).id, state);

for (const [mode, count] of [
  [{ replicated: { replicas: 3 } }, 3],
  [{ global: {} }, 2],
  [JOB, 1],
  [{ globalJob: {} }, 2],
] as const) {
  test(`the tasks of ${Object.keys(mode).join()} wait for a service and a job`, async () => {
    await using cluster = await SimulatedCluster.of(NODES, { plansInTurns: count === 3 });
    await create(cluster, "app", { after: "db, migrate", mode });
    await create(cluster, "migrate", { mode: JOB });
    assert.equal(
      errorOf(cluster, "app"),
      "the task waits for db, which does not exist — the task waits for migrate to complete",
    );
    cluster.pulled.add("db");
    await create(cluster, "db", { task: { containerSpec: { image: "db" } } });
    await end(cluster, "migrate", "complete");
    await cluster.restart();
    assert.equal(errorOf(cluster, "app"), "the task waits for a running task of db");
    assert.deepEqual(states(cluster, "app"), Array(count).fill("pending"));
    cluster.pulled.clear();
    await cluster.settle();
    assert.deepEqual(states(cluster, "app"), Array(count).fill("running"));
    assert.equal(errorOf(cluster, "app"), undefined);
  });
}

test("a wait is a problem only if the awaited service is not under way, or has one", async () => {
  await using cluster = await SimulatedCluster.of(NODES);
  cluster.pulled.add("slow");
  cluster.fates.set("crash", "failed");
  const awaited: Readonly<Record<string, Init>> = {
    pulls: { task: { containerSpec: { image: "slow" } } },
    waits: { after: "pulls" },
    works: { mode: JOB },
    once: { task: NO_RESTART },
    crashes: { mode: JOB, task: { containerSpec: { image: "crash" } } },
    held: { labels: { "weft.hold": "true" } },
    circles: { after: "after-circles" },
  };
  for (const [name, init] of Object.entries(awaited)) await create(cluster, name, init);
  const names = [...Object.keys(awaited), "missing"];
  for (const name of names) await create(cluster, `after-${name}`, { after: name });
  const ordinaryAfter = async (ms: number) => {
    await cluster.advance(ms);
    const snapshot = cluster.store.view();
    const diagnose = diagnoser(snapshot, cluster.clock.now());
    return names.filter((name) => {
      const { causes, waits } = diagnose(snapshot.get("service", `after-${name}`) ?? assert.fail());
      assert.equal(causes.length + waits.length, 1, name);
      return causes.length === 0;
    });
  };
  assert.deepEqual(await ordinaryAfter(60_000), ["pulls", "waits", "works", "once"]);
  assert.deepEqual(await ordinaryAfter(600_000), ["pulls", "waits", "works"]);
});

test("a name means the stack's service, and a near name is suggested", async () => {
  await using cluster = await SimulatedCluster.of(NODES);
  await create(cluster, "migrate");
  await create(cluster, "shop_app", { after: "migrate", labels: IN_SHOP });
  await create(cluster, "shop_migrate", { mode: JOB, labels: IN_SHOP });
  await create(cluster, "shop_cache", { labels: IN_SHOP });
  await create(cluster, "shop_typo", { after: "cahce,shop_cache", labels: IN_SHOP });
  await cluster.advance(60_000);
  assert.equal(errorOf(cluster, "shop_app"), "the task waits for shop_migrate to complete");
  assert.equal(
    errorOf(cluster, "shop_typo"),
    "the task waits for cahce, which does not exist (did you mean cache?)",
  );
});

test("failed and moved tasks are replaced without the dependency, and added ones wait", async () => {
  await using cluster = await SimulatedCluster.of(NODES);
  await create(cluster, "db");
  await create(cluster, "app", { after: "db" });
  await cluster.store.update((tx) => tx.delete("service", "db"));
  await cluster.settle();
  await end(cluster, "app", "failed");
  await cluster.advance(5_000);
  await cluster.changeNode(cluster.running("app")[0]?.nodeID ?? "", { availability: "drain" });
  assert.deepEqual(states(cluster, "app"), ["running"]);
  await cluster.updateService("app", (spec) => ({
    ...spec,
    mode: { replicated: { replicas: 2 } },
  }));
  await cluster.settle();
  assert.deepEqual(states(cluster, "app").sort(), ["pending", "running"]);
});

for (const order of ["stop-first", "start-first"] as const) {
  for (const written of [
    ["shop_app", "shop_migrate"],
    ["shop_migrate", "shop_app"],
  ]) {
    test(`a ${order} update follows the job's new run if ${written[0]} is written first`, async () => {
      await using cluster = await SimulatedCluster.of(NODES);
      const spec = { updateConfig: { parallelism: 1, order } };
      await create(cluster, "shop_app", { after: "migrate", labels: IN_SHOP, spec });
      await create(cluster, "shop_migrate", { mode: JOB, labels: IN_SHOP });
      await create(cluster, "shop_other", { labels: IN_SHOP });
      await end(cluster, "shop_migrate", "complete");
      const old = cluster.running("shop_app").map(({ id }) => id);
      assert.equal(old.length, 1);
      for (const name of written.toSpliced(1, 0, "shop_other")) {
        await setImage(cluster, name, "v2");
        await cluster.advance(4_000);
      }
      await cluster.advance(600_000);
      assert.deepEqual(
        wanted(cluster, "shop_app").map(({ id }) => id),
        old,
      );
      assert.equal(errorOf(cluster, "shop_app"), "the update waits for shop_migrate to complete");
      await end(cluster, "shop_migrate", "complete");
      assert.deepEqual(images(cluster, "shop_app"), ["v2"]);
    });
  }
}

test("an update of one service of a stack begins after five seconds, and scaling at once", async () => {
  await using cluster = await SimulatedCluster.of(NODES);
  await create(cluster, "shop_app", { after: "db", labels: IN_SHOP });
  await create(cluster, "shop_db", { labels: IN_SHOP });
  await setImage(cluster, "shop_app", "v2");
  await cluster.advance(5_000);
  const mode = { replicated: { replicas: 2 } };
  await cluster.updateService("shop_app", (spec) => ({ ...spec, mode }));
  await cluster.settle();
  assert.deepEqual(images(cluster, "shop_app"), ["v2", "v2"]);
});

test("a failed job holds an update, and not its rollback", async () => {
  await using cluster = await SimulatedCluster.of(NODES);
  await create(cluster, "migrate", { mode: JOB, task: NO_RESTART });
  await create(cluster, "app", { after: "migrate", task: { containerSpec: { image: "v1" } } });
  await end(cluster, "migrate", "complete");
  await setImage(cluster, "migrate", "v2");
  await setImage(cluster, "app", "v2");
  const snapshot = await end(cluster, "migrate", "failed");
  const app = snapshot.get("service", "app") ?? assert.fail();
  assert.partialDeepStrictEqual(diagnoser(snapshot, cluster.clock.now())(app), {
    condition: "failing",
    causes: [{ problem: "the update waits for migrate, which has failed" }],
  });
  await end(cluster, "app", "failed");
  await cluster.advance(5_000);
  assert.deepEqual(images(cluster, "app"), ["v1"]);
  await setImage(cluster, "app", "v3");
  await cluster.rollBack("app");
  await cluster.settle();
  await cluster.advance(10_000);
  const { spec, updateStatus } = cluster.store.view().get("service", "app") ?? assert.fail();
  // v2 has never run, and its migration has failed.
  assert.deepEqual(
    [spec.taskTemplate.containerSpec.image, updateStatus?.state, images(cluster, "app")],
    ["v1", "rollback_completed", ["v1"]],
  );
});

for (const mode of [{ replicated: { replicas: 2 } }, { global: {} }]) {
  test(`after a failed migration, ${Object.keys(mode).join()} tasks return with the version that ran`, async () => {
    await using cluster = await SimulatedCluster.of(NODES);
    const task = { containerSpec: { image: "v1" } };
    await create(cluster, "migrate", { mode: JOB, task: NO_RESTART });
    await create(cluster, "app", { after: "migrate", mode, task });
    await end(cluster, "migrate", "complete");
    for (const image of ["v2", "v3"]) {
      await setImage(cluster, "migrate", image);
      await setImage(cluster, "app", image);
      await end(cluster, "migrate", "failed");
    }
    for (const { id } of cluster.running("app"))
      await cluster.endTask(id, "failed", { interrupted: true });
    await cluster.restart();
    await cluster.changeNode("n1", { state: "down" });
    await cluster.changeNode("n1", { state: "ready" });
    await cluster.advance(600_000);
    assert.deepEqual(images(cluster, "app"), ["v1", "v1"]);
    assert.equal(errorOf(cluster, "app"), "the update waits for migrate, which has failed");

    await setImage(cluster, "migrate", "v4");
    await end(cluster, "migrate", "complete");
    assert.deepEqual(images(cluster, "app"), ["v3", "v3"]);
  });
}

test("waiting tasks of an earlier version never start", async () => {
  await using cluster = await SimulatedCluster.of(NODES);
  await create(cluster, "app", { after: "db", mode: { replicated: { replicas: 3 } } });
  await setImage(cluster, "app", "v2");
  await create(cluster, "db");
  assert.deepEqual(images(cluster, "app"), ["v2", "v2", "v2"]);
  assert.equal(cluster.store.view().tasksOfService("app").length, 3);
});

test("a one-shot service has to exit, and one without replicas is not awaited", async () => {
  await using cluster = await SimulatedCluster.of(NODES);
  await create(cluster, "off", { mode: { replicated: { replicas: 0 } } });
  await create(cluster, "once", { task: NO_RESTART });
  await create(cluster, "app", { after: "off,once" });
  assert.equal(errorOf(cluster, "app"), "the task waits for once to complete");
  await end(cluster, "once", "complete");
  assert.deepEqual(states(cluster, "app"), ["running"]);
});

test("a global job is awaited on every node that is up", async () => {
  await using cluster = await SimulatedCluster.of(NODES);
  await create(cluster, "setup", { mode: { globalJob: {} } });
  await create(cluster, "app", { after: "setup" });
  await end(cluster, "setup", "complete");
  assert.deepEqual(states(cluster, "app"), ["pending"]);
  await cluster.changeNode("n2", { state: "down" });
  assert.deepEqual(states(cluster, "app"), ["running"]);
});

test("a removed node's task is not ready, even before its own service is planned", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  await create(cluster, "db");
  await create(cluster, "restore", { after: "db" });
  const { spec } = cluster.store.view().get("service", "restore") ?? assert.fail();
  const unmet = await cluster.store.update((tx) => {
    tx.delete("node", "n1");
    return unmetDependencies(tx, spec).map(({ kind }) => kind);
  });
  assert.deepEqual(unmet, ["not-running"]);
});
