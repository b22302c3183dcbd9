/** The status and the advice for an update that cannot end. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { diagnoser } from "../../../manager/causes/diagnosis.ts";
import { SimulatedCluster } from "../../../manager/orchestrator/testing/simulated-cluster.ts";
import type { TaskSpec } from "../../../shared/cluster/objects.ts";
import { makePort, type ServiceInit } from "../../../shared/cluster/testing/factories.ts";
import { shownUpdateStatus } from "./service-view.ts";

const START_FIRST = { parallelism: 1, order: "start-first" } as const;
const HOST_PORT = [makePort({ publishMode: "host" })];
const ONE_PER_NODE = { maxReplicas: 1 };
const WITH_VOLUME = {
  image: "v1",
  mounts: [{ type: "volume", source: "cache", target: "/cache" }],
} as const;

async function deploy(cluster: SimulatedCluster, change: Partial<TaskSpec> = {}): Promise<void> {
  await cluster.updateService("web", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, forceUpdate: 1, ...change },
  }));
  await cluster.settle();
}

function shownBy({ store, clock }: SimulatedCluster) {
  const snapshot = store.view();
  const service = snapshot.get("service", "web") ?? assert.fail();
  const { causes, remarks } = diagnoser(snapshot, clock.now())(service);
  const { state, message = "" } = shownUpdateStatus(service, snapshot) ?? {};
  return { state, message, remarks, fix: causes[0]?.fix ?? "" };
}

const TIGHT: Readonly<Record<string, ServiceInit>> = {
  "a host-mode port": { replicas: 2, ports: HOST_PORT },
  "a reservation": {
    replicas: 2,
    task: { resources: { reservations: { nanoCPUs: 3e9 } } },
  },
  "a limit for each node, a volume and a free node": {
    task: { containerSpec: WITH_VOLUME, placement: ONE_PER_NODE },
  },
};

for (const [name, init] of Object.entries(TIGHT))
  test(`a start-first update without room names the order, and ends with stop-first: ${name}`, async () => {
    await using cluster = await SimulatedCluster.of(["n1", "n2"]);
    const spec = { updateConfig: START_FIRST, labels: { "weft.volumes": "stay" } };
    await cluster.createService({ ...init, id: "web", name: "web", spec });
    await deploy(cluster);
    await cluster.advance(60_000);
    const { message, remarks, fix } = shownBy(cluster);
    assert.match(fix, /--update-order stop-first/);
    assert.match(message, /^update in progress: web\.1 cannot start: .*no suitable node/);
    assert.ok(remarks.includes("the update cannot end until web.1 has a node"));
    await cluster.updateService("web", (old) => ({ ...old, updateConfig: { parallelism: 1 } }));
    await cluster.settle();
    await cluster.advance(6_000);
    assert.equal(shownBy(cluster).message, "update completed");
  });

test("the order is not advised if the old task's stop would not help", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const spec = { updateConfig: START_FIRST };
  await cluster.createService({ id: "web", name: "web", ports: HOST_PORT, spec });
  await deploy(cluster, { placement: { constraints: ["node.labels.typo==true"] } });
  const { message, fix } = shownBy(cluster);
  assert.match(message, /constraints not satisfied/);
  assert.doesNotMatch(fix, /stop-first/);
});

test("an update keeps Docker's message while it waits for a stop, or passes a replica without a node", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  await cluster.createService({ id: "web", name: "web", replicas: 2, ports: HOST_PORT });
  cluster.slow.add("n1");
  await deploy(cluster);
  assert.equal(shownBy(cluster).message, "update in progress");
  cluster.slow.clear();
  await cluster.settle();
  assert.equal(shownBy(cluster).message, "update in progress");
});
