/** The ways to resume and repair an update, and the version that new tasks get meanwhile. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { SecretID } from "../../../base/ids.ts";
import { SimulatedCluster } from "../../../manager/orchestrator/testing/simulated-cluster.ts";
import type { ServiceSpec, TaskSpec } from "../../../shared/cluster/objects.ts";
import { registryAuthFor } from "../../../shared/cluster/services/registry-auth.ts";
import { makePort } from "../../../shared/cluster/testing/factories.ts";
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
        { taskTemplate: { ...service().spec.taskTemplate, containerSpec: { image } }, ...changes },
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

test("a version that has long worked in all slots counts as stable, although its update is still paused", async () => {
  await using it = await web({}, replicas(1));
  await it.deploy("v2");
  it.cluster.fates.clear();
  await it.cluster.advance(3_600_000);
  assert.equal(it.shown(), "paused: v2");
  await it.update(replicas(2));
  assert.equal(it.shown(), "undefined: v2 v2");
});

test("a rollback does not wait for the failed task's restart delay", async () => {
  await using it = await web(
    { restartPolicy: { delay: 600e9 } },
    { updateConfig: { parallelism: 2, failureAction: "rollback" } },
  );
  await it.deploy("v2");
  assert.equal(it.shown(), "rollback_completed: v1 v1 v1");
});
