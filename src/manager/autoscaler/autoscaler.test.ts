/** The autoscaler under overload, where tasks die and nodes miss surveys. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../base/logger.ts";
import { replicasOf } from "../../shared/cluster/services/scale-labels.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import { Autoscaler } from "./autoscaler.ts";

/** Each task uses a core for `busy` seconds, and fails after `life` seconds. Replicas fail in turn. */
async function after(
  seconds: number,
  { life = 1_000, busy = 1_000, missedSurvey = 1_000, replicas = 1, target = "0.25" },
) {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const { store, clock } = cluster;
  const labels = { "weft.scale.max": `${replicas + 1}`, "weft.scale.cpu": target };
  await cluster.createService({ id: "s", replicas, spec: { labels } });
  const ages = new Map<string, number>(
    cluster.running("s").map(({ id }, at) => [id, (at * life) / replicas]),
  );
  let surveys = 0;
  const survey = async () => {
    const tasks = cluster.running("s").map(({ id }) => ({
      taskID: id,
      nanoCPUs: (ages.get(id) ?? 0) < busy ? 1e9 : 0,
      memoryBytes: 0,
    }));
    return new Map(++surveys % missedSurvey === 0 ? [] : [["n1", { tasks }]]);
  };
  const autoscaler = new Autoscaler({ store, clock, log: silentLogger, survey });
  autoscaler.start();
  for (let second = 0; second < seconds; second++) {
    await cluster.advance(1_000);
    for (const { id } of cluster.running("s")) {
      ages.set(id, (ages.get(id) ?? 0) + 1);
      if (ages.get(id) === life) await cluster.endTask(id, "failed");
    }
  }
  await autoscaler.stop();
  const service = store.view().get("service", "s") ?? assert.fail();
  const { causes } = diagnoser(store.view(), clock.now())(service);
  return {
    replicas: replicasOf(service.spec),
    obstacle: causes.find(({ kind }) => kind === "scaling")?.problem,
  };
}

for (const life of [30, 40, 50]) {
  test(`a service whose busy task dies every ${life} s grows`, async () => {
    assert.equal((await after(120, { life })).replicas, 2);
  });
}

for (const [replicas, life] of [
  [4, 40],
  [2, 60],
  [3, 90],
] as const) {
  test(`${replicas} busy replicas that die in turn, each after ${life} s, get another one`, async () => {
    assert.equal((await after(180, { replicas, life, target: "0.7" })).replicas, replicas + 1);
  });
}

for (const missedSurvey of [2, 3, 6]) {
  test(`a busy service grows although its node misses one survey in ${missedSurvey}`, async () => {
    assert.equal((await after(120, { missedSurvey })).replicas, 2);
  });
}

for (const life of [2, 15, 22]) {
  test(`a program that crashes ${life} s after its start does not grow, and the diagnosis says why`, async () => {
    const { replicas, obstacle = "" } = await after(400, { life });
    assert.equal(replicas, 1);
    assert.match(obstacle, /the tasks fail before their start is over/);
  });
}

test("a program that is busy only at its start, and dies when it is idle, does not grow", async () => {
  assert.deepEqual(await after(400, { life: 40, busy: 20 }), { replicas: 1, obstacle: undefined });
});
