/** The ways to resume and repair an update, and the version that new tasks get meanwhile. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defined } from "../../../base/data/defined.ts";
import type { SecretID } from "../../../base/ids.ts";
import type { ServiceSpec, TaskSpec } from "../../../shared/cluster/objects.ts";
import { registryAuthFor } from "../../../shared/cluster/services/registry-auth.ts";
import { makePort } from "../../../shared/cluster/testing/factories.ts";
import { SimulatedCluster } from "../../orchestrator/testing/simulated-cluster.ts";
import { rollBackService, updateService } from "./service-writes.ts";

const replicas = (count: number) => ({ mode: { replicated: { replicas: count } } });
const KEY = "key" as SecretID;

/** Three tasks of the image v1. The image v2 fails until a test deletes its fate. */
async function web(task: Partial<TaskSpec> = {}, spec: Partial<ServiceSpec> = {}) {
  const cluster = await SimulatedCluster.of(["n1", "n2", "n3"]);
  const { store, clock } = cluster;
  await store.update((tx) =>
    tx.put("secret", { id: KEY, spec: { name: KEY, labels: {}, data: "" } }),
  );
  cluster.fates.set("v2", "failed");
  await cluster.createService({
    id: "web",
    replicas: 3,
    ports: [makePort()],
    registryAuth: "for v1",
    task: { containerSpec: { image: "v1" }, ...task },
    spec,
  });
  const kept = defined({ mounts: task.containerSpec?.mounts });
  const service = () => store.view().get("service", "web") ?? assert.fail();
  const request = () =>
    ({
      reference: "web",
      version: service().version.index,
      now: new Date(clock.now()).toISOString(),
      registryAuthFrom: "spec",
    }) as const;
  const write = async (change: Parameters<typeof store.update>[0]) => {
    await store.update(change);
    await cluster.settle();
    for (let waits = 0; waits < 4; waits++) await cluster.advance(5_000);
  };
  const update = (changes: Partial<ServiceSpec> = {}, auth = {}) =>
    write((tx) =>
      updateService(tx, { ...request(), ...auth, spec: { ...service().spec, ...changes } }),
    );
  return {
    cluster,
    service,
    update,
    deploy: (image: string, changes: Partial<ServiceSpec> = {}) =>
      update(
        {
          taskTemplate: { ...service().spec.taskTemplate, containerSpec: { ...kept, image } },
          ...changes,
        },
        { registryAuth: `for ${image}` },
      ),
    rollBack: () => write((tx) => rollBackService(tx, request())),
    drainLast: () =>
      cluster.changeNode(cluster.running("web").at(-1)?.nodeID ?? "", { availability: "drain" }),
    /** As "paused: v1 v1". */
    shown: () =>
      `${service().updateStatus?.state}: ${cluster
        .running("web")
        .map((each) => each.spec.containerSpec.image)
        .join(" ")}`,
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

for (const condition of ["any", "none"] as const) {
  test(`an unchanged update resumes a paused one, and costs no further task: restart ${condition}`, async () => {
    await using it = await web({ restartPolicy: { condition } });
    await it.deploy("v2");
    await it.update();
    await it.update();
    assert.equal(it.shown(), "paused: v1 v1");
    it.cluster.fates.clear();
    await it.update();
    assert.equal(it.shown(), "completed: v2 v2 v2");
    await it.rollBack();
    assert.equal(it.shown(), "rollback_completed: v1 v1 v1");
  });
}

test("a corrected version repairs a paused update, and its rollback skips the failed version", async () => {
  await using it = await web();
  await it.deploy("v2");
  await it.deploy("v3");
  assert.equal(it.shown(), "completed: v3 v3 v3");
  await it.rollBack();
  assert.deepEqual(
    [it.shown(), it.service().registryAuth],
    ["rollback_completed: v1 v1 v1", "for v1"],
  );
});

for (const [failureAction, shown] of [
  ["rollback", "rollback_completed: v1 v1 v1"],
  ["continue", "completed: "],
] as const) {
  test(`a paused update takes the new failure action ${failureAction}`, async () => {
    await using it = await web();
    await it.deploy("v2");
    await it.update({ updateConfig: { parallelism: 1, failureAction } });
    assert.equal(it.shown(), shown);
  });
}

test("moved and added tasks of a paused update have the old version's image, ports and credentials", async () => {
  await using it = await web();
  await it.deploy("v2", { endpointSpec: { mode: "vip", ports: [makePort({ targetPort: 81 })] } });
  await it.drainLast();
  await it.update(replicas(4));
  assert.equal(it.shown(), "paused: v1 v1 v1");
  for (const task of it.cluster.running("web"))
    assert.deepEqual(
      [task.endpoint?.ports[0]?.targetPort, registryAuthFor(it.service(), task)],
      [80, "for v1"],
    );
});

test("a moved task gets the new version if the old one's secret is gone", async () => {
  const containerSpec = { image: "v1", secrets: [{ secretID: KEY, secretName: KEY }] };
  await using it = await web({ containerSpec }, { updateConfig: { parallelism: 1, delay: 600e9 } });
  await it.deploy("v3");
  await it.cluster.store.update((tx) => tx.delete("secret", KEY));
  await it.drainLast();
  assert.equal(it.shown(), "updating: v3 v1 v3");
});

test("slots that keep crashing get a working version before their turn", async () => {
  await using it = await web(
    { containerSpec: { image: "v2" } },
    { updateConfig: { parallelism: 1, delay: 600e9 } },
  );
  await it.deploy("v3");
  assert.equal(it.shown(), "updating: v3 v3 v3");
});

test("a paused update completes when all slots have recovered, and no rollback skips its version", async () => {
  await using it = await web({}, replicas(1));
  await it.deploy("v2");
  it.cluster.fates.clear();
  await it.cluster.advance(5_000);
  await it.cluster.advance(9_000);
  assert.equal(it.shown(), "paused: v2");
  await it.cluster.advance(1_000);
  assert.equal(it.shown(), "completed: v2");
  it.cluster.fates.set("v2", "failed").set("v3", "failed");
  await it.cluster.endTask(it.cluster.running("web")[0]?.id ?? "", "failed");
  await it.deploy("v3");
  it.cluster.fates.delete("v2");
  await it.rollBack();
  assert.equal(it.shown(), "rollback_completed: v2");
});

for (const [what, restartPolicy, count, fate, shown] of [
  ["stays paused if only its failed slot recovers", {}, 3, "running", "paused: v2 v1 v1"],
  ["stays paused if its server exits with 0 at once", {}, 1, "complete", "paused: "],
  ["completes if its periodic work succeeds", { delay: 60e9 }, 1, "complete", "completed: "],
] as const) {
  test(`a paused update ${what}`, async () => {
    await using it = await web({ restartPolicy }, replicas(count));
    await it.deploy("v2");
    it.cluster.fates.set("v2", fate);
    for (let waits = 0; waits < 3; waits++) await it.cluster.advance(60_000);
    assert.equal(it.shown(), shown);
  });
}

test("a rollback does not wait for the failed task's restart delay", async () => {
  await using it = await web(
    { restartPolicy: { delay: 600e9 } },
    { updateConfig: { parallelism: 2, failureAction: "rollback" } },
  );
  await it.deploy("v2");
  assert.equal(it.shown(), "rollback_completed: v1 v1 v1");
});

const WITH_DATA = {
  containerSpec: { image: "v1", mounts: [{ type: "volume", source: "data", target: "/data" }] },
} as const;
const SLOW_ROLLBACK = { parallelism: 1, delay: 600e9, failureAction: "rollback" } as const;

test("a database that is stopped and started during a pause does not return to its old version", async () => {
  await using it = await web(WITH_DATA, replicas(1));
  await it.deploy("v2");
  await it.update(replicas(0));
  it.cluster.fates.clear();
  await it.update(replicas(1));
  assert.equal(it.shown(), "completed: v2");
});

test("each node of a global service with data has its own version again after a drain", async () => {
  await using it = await web(WITH_DATA, { mode: { global: {} }, updateConfig: SLOW_ROLLBACK });
  await it.deploy("v3");
  await it.cluster.changeNode("n1", { availability: "drain" });
  await it.cluster.changeNode("n3", { availability: "drain" });
  for (const id of ["n1", "n3"]) await it.cluster.changeNode(id, { availability: "active" });
  assert.match(it.shown(), /^updating: v3 v\d v1$/);
});

test("a version that the user has rolled back is no target after that rollback's pause", async () => {
  await using it = await web({}, { rollbackConfig: SLOW_ROLLBACK });
  await it.deploy("v3");
  await it.rollBack();
  await it.cluster.endTask(it.cluster.running("web")[0]?.id ?? "", "failed");
  assert.equal(it.shown(), "rollback_paused: v3 v3");
  await it.deploy("v2");
  assert.equal(it.service().previousSpec?.taskTemplate.containerSpec.image, "v1");
});

test("a version within a long monitoring time is no target of a rollback", async () => {
  await using it = await web({}, { ...replicas(1), updateConfig: SLOW_ROLLBACK });
  await it.deploy("v3");
  await it.deploy("v2");
  assert.equal(it.shown(), "rollback_completed: v1");
});

test("with start-first, added replicas leave a node for the replacement", async () => {
  const updateConfig = { parallelism: 1, order: "start-first" } as const;
  await using it = await web({ placement: { maxReplicas: 1 } }, { ...replicas(1), updateConfig });
  await it.deploy("v3", replicas(3));
  assert.equal(it.shown(), "completed: v3 v3 v3");
});

for (const restartPolicy of [{ condition: "none" }, { delay: 100e9 }] as const) {
  test(`work that ends with 0 within the delay is no failure: ${JSON.stringify(restartPolicy)}`, async () => {
    await using it = await web(
      { restartPolicy },
      { ...replicas(1), updateConfig: SLOW_ROLLBACK, endpointSpec: { mode: "vip", ports: [] } },
    );
    await it.deploy("v3");
    await it.cluster.endTask(it.cluster.running("web")[0]?.id ?? "", "complete");
    assert.equal(it.shown(), "completed: ");
  });
}

test("a slot keeps the version of an unfinished update while a later canary waits", async () => {
  await using it = await web({}, { updateConfig: SLOW_ROLLBACK });
  await it.deploy("v3");
  await it.deploy("v4", { labels: { "weft.update.canary": "5%" } });
  const task = it.cluster.running("web").find(({ spec }) => spec.containerSpec.image === "v3");
  await it.cluster.endTask(task?.id ?? "", "failed");
  await it.cluster.advance(5_000);
  assert.match(it.shown(), /v3/);
});

test("a rollback does not bring back a hold that was lifted during the update", async () => {
  await using it = await web({}, { updateConfig: SLOW_ROLLBACK });
  await it.update({ labels: { "weft.hold": "prepared" } });
  await it.deploy("v2");
  await it.update({ labels: {} });
  assert.equal(it.shown(), "rollback_completed: v1 v1 v1");
});

const NOWHERE = { constraints: ["node.id==none"] };

test("a rollback skips a version that has never run", async () => {
  await using it = await web({}, replicas(1));
  const { taskTemplate } = it.service().spec;
  await it.update({
    taskTemplate: { ...taskTemplate, containerSpec: { image: "unplaced" }, placement: NOWHERE },
  });
  await it.update({ taskTemplate: { ...taskTemplate, containerSpec: { image: "v3" } } });
  assert.equal(it.shown(), "completed: v3");
  await it.rollBack();
  assert.deepEqual([it.shown(), it.service().registryAuth], ["rollback_completed: v1", "for v1"]);
});

test("a second rollback returns to a version that has run, and to no other", async () => {
  await using it = await web();
  await it.deploy("v3");
  await it.rollBack();
  await it.rollBack();
  assert.equal(it.shown(), "rollback_completed: v3 v3 v3");
  await it.deploy("v2");
  await it.rollBack();
  await assert.rejects(it.rollBack(), /previous version of \S+ has never run/);
  assert.equal(it.shown(), "rollback_completed: v3 v3 v3");
});
