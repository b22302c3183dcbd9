import assert from "node:assert/strict";
import { test } from "node:test";
import type { ContainerSpec, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { diagnoser } from "../../causes/diagnosis.ts";
import type { SimulatedCluster } from "../testing/simulated-cluster.ts";
import {
  DATA,
  READ_ONLY,
  remove,
  scale,
  setPolicy,
  stayingCluster,
} from "../testing/volume-clusters.ts";

const POSTGRES = { image: "postgres:15", env: ["A=1", "B=2"], mounts: [DATA] };
const GLOBAL = { mode: { global: {} } };
const JOB = { mode: { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } } };

interface Differences {
  readonly container?: Partial<ContainerSpec>;
  readonly spec?: Partial<ServiceSpec>;
  readonly on?: string;
}

async function create(
  cluster: SimulatedCluster,
  id: string,
  { container, spec, on }: Differences = {},
) {
  const placement = { constraints: on === undefined ? [] : [`node.id==${on}`] };
  const task = { containerSpec: { ...POSTGRES, ...container }, placement };
  const ofJob = spec === JOB && { jobStatus: { jobIteration: 0, lastExecution: "" } };
  await cluster.createService({ id, spec: { name: id, ...spec }, task, ...ofJob });
  await cluster.advance(1_000);
}

async function renamed(ofNew?: Differences, ofOld?: Differences): Promise<SimulatedCluster> {
  const cluster = await stayingCluster(["n1", "n2"]);
  await create(cluster, "old", ofOld);
  await create(cluster, "new", ofNew);
  return cluster;
}

async function runningLater(cluster: SimulatedCluster): Promise<string> {
  await cluster.advance(120_000);
  return ["old", "new"].filter((id) => cluster.running(id).length > 0).join(" ");
}

function end(cluster: SimulatedCluster, id: string, state: "failed" | "complete" = "failed") {
  return cluster.endTask(cluster.running(id)[0]?.id ?? assert.fail(`${id} does not run`), state);
}

const EVENTS: Readonly<Record<string, (cluster: SimulatedCluster) => Promise<unknown>>> = {
  "a crash": (cluster) => end(cluster, "old"),
  "a new leader": (cluster) => cluster.restart(),
  "an update": (cluster) =>
    cluster.updateService("old", (spec) => ({
      ...spec,
      taskTemplate: { ...spec.taskTemplate, forceUpdate: 1 },
    })),
  async "a drain"(cluster) {
    await cluster.changeNode("n1", { availability: "drain" });
    await cluster.advance(60_000);
    await cluster.changeNode("n1", { availability: "active" });
  },
  async "an outage of the node"(cluster) {
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(120_000);
    await cluster.changeNode("n1", { state: "ready" });
  },
};

test("a renamed service waits, names both exits, and gets the data when the old one is removed", async () => {
  await using cluster = await renamed();
  assert.equal(await runningLater(cluster), "old");
  const snapshot = cluster.store.view();
  const { causes, condition } = diagnoser(
    snapshot,
    0,
  )(snapshot.get("service", "new") ?? assert.fail());
  assert.equal(condition, "failing");
  assert.match(causes[0]?.problem ?? "", /service old runs the same program on volume data/);
  assert.match(causes[0]?.fix ?? "", /'docker service rm old'.*'docker service rm new'/);
  await remove(cluster, "old");
  assert.equal(cluster.spread("new"), "n1:1");
});

for (const [event, happen] of Object.entries(EVENTS)) {
  for (const [mode, spec] of Object.entries({ replicated: {}, global: GLOBAL })) {
    test(`the older of two ${mode} twins keeps the volume over ${event}`, async () => {
      await using cluster = await renamed({ spec }, { spec });
      await happen(cluster);
      assert.equal(await runningLater(cluster), "old");
    });
  }

  test(`twins that run together still do after ${event}, and after a stop of both`, async () => {
    await using cluster = await renamed();
    await setPolicy(cluster, "leave");
    await setPolicy(cluster, "stay");
    await happen(cluster);
    assert.equal(await runningLater(cluster), "old new");
    for (const replicas of [0, 1])
      for (const id of ["old", "new"]) await scale(cluster, id, replicas);
    assert.equal(await runningLater(cluster), "old new");
  });
}

for (const [difference, ofNew, running] of [
  ["another tag", { container: { image: "docker.io/library/postgres:16@sha256:1" } }, "old"],
  ["another order of variables", { container: { env: ["B=2", "A=1"] } }, "old"],
  [
    "another stack's labels",
    { container: { mounts: [{ ...DATA, volumeOptions: { labels: { a: "b" } } }] } },
    "old",
  ],
  ["the mode of a job", { spec: JOB }, "old"],
  ["another image", { container: { image: "backup:15" } }, "old new"],
  ["another command", { container: { args: ["worker"] } }, "old new"],
  ["another variable", { container: { env: ["A=1"] } }, "old new"],
  [
    "another subpath",
    { container: { mounts: [{ ...DATA, volumeOptions: { subpath: "b" } }] } },
    "old new",
  ],
  ["a read-only mount", { container: { mounts: [READ_ONLY] } }, "old new"],
  ["another node", { on: "n2" }, "old new"],
  ["the policy leave", { spec: { labels: { "weft.volumes": "leave" } } }, "old new"],
] as const) {
  test(`a service with ${difference} ${running === "old" ? "waits" : "starts"}`, async () => {
    await using cluster = await renamed(ofNew);
    assert.equal(await runningLater(cluster), running);
  });
}

test("services whose volumes are named after them are no twins", async () => {
  const own = { container: { mounts: [{ ...DATA, source: "{{.Service.Name}}" }] }, on: "n1" };
  await using cluster = await renamed(own, own);
  assert.equal(await runningLater(cluster), "old new");
});

test("the older service waits if its twin has started during its stop", async () => {
  await using cluster = await renamed();
  await scale(cluster, "old", 0);
  await scale(cluster, "old", 1);
  assert.equal(await runningLater(cluster), "new");
});

test("a twin that is deployed during a drain does not start with the old service", async () => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await create(cluster, "old");
  await cluster.changeNode("n1", { availability: "drain" });
  await create(cluster, "new");
  await cluster.changeNode("n1", { availability: "active" });
  assert.equal(await runningLater(cluster), "old");
});

test("a job starts when its twin's run has ended", async () => {
  await using cluster = await renamed({ spec: JOB, on: "n1" }, { spec: JOB, on: "n1" });
  assert.equal(await runningLater(cluster), "old");
  await end(cluster, "old", "complete");
  assert.equal(await runningLater(cluster), "new");
});

test("a twin that has ended for good keeps no task waiting", async () => {
  await using cluster = await stayingCluster(["n1"]);
  const task = { containerSpec: POSTGRES, restartPolicy: { condition: "none" } } as const;
  await cluster.createService({ id: "old", spec: { name: "old" }, task });
  await create(cluster, "new");
  await end(cluster, "old");
  assert.equal(await runningLater(cluster), "new");
});
