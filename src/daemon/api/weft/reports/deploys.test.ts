/** The state of a deploy in `/weft/why`, from the API's writes through the control loops. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { deployStateOf } from "../../../../manager/causes/deploy-state.ts";
import { diagnoser } from "../../../../manager/causes/diagnosis.ts";
import { promoteCanary } from "../../../../manager/control/services/canary-writes.ts";
import {
  createService,
  rollBackService,
  updateService,
} from "../../../../manager/control/services/service-writes.ts";
import { SimulatedCluster } from "../../../../manager/orchestrator/testing/simulated-cluster.ts";
import type { Transaction } from "../../../../manager/store/store.ts";
import type { ServiceSpec, TaskSpec } from "../../../../shared/cluster/objects.ts";

const image = (name: string, more: Partial<TaskSpec> = {}) => ({
  taskTemplate: { containerSpec: { image: name }, forceUpdate: 0, ...more },
});
const replicas = (count: number) => ({ mode: { replicated: { replicas: count } } });
const ONCE = { restartPolicy: { condition: "none" } } as const;
const JOB = { mode: { replicatedJob: {} } };

/** Each step resolves with all states that the deploy has had in a minute, in any revision of the store. */
async function stage() {
  const cluster = await SimulatedCluster.of(["n1", "n2"]);
  cluster.fates.set("bad", "failed").set("ends", "complete");
  const { store, clock } = cluster;
  const service = () => store.view().list("service")[0] ?? assert.fail();
  const now = () => new Date(clock.now()).toISOString();
  const state = () =>
    deployStateOf(
      store.view(),
      service(),
      diagnoser(store.view(), clock.now())(service()),
      clock.now(),
    );
  const step = async (write: (tx: Transaction) => unknown, seconds = 60) => {
    const states: string[] = [];
    const stop = store.subscribe(() => states.push(state()));
    await store.update(write);
    await cluster.settle();
    for (let second = 0; second < seconds; second += 2) {
      await cluster.advance(2_000);
      states.push(state());
    }
    stop();
    return states.filter((one, at) => one !== states[at - 1]).join();
  };
  const request = () =>
    ({
      reference: "web",
      version: service().version.index,
      now: now(),
      registryAuthFrom: "spec",
    }) as const;
  const first = { name: "web", labels: {}, ...replicas(2), ...image("v1") };
  return {
    create: (spec: Partial<ServiceSpec> = {}, seconds?: number) =>
      step((tx) => createService(tx, { spec: { ...first, ...spec }, now: now() }), seconds),
    deploy: (spec: Partial<ServiceSpec> = {}) =>
      step((tx) => updateService(tx, { ...request(), spec: { ...service().spec, ...spec } })),
    rollBack: () => step((tx) => rollBackService(tx, request())),
    promote: () => step((tx) => promoteCanary(tx, service(), false)),
    wait: (seconds: number) => step(() => {}, seconds),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

for (const mode of [replicas(2).mode, { global: {} }]) {
  for (const order of ["stop-first", "start-first"] as const) {
    for (const failureAction of ["pause", "rollback"] as const) {
      test(`only the last deploy counts: ${Object.keys(mode).join()}, ${order}, ${failureAction}`, async () => {
        await using it = await stage();
        assert.equal(
          await it.create({ mode, updateConfig: { parallelism: 1, order, failureAction } }),
          "pending,done",
        );
        assert.equal(await it.deploy(), "done");
        assert.equal(await it.deploy(image("bad")), "pending,failed");
        assert.equal(await it.deploy(image("bad")), "pending,failed");
        assert.match(await it.deploy(image("v1")), /^(pending,)?done$/);
        assert.equal(await it.deploy(image("v2")), "pending,done");
        assert.equal(await it.rollBack(), "pending,done");
      });
    }
  }
}

test("a first deploy is done after the monitoring time", async () => {
  await using it = await stage();
  assert.equal(await it.create({ updateConfig: { parallelism: 1, monitor: 20e9 } }, 18), "pending");
  assert.equal(await it.wait(2), "done");
});

test("a first deploy that never runs is never done", async () => {
  for (const spec of [
    image("bad"),
    image("v1", { placement: { constraints: ["node.id==none"] } }),
  ]) {
    await using it = await stage();
    assert.equal(await it.create(spec), "pending");
  }
});

test("a bad version is not done although its update continues", async () => {
  await using it = await stage();
  await it.create({ updateConfig: { parallelism: 1, failureAction: "continue" } });
  assert.equal(await it.deploy(image("bad")), "pending");
});

test("a service that is not restarted fails with its task, until the next version", async () => {
  await using it = await stage();
  assert.equal(await it.create(image("bad", ONCE)), "pending,failed");
  assert.equal(await it.deploy(image("v1", ONCE)), "pending,done");
});

test("scaling and a hold are done when the tasks have started or stopped", async () => {
  await using it = await stage();
  assert.equal(await it.create(replicas(0)), "done");
  for (const spec of [
    replicas(3),
    replicas(1),
    replicas(0),
    replicas(1),
    { labels: { "weft.hold": "true" } },
  ])
    assert.equal(await it.deploy(spec), "pending,done", JSON.stringify(spec));
});

test("a global service is done when all its nodes have a task", async () => {
  await using it = await stage();
  const on = (constraint: string) => image("v1", { placement: { constraints: [constraint] } });
  assert.equal(await it.create({ mode: { global: {} }, ...on("node.id==later") }), "done");
  assert.equal(await it.deploy(on("node.id==n1")), "pending,done");
  assert.equal(await it.deploy(on("node.id!=later")), "pending,done");
});

test("a job is done when it is complete", async () => {
  for (const mode of [JOB.mode, { globalJob: {} }]) {
    await using it = await stage();
    assert.equal(await it.create({ mode, ...image("bad", ONCE) }), "pending,failed");
    assert.equal(await it.deploy(image("ends", ONCE)), "pending,done");
    assert.equal(await it.deploy(image("endless", ONCE)), "pending");
  }
});

test("a scheduled job's run counts only if the deploy has forced it", async () => {
  await using it = await stage();
  assert.equal(await it.create({ ...JOB, labels: { "weft.schedule": "0 3 2 2 *" } }), "done");
  assert.equal(await it.deploy(image("bad", { ...ONCE, forceUpdate: 1 })), "pending,failed");
  assert.equal(await it.deploy(image("ends", { ...ONCE, forceUpdate: 1 })), "done");
  assert.equal(await it.deploy(image("ends", { ...ONCE, forceUpdate: 2 })), "pending,done");
});

test("a deploy with a canary is done when that serves, and again after its promotion", async () => {
  await using it = await stage();
  await it.create({ labels: { "weft.update.canary": "5%" } });
  assert.equal(await it.deploy(image("bad")), "pending,failed");
  assert.equal(await it.deploy(image("v2")), "pending,done");
  assert.equal(await it.promote(), "pending,done");
});

test("a wait ends when waiting cannot bring a certificate", async () => {
  const route = { "weft.http.host": "a.test", "weft.http.port": "80" };
  await using it = await stage();
  assert.equal(await it.create({ labels: route }), "pending,done");
  assert.match(
    await it.deploy({ labels: { ...route, "weft.http.host": "*.a.test" } }),
    /^(pending,)?failed$/,
  );
});
