/** Two runs of a job do not overlap. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defined } from "../../../base/data/defined.ts";
import type { ServiceMode, ServiceSpec, Task, TaskSpec } from "../../../shared/cluster/objects.ts";
import { diagnoser } from "../../causes/diagnosis.ts";
import { SimulatedCluster } from "../testing/simulated-cluster.ts";

const WAIT_MS = 30_000;
const HOUR_MS = 3_600_000;
const ONCE = { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } };
const ON_FAILURE = { restartPolicy: { condition: "on-failure" } } as const;
const ON_N1 = { placement: { constraints: ["node.id==n1"] } };

interface Init {
  readonly mode?: ServiceMode;
  readonly task?: Partial<TaskSpec>;
  readonly spec?: Partial<ServiceSpec>;
}

function create(cluster: SimulatedCluster, id: string, { mode = ONCE, task = {}, spec }: Init) {
  const schedule = {
    handledUntil: new Date(cluster.clock.now()).toISOString(),
    run: "open",
  } as const;
  const jobStatus = {
    jobIteration: 0,
    lastExecution: "",
    ...defined({ schedule: spec?.labels?.["weft.schedule"] === undefined ? undefined : schedule }),
  };
  const job = (mode.replicatedJob ?? mode.globalJob) && { jobStatus };
  return cluster.createService({ id, name: "migrate", task, spec: { ...spec, mode }, ...job });
}

/** The first task runs on n1. A global job has no other. */
async function started(init: Init = {}): Promise<SimulatedCluster> {
  const cluster = await SimulatedCluster.of(["n1", "n2"]);
  await cluster.changeNode("n2", { availability: "pause" });
  await create(cluster, "j", init);
  if (!init.mode?.globalJob) await cluster.changeNode("n2", { availability: "active" });
  assert.deepEqual(runs(cluster), ["n1"]);
  return cluster;
}

/** Each write begins another iteration. */
async function deploy(cluster: SimulatedCluster, image?: string): Promise<void> {
  const changed = image === undefined ? {} : { containerSpec: { image } };
  await cluster.updateService("j", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, ...changed },
  }));
  await cluster.settle();
}

const tasksOf = (cluster: SimulatedCluster) => cluster.store.view().list("task");
const running = (cluster: SimulatedCluster) =>
  tasksOf(cluster).filter(({ status }) => status.state === "running");
const first = (cluster: SimulatedCluster) => running(cluster)[0] as Task;
/** The nodes of all tasks that may run, also unreachable and stopping ones. */
const runs = (cluster: SimulatedCluster) =>
  running(cluster)
    .map(({ nodeID }) => nodeID ?? "")
    .sort();

/** What `weft why` says about the job. */
function problems(cluster: SimulatedCluster, list: "causes" | "waits" = "causes"): string {
  const snapshot = cluster.store.view();
  const diagnosis = diagnoser(
    snapshot,
    cluster.clock.now(),
  )(snapshot.list("service")[0] ?? assert.fail());
  return diagnosis[list].map(({ problem }) => problem).join(" | ");
}

/** The task ignores its stop signal until the test ends it. */
function stopSlowly(cluster: SimulatedCluster, { id }: Task): void {
  cluster.requested = (task) => (task.id === id ? "running" : task.desiredState);
}

const WORKER = { mode: { replicated: { replicas: 1 } }, task: ON_FAILURE };

const ONE_SHOTS = {
  "a replicated job": {},
  "a global job": { mode: { globalJob: {} } },
  "a scheduled job": { spec: { labels: { "weft.schedule": "0 3 29 2 *" } } },
  "a one-shot service with a wait": {
    ...WORKER,
    spec: { labels: { "weft.failover.after": "30s" } },
  },
  "a global one-shot service": { mode: { global: {} }, task: { ...ON_FAILURE, ...ON_N1 } },
} satisfies Record<string, Init>;

for (const [what, init] of Object.entries(ONE_SHOTS)) {
  test(`${what} runs once through an outage and a new leader, and finishes in the next outage`, async () => {
    await using cluster = await started(init);
    const { id } = first(cluster);
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(WAIT_MS - 1);
    await cluster.restart();
    await cluster.advance(WAIT_MS - 1);
    await cluster.changeNode("n1", { state: "ready" });
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(WAIT_MS - 1);
    await cluster.changeNode("n1", { state: "ready" });
    await cluster.endTask(id, "complete");
    await cluster.advance(HOUR_MS);
    assert.deepEqual(
      tasksOf(cluster).map(({ status }) => status.state),
      ["complete"],
    );
  });
}

for (const [what, init, waitMs] of [
  ["a job", {}, WAIT_MS],
  ["a one-shot service with a wait", ONE_SHOTS["a one-shot service with a wait"], WAIT_MS],
  ["a job without a wait", { spec: { labels: { "weft.failover.after": "0" } } }, 0],
  ["a worker with the condition on-failure", WORKER, 0],
] as const) {
  test(`${what} leaves a dead node after ${waitMs} ms`, async () => {
    await using cluster = await started(init);
    await cluster.changeNode("n1", { state: "down" });
    assert.equal(cluster.spread("j"), waitMs === 0 ? "n2:1" : "");
    await cluster.advance(waitMs);
    assert.equal(cluster.spread("j"), "n2:1");
  });
}

for (const [what, init, count] of [
  ["a worker with the condition on-failure starts beside", WORKER, 2],
  ["a one-shot service with a wait waits for", ONE_SHOTS["a one-shot service with a wait"], 1],
] as const) {
  test(`after scaling to 0 and back, ${what} its stopping task`, async () => {
    await using cluster = await started(init);
    stopSlowly(cluster, first(cluster));
    for (const replicas of [0, 1]) {
      await cluster.updateService("j", (spec) => ({ ...spec, mode: { replicated: { replicas } } }));
      await cluster.settle();
    }
    assert.equal(runs(cluster).length, count);
  });
}

test("a job's failed task is tried again on another node", async () => {
  await using cluster = await started();
  await cluster.changeNode("n1", { availability: "pause" });
  await cluster.endTask(first(cluster).id, "failed");
  await cluster.advance(5_000);
  assert.deepEqual(runs(cluster), ["n2"]);
});

for (const end of ["shutdown", "complete"] as const) {
  test(`a successor that found no other node waits for the returned task, which ends as ${end}`, async () => {
    await using cluster = await started({ task: ON_N1 });
    const old = first(cluster);
    stopSlowly(cluster, old);
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(HOUR_MS);
    await cluster.changeNode("n1", { state: "ready" });
    assert.deepEqual(runs(cluster), ["n1"]);
    await cluster.endTask(old.id, end);
    await cluster.advance(HOUR_MS);
    assert.deepEqual(runs(cluster), end === "complete" ? [] : ["n1"]);
  });
}

for (const isComplete of [false, true]) {
  test(`a one-shot service that returns ${isComplete ? "complete" : "running"} to its only node is not repeated`, async () => {
    const { task, ...init } = ONE_SHOTS["a one-shot service with a wait"];
    await using cluster = await started({ ...init, task: { ...task, ...ON_N1 } });
    const { id } = first(cluster);
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(HOUR_MS);
    await cluster.changeNode("n1", { state: "ready" });
    assert.deepEqual(runs(cluster), ["n1"]);
    if (isComplete) await cluster.endTask(id, "complete");
    await cluster.advance(HOUR_MS);
    assert.deepEqual(
      running(cluster).map((each) => each.id),
      isComplete ? [] : [id],
    );
  });
}

test("a job that ends while only its node's daemon is away waits for the result", async () => {
  await using cluster = await started();
  const { id } = first(cluster);
  await cluster.store.update((tx) => {
    const node = tx.get("node", "n1") ?? assert.fail();
    tx.put("node", { ...node, status: { ...node.status, state: "unknown", lostTasks: [id] } });
  });
  await cluster.settle();
  await cluster.advance(HOUR_MS);
  assert.equal(tasksOf(cluster).length, 1);
  assert.match(problems(cluster), /^the job waits for its node's daemon to report its result/);
  await cluster.changeNode("n1", { availability: "drain" });
  assert.equal(cluster.spread("j"), "n2:1");
});

const every = (overlap: string) => ({
  spec: { labels: { "weft.schedule": "@hourly", "weft.schedule.overlap": overlap } },
});

for (const [what, init, act] of [
  ["a deploy of a replicated job", {}, (cluster) => deploy(cluster, "v2")],
  ["a deploy of a global job", ONE_SHOTS["a global job"], (cluster) => deploy(cluster, "v2")],
  ["a drain", {}, (cluster) => cluster.changeNode("n1", { availability: "drain" })],
  ["a schedule with the rule replace", every("replace"), (cluster) => cluster.advance(HOUR_MS)],
  [
    "a removal and a new deploy",
    {},
    async (cluster) => {
      await cluster.store.update((tx) => tx.delete("service", "j"));
      await create(cluster, "again", {});
    },
  ],
] satisfies [string, Init, (cluster: SimulatedCluster) => Promise<unknown>][]) {
  test(`after ${what}, the next run starts when the earlier one has stopped`, async () => {
    await using cluster = await started(init);
    const old = first(cluster);
    stopSlowly(cluster, old);
    await act(cluster);
    await cluster.advance(600_000);
    assert.deepEqual(runs(cluster), ["n1"]);
    assert.deepEqual(
      [problems(cluster), problems(cluster, "waits")],
      ["", "the job waits for an earlier run on n1, which is stopping"],
    );
    await cluster.endTask(old.id, "shutdown");
    await cluster.advance(500);
    assert.equal(runs(cluster).length, 1);
  });
}

test("the rule allow starts the next run beside the earlier one", async () => {
  await using cluster = await started(every("allow"));
  await cluster.advance(HOUR_MS);
  assert.equal(runs(cluster).length, 2);
});

test("a deploy without a change lets the run finish, and the next one follows it", async () => {
  await using cluster = await started();
  const old = first(cluster);
  await deploy(cluster);
  await deploy(cluster);
  await cluster.advance(HOUR_MS);
  assert.deepEqual(running(cluster), [old]);
  assert.match(
    problems(cluster, "waits"),
    /earlier run on n1, which has the same settings and may finish$/,
  );
  await cluster.endTask(old.id, "complete");
  assert.deepEqual(
    running(cluster).map(({ jobIteration }) => jobIteration),
    [2],
  );
});

for (const what of ["a replicated job", "a global job"] as const) {
  test(`${what} that is deployed during an outage waits for the returned task`, async () => {
    await using cluster = await started(ONE_SHOTS[what]);
    const old = first(cluster);
    stopSlowly(cluster, old);
    await cluster.changeNode("n1", { state: "down" });
    await deploy(cluster, "v2");
    await cluster.advance(WAIT_MS - 1);
    await cluster.changeNode("n1", { state: "ready" });
    assert.deepEqual(runs(cluster), ["n1"]);
    await cluster.endTask(old.id, "shutdown");
    assert.equal(first(cluster).spec.containerSpec.image, "v2");
  });
}

test("a new run names the dead node for which it waits, and starts after that wait", async () => {
  await using cluster = await started();
  await cluster.changeNode("n1", { state: "down" });
  assert.match(problems(cluster), /^the task waits up to 30s for its node/);
  await deploy(cluster, "v2");
  assert.equal(
    problems(cluster),
    "the job waits for an earlier run on n1, whose node cannot report its end (up to 30s)",
  );
  await cluster.advance(WAIT_MS);
  assert.deepEqual([cluster.spread("j"), problems(cluster)], ["n2:1", ""]);
});

test("the rule skip keeps a run whose node is briefly away at the next scheduled time", async () => {
  await using cluster = await started(every("skip"));
  const { id } = first(cluster);
  await cluster.advance(2 * HOUR_MS - (cluster.clock.now() % HOUR_MS) - 10_000);
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(15_000);
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.advance(5_000);
  assert.deepEqual(
    running(cluster).map((task) => task.id),
    [id],
  );
});

test("a dead node does not stop the schedule of a job without restarts", async () => {
  await using cluster = await started({
    ...every("skip"),
    task: { restartPolicy: { condition: "none" } },
  });
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(HOUR_MS);
  assert.equal(cluster.spread("j"), "n2:1");
});

test("an interruption uses none of the attempts", async () => {
  await using cluster = await started({ task: { restartPolicy: { maxAttempts: 1 } } });
  for (const how of [{ interrupted: true }, {}, { interrupted: true }] as const) {
    await cluster.endTask(first(cluster).id, "failed", how);
    await cluster.advance(5_000);
    assert.equal(runs(cluster).length, 1);
  }
  await cluster.endTask(first(cluster).id, "failed");
  await cluster.advance(5_000);
  assert.deepEqual(runs(cluster), []);
});
