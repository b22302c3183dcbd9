/** Updates with a canary, from the API's writes through the control loops. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { diagnoser } from "../../../manager/causes/diagnosis.ts";
import { promoteCanary } from "../../../manager/control/services/canary-writes.ts";
import {
  rollBackService,
  updateService,
} from "../../../manager/control/services/service-writes.ts";
import { SimulatedCluster } from "../../../manager/orchestrator/testing/simulated-cluster.ts";
import { holdersOf } from "../../../manager/store/queries/payload-versions.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Payload, ServiceSpec, Task, TaskSpec } from "../../../shared/cluster/objects.ts";
import { canaryPercentOf } from "../../../shared/cluster/services/canary.ts";
import { registryAuthFor } from "../../../shared/cluster/services/registry-auth.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { testApi, textOf } from "../testing/test-api.ts";

const PORT = {
  protocol: "tcp",
  targetPort: 80,
  publishedPort: 8080,
  publishMode: "ingress",
} as const;
const replicas = (count: number) => ({ mode: { replicated: { replicas: count } } });
const onFailure = (failureAction: "rollback" | "continue") => ({
  updateConfig: { parallelism: 1, failureAction },
});
const V1 = "v1 v1 v1";

/** Three tasks of the image v1 on three nodes. */
async function web(
  spec: Partial<ServiceSpec> = {},
  task: Partial<TaskSpec> = {},
  plansInTurns = false,
) {
  const cluster = await SimulatedCluster.of(["n1", "n2", "n3"], { plansInTurns });
  await cluster.createService({
    id: "web",
    name: "web",
    registryAuth: "for v1",
    task: { containerSpec: { image: "v1" }, ...task },
    spec: {
      labels: { [LABELS.canary.name]: "5%" },
      endpointSpec: { mode: "vip", ports: [PORT] },
      ...replicas(3),
      ...spec,
    },
  });
  const service = () => cluster.store.view().get("service", "web") ?? assert.fail();
  const request = () =>
    ({
      reference: "web",
      version: service().version.index,
      now: "",
      registryAuthFrom: "spec",
    }) as const;
  const write = async (change: Parameters<typeof cluster.store.update>[0]) => {
    await cluster.store.update(change);
    await cluster.settle();
  };
  const update = (changes: Partial<ServiceSpec>, auth = {}) =>
    write((tx) =>
      updateService(tx, { ...request(), ...auth, spec: { ...service().spec, ...changes } }),
    );
  const shown = (each: Task) => {
    const percent = canaryPercentOf(each);
    return `${each.spec.containerSpec.image}${percent === undefined ? "" : `@${percent}`}`;
  };
  const wanted = () => cluster.store.view().tasksOfService("web").filter(isWanted);
  return {
    cluster,
    service,
    update,
    wanted,
    setImage: (image: string, changes: Partial<ServiceSpec> = {}) =>
      update(
        { taskTemplate: { ...service().spec.taskTemplate, containerSpec: { image } }, ...changes },
        { registryAuth: `for ${image}` },
      ),
    promote: (isForced = false) => write((tx) => promoteCanary(tx, service(), isForced)),
    rollBack: () => write((tx) => rollBackService(tx, request())),
    /** The serving tasks, as "v1 v2@5". */
    serving: () => cluster.running("web").map(shown).sort().join(" "),
    ids: () =>
      wanted()
        .map(({ id }) => id)
        .sort(),
    canary: () => wanted().find((each) => canaryPercentOf(each) !== undefined) ?? assert.fail(),
    diagnosis: () => diagnoser(cluster.store.view(), cluster.clock.now())(service()),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

for (const order of ["stop-first", "start-first"] as const) {
  for (const mode of [replicas(3).mode, { global: {} }]) {
    test(`an update waits after one more task until it is promoted: ${Object.keys(mode).join()}, ${order}`, async () => {
      const spec = { mode, updateConfig: { parallelism: 1, order } };
      await using it = await web(spec, {}, order === "start-first");
      await it.setImage("v2");
      const [before, canary] = [it.ids(), it.canary()];
      await it.cluster.restart();
      await it.cluster.advance(3_600_000);
      assert.deepEqual([it.serving(), it.ids()], [`${V1} v2@5`, before]);
      assert.match(it.service().updateStatus?.message ?? "", /5% .*'weft promote web'/);
      const { condition, summary } = it.diagnosis();
      const expected = "3 of 3 tasks running, a canary waiting for 'weft promote web'";
      assert.deepEqual([condition, summary], ["updating", expected]);
      await it.promote();
      await it.cluster.advance(60_000);
      assert.deepEqual([it.serving(), it.service().updateStatus?.state], ["v2 v2 v2", "completed"]);
      assert.ok(it.ids().includes(canary.id));
      await assert.rejects(it.promote(), /has no canary that waits: update completed/);
      await it.rollBack();
      assert.equal(it.serving(), V1);
    });
  }
}

test("further changes keep the stable version as the target of a rollback", async () => {
  await using it = await web();
  const old = it.ids();
  await it.setImage("v2");
  const [waiting, { updateStatus }] = [it.ids(), it.service()];
  await it.cluster.advance(1_000);
  await it.update({});
  assert.deepEqual([it.ids(), it.service().updateStatus], [waiting, updateStatus]);
  await it.update({ labels: { [LABELS.canary.name]: "50%" } });
  assert.deepEqual([it.ids(), it.serving()], [waiting, `${V1} v2@50`]);
  await it.setImage("v3");
  assert.equal(it.serving(), `${V1} v3@50`);
  const credentials = it.wanted().map((task) => registryAuthFor(it.service(), task) ?? "");
  assert.deepEqual(credentials.sort(), ["for v1", "for v1", "for v1", "for v3"]);
  await it.rollBack();
  assert.deepEqual(it.ids(), old);
});

test("the wait ends with the stable image, or without the label", async () => {
  await using it = await web();
  const old = it.ids();
  await it.setImage("v2");
  await it.setImage("v1");
  assert.deepEqual(it.ids(), old);
  await it.setImage("v2");
  await it.update({ labels: {} });
  assert.equal(it.serving(), "v2 v2 v2");
  await it.rollBack();
  assert.equal(it.serving(), V1);
});

test("a promotion applies to one version", async () => {
  await using it = await web();
  await it.setImage("v2");
  await it.promote();
  await it.update({});
  assert.equal(it.serving(), "v2 v2 v2");
  await it.setImage("v3");
  assert.equal(it.serving(), "v2 v2 v2 v3@5");
});

test("scaling, failures, drains and dead nodes bring tasks of the stable version", async () => {
  await using it = await web();
  await it.setImage("v2");
  const { id } = it.canary();
  await it.update(replicas(1));
  assert.equal(it.serving(), "v1 v2@5");
  await it.update(replicas(3));
  for (const task of it.wanted()) if (task.id !== id) await it.cluster.endTask(task.id, "failed");
  await it.cluster.advance(5_000);
  assert.deepEqual([it.serving(), it.canary().id], [`${V1} v2@5`, id]);
  await it.cluster.changeNode(it.canary().nodeID ?? "", { availability: "drain" });
  assert.equal(it.serving(), `${V1} v2@5`);
  await it.cluster.changeNode(it.canary().nodeID ?? "", { state: "down" });
  assert.equal(it.serving(), `${V1} v2@5`);
  await it.cluster.endTask(it.canary().id, "failed", { interrupted: true });
  assert.deepEqual([it.serving(), it.service().updateStatus?.state], [`${V1} v2@5`, "updating"]);
  await it.promote();
  assert.equal(it.serving(), "v2 v2 v2");
});

test("a global service's canary moves to another node, and a new node gets the stable version", async () => {
  await using it = await web({ mode: { global: {} } });
  await it.setImage("v2");
  const { nodeID = "" } = it.canary();
  await it.cluster.changeNode(nodeID, { availability: "drain" });
  assert.equal(it.serving(), "v1 v1 v2@5");
  await it.cluster.changeNode(nodeID, { availability: "active" });
  await it.cluster.changeNode(it.canary().nodeID ?? "", { state: "down" });
  assert.equal(it.serving(), "v1 v1 v2@5");
});

test("a service without replicas has no canary", async () => {
  await using it = await web(replicas(0));
  await it.setImage("v2");
  await it.update(replicas(1));
  assert.equal(it.serving(), "v2");
  await it.setImage("v3");
  await it.update(replicas(0));
  assert.deepEqual(it.ids(), []);
  await it.update(replicas(1));
  assert.equal(it.serving(), "v2 v3@5");
});

test("a canary that fails after the monitoring time rolls the update back", async () => {
  await using it = await web(onFailure("rollback"));
  const old = it.ids();
  await it.setImage("v2");
  await it.cluster.advance(3_600_000);
  const { id } = it.canary();
  await it.cluster.failHealthCheck(id);
  await it.cluster.advance(60_000);
  assert.deepEqual([it.ids(), it.service().updateStatus?.state], [old, "rollback_completed"]);
  assert.deepEqual(it.diagnosis().causes.find(({ kind }) => kind === "rolled-back")?.taskIDs, [id]);
});

test("a failed canary pauses the update until it is repeated", async () => {
  await using it = await web();
  it.cluster.missing.add("v2");
  await it.setImage("v2");
  await it.update(replicas(2));
  await it.cluster.advance(60_000);
  assert.deepEqual(
    [it.serving(), it.ids().length, it.service().updateStatus?.state],
    ["v1 v1", 2, "paused"],
  );
  await assert.rejects(it.promote(), /the canary of service web has failed/);
  it.cluster.missing.clear();
  await it.update({});
  assert.equal(it.serving(), "v1 v1 v2@5");
});

test("a canary that does not listen pauses the update until it listens", async () => {
  await using it = await web({ ...replicas(0), ...onFailure("rollback") });
  const ports = [{ protocol: "tcp", first: 80, last: 80 }] as const;
  it.cluster.listening.set("v1", { served: ports, unserved: [], instead: [], afterMs: 1 });
  it.cluster.listening.set("v2", { served: [], unserved: ports, instead: [] });
  await it.update(replicas(3));
  await it.setImage("v2");
  await it.cluster.advance(121_000);
  assert.equal(it.serving(), V1);
  assert.match(it.service().updateStatus?.message ?? "", /paused .* did not listen on 80\/tcp/);
  const { id } = it.canary();
  it.cluster.listening.set("v2", { served: ports, unserved: [], instead: [] });
  await it.cluster.advance(1_000);
  assert.deepEqual([it.canary().id, it.service().updateStatus?.state], [id, "updating"]);
  assert.equal(it.serving(), `${V1} v2@5`);
});

test("with the failure action continue, a canary restarts by its policy", async () => {
  await using it = await web(onFailure("continue"), { restartPolicy: { maxAttempts: 1 } });
  await it.setImage("v2");
  await it.cluster.endTask(it.canary().id, "failed");
  assert.equal(it.serving(), V1);
  await it.cluster.advance(5_000);
  await it.cluster.endTask(it.canary().id, "failed");
  await it.cluster.advance(60_000);
  assert.deepEqual([it.serving(), it.ids().length], [V1, 3]);
});

test("a canary without room is explained, and a forced promotion does without it", async () => {
  await using it = await web({}, { placement: { maxReplicas: 1 } });
  await it.setImage("v2");
  assert.equal(it.serving(), V1);
  assert.deepEqual(
    it.diagnosis().causes.map(({ kind }) => kind),
    ["no-suitable-node", "canary"],
  );
  await assert.rejects(it.promote(), /does not run.*--force/);
  await it.promote(true);
  assert.equal(it.serving(), "v2 v2 v2");
});

test("an update with a canary cannot change the ports", async () => {
  await using it = await web();
  const endpointSpec = { mode: "vip", ports: [{ ...PORT, targetPort: 81 }] } as const;
  await assert.rejects(it.setImage("v2", { endpointSpec }), /must have the same ports/);
  const routed = (port: string) => ({
    labels: { [LABELS.canary.name]: "5%", "weft.http.host": "example.com", "weft.http.port": port },
  });
  await it.update({ endpointSpec, ...routed("80") });
  await assert.rejects(it.setImage("v2", routed("81")), /must have the same ports/);
});

test("the stable version's secret stays in use", async () => {
  const secrets = [{ secretID: "key", secretName: "key" }] as unknown as [];
  await using it = await web({}, { containerSpec: { image: "v1", secrets } });
  const holders = () => holdersOf(it.cluster.store.view(), "secret", [{ id: "key" } as Payload]);
  await it.setImage("v2");
  assert.equal(holders().length, 1);
  await it.promote();
  assert.equal(holders().length, 0);
});

test("an update that an earlier version has completed does not wait again", async () => {
  await using it = await web();
  await it.setImage("v2");
  const { canary = assert.fail() } = it.service();
  await it.promote();
  await it.cluster.advance(60_000);
  await it.cluster.store.update((tx) => tx.put("service", { ...it.service(), canary }));
  await it.update(replicas(4));
  assert.equal(it.serving(), "v2 v2 v2 v2");
});

describe("the API", () => {
  const api = testApi();

  test("says that a database gets no canary, and does not warn of its order", async () => {
    const Mounts = [{ Type: "volume", Source: "rows", Target: "/data" }];
    const spec = {
      Name: "db",
      Labels: { [LABELS.canary.name]: "5%" },
      TaskTemplate: { ContainerSpec: { Image: "postgres", Mounts } },
      UpdateConfig: { Order: "start-first" },
    };
    const id = textOf((await api.post("/services/create", spec))["ID"]);
    const { store } = api.backend;
    const stored = () => store.view().get("service", id) ?? assert.fail();
    await store.update((tx) => tx.put("service", { ...stored(), declaredMounts: ["/data"] }));
    const { Warnings } = await api.post(
      `/services/db/update?version=${stored().version.index}`,
      spec,
    );
    assert.match(
      JSON.stringify(Warnings),
      /^\["db is the only writer of its stored files, [^"]* has no canary[^"]*"\]$/,
    );
  });

  test("refuses services that cannot run a canary", async () => {
    const ContainerSpec = { Image: "nginx" };
    const Mounts = [{ Type: "volume", Source: "data", Target: "/data" }];
    const withData = { TaskTemplate: { ContainerSpec: { ...ContainerSpec, Mounts } } };
    const Ports = [{ TargetPort: 80, PublishedPort: 80, PublishMode: "host" }];
    const base = {
      Name: "web",
      Labels: { [LABELS.canary.name]: "5%" },
      TaskTemplate: { ContainerSpec },
    };
    for (const [changes, expected] of [
      [{ Labels: { [LABELS.canary.name]: "1" } }, /is not a share of new connections.*5%/],
      [{ Labels: { "weft.update.canery": "5%" } }, /write weft\.update\.canary/],
      [{ Mode: { ReplicatedJob: {} } }, /no effect on a job/],
      [{ Mode: { Global: {} }, EndpointSpec: { Ports } }, /second task on a node/],
      [withData, /same writable mount/],
    ] as const) {
      const init = { method: "POST", body: JSON.stringify({ ...base, ...changes }) };
      assert.match(JSON.stringify(await api.refusal("/services/create", init)), expected);
    }
    await api.post("/services/create", {
      ...base,
      ...withData,
      UpdateConfig: { Order: "start-first" },
    });
  });
});
