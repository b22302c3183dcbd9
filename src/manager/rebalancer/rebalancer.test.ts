/** Rebalancings in a control plane with the real loops. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { atOnce } from "../../base/in-parts.ts";
import { silentLogger } from "../../base/logger.ts";
import type { Rebalancing, Service, Task } from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { makePort, type ServiceInit } from "../../shared/cluster/testing/factories.ts";
import { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import { findCluster } from "../store/queries/finders.ts";
import { unfinishedRebalancing } from "../store/queries/rebalancing.ts";
import { STEADY_MS } from "./auto-schedule.ts";
import { START_MS_MAX } from "./next-step.ts";
import { planMoves } from "./plan-moves.ts";
import { putRebalancing, Rebalancer, startRebalancing } from "./rebalancer.ts";

const IMAGE = "nginx:latest";
const AUTO = { spec: { labels: { "weft.rebalance": "auto" } } };
const START_FIRST = { spec: { updateConfig: { parallelism: 1, order: "start-first" } } } as const;
const STOP_FIRST = { spec: {} };
/** Longer than a successor's trial. */
const TRIAL_MS = 10_000;

/** The service "s" has all its tasks on n1, and n2 has just become active. */
class Piled {
  readonly cluster: SimulatedCluster;
  /** The fewest and the most tasks that have served at once. */
  readonly serving = { min: Number.POSITIVE_INFINITY, max: 0 };
  #rebalancer: Rebalancer;

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
    this.#rebalancer = this.#started();
    cluster.store.subscribe(() => {
      const { length } = cluster.running("s");
      this.serving.min = Math.min(this.serving.min, length);
      this.serving.max = Math.max(this.serving.max, length);
    });
  }

  static async of(init: ServiceInit = {}, plansInTurns = false): Promise<Piled> {
    const cluster = await SimulatedCluster.of(["n1", "n2"], { plansInTurns });
    await cluster.changeNode("n2", { availability: "drain" });
    await cluster.createService({
      replicas: 4,
      ports: [makePort()],
      ...START_FIRST,
      ...init,
      id: "s",
    });
    const piled = new Piled(cluster);
    await cluster.changeNode("n2", { availability: "active" });
    return piled;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#rebalancer.stop();
    await this.cluster[Symbol.asyncDispose]();
  }

  get rebalancing(): Rebalancing | undefined {
    return findCluster(this.cluster.store.view())?.rebalancing;
  }

  get results(): readonly string[] {
    return (this.rebalancing?.results ?? []).map((result) => Object.values(result).join(": "));
  }

  get wanted(): readonly Task[] {
    return this.cluster.store.view().tasksOfService("s").filter(isWanted);
  }

  async begin(): Promise<void> {
    await this.cluster.store.update((tx) =>
      startRebalancing(tx, atOnce(planMoves(tx, tx.list("service"))).moves),
    );
    await this.cluster.settle();
  }

  async finish(): Promise<void> {
    for (let left = 10; unfinishedRebalancing(this.cluster.store.view()); left--) {
      assert.ok(left > 0, "the rebalancing does not end");
      await this.cluster.advance(TRIAL_MS);
    }
  }

  async change(change: (spec: Service["spec"]) => Partial<Service["spec"]>): Promise<void> {
    await this.cluster.updateService("s", (spec) => ({ ...spec, ...change(spec) }));
    await this.cluster.settle();
  }

  async changeLeader(): Promise<void> {
    await this.#rebalancer.stop();
    this.#rebalancer = this.#started();
    await this.cluster.restart();
  }

  #started(): Rebalancer {
    const { store, clock } = this.cluster;
    const rebalancer = new Rebalancer({ store, clock, log: silentLogger });
    rebalancer.start();
    return rebalancer;
  }
}

for (const [name, init, plansInTurns] of [
  ["a published service", {}, false],
  ["a service without ports", { ports: [] }, false],
  ["a large service", {}, true],
] as const) {
  test(`with start-first, the tasks of ${name} move one at a time`, async () => {
    await using piled = await Piled.of(init, plansInTurns);
    await piled.begin();
    assert.equal(piled.cluster.spread("s"), "n1:4 n2:1");
    await piled.finish();
    assert.equal(piled.cluster.spread("s"), "n1:2 n2:2");
    assert.deepEqual(piled.results, ["moved", "moved"]);
    assert.deepEqual(piled.serving, { min: 4, max: 5 });
  });
}

test("the next move waits until the old task has stopped", async () => {
  await using piled = await Piled.of();
  await piled.begin();
  piled.cluster.slow.add("n1");
  await piled.cluster.advance(START_MS_MAX);
  assert.equal(piled.cluster.spread("s"), "n1:3 n2:1");
  assert.deepEqual(piled.results, []);
});

const SKIPPED = "skipped: another task of the service has failed on that node";

test("a replica stops before its successor starts, which is monitored before the next move", async () => {
  await using piled = await Piled.of(STOP_FIRST);
  piled.cluster.slow.add("n1");
  await piled.begin();
  await piled.changeLeader();
  assert.equal(piled.cluster.spread("s"), "n1:3");
  piled.cluster.slow.clear();
  await piled.cluster.settle();
  assert.deepEqual([piled.cluster.spread("s"), piled.results], ["n1:3 n2:1", []]);
  await piled.finish();
  assert.deepEqual([piled.results, piled.serving], [["moved", "moved"], { min: 3, max: 4 }]);
});

test("a service's only task serves until its successor has passed", async () => {
  await using piled = await Piled.of({ ...STOP_FIRST, replicas: 1 });
  const placement = { constraints: ["node.id==n1"] };
  await piled.cluster.createService({ id: "load", replicas: 2, task: { placement } });
  await piled.begin();
  await piled.finish();
  assert.deepEqual([piled.results, piled.serving], [["moved"], { min: 1, max: 2 }]);
});

for (const [fate, min] of [
  ["is rejected", 4],
  ["crashes", 3],
] as const) {
  test(`with stop-first, ${min} of 4 replicas serve if a successor ${fate}`, async () => {
    await using piled = await Piled.of(STOP_FIRST);
    if (fate === "crashes") piled.cluster.fates.set(IMAGE, "failed");
    else piled.cluster.rejecting.add("n2");
    await piled.begin();
    assert.match(piled.results[0] ?? "", /^failed/);
    assert.deepEqual([piled.results[1], piled.serving.min], [SKIPPED, min]);
  });
}

test("no replica stops for a move while another one is down", async () => {
  await using piled = await Piled.of(STOP_FIRST);
  piled.cluster.pulled.add(IMAGE);
  await piled.begin();
  piled.cluster.slow.add("n1");
  await piled.cluster.failHealthCheck(piled.cluster.running("s")[0]?.id ?? "");
  piled.cluster.pulled.clear();
  await piled.cluster.settle();
  await piled.cluster.advance(START_MS_MAX);
  assert.deepEqual(
    [piled.results[0], piled.serving.min],
    ["skipped: another replica does not serve", 3],
  );
});

const FAILURES: Readonly<Record<string, readonly [(piled: Piled) => Promise<unknown>, RegExp]>> = {
  "is rejected": [
    (piled) => {
      piled.cluster.missing.add(IMAGE);
      return piled.begin();
    },
    /^failed: the task cannot start/,
  ],
  "crashes after its start": [
    async (piled) => {
      await piled.begin();
      await piled.cluster.advance(4_000);
      await piled.cluster.endTask(piled.rebalancing?.moving?.successorID ?? "", "failed");
    },
    /^failed/,
  ],
  "becomes unhealthy": [
    async (piled) => {
      await piled.begin();
      await piled.cluster.failHealthCheck(piled.rebalancing?.moving?.successorID ?? "");
    },
    /^failed/,
  ],
  "never becomes ready": [
    async (piled) => {
      piled.cluster.slow.add("n2");
      await piled.begin();
      await piled.cluster.advance(START_MS_MAX - 1);
      assert.deepEqual(piled.results, []);
      await piled.cluster.advance(1);
      piled.cluster.slow.clear();
    },
    /^failed: the new task was still assigned after 5 minutes$/,
  ],
  "does not listen like the old tasks": [
    async (piled) => {
      const port = [{ protocol: "tcp", first: 80, last: 80 }] as const;
      await piled.cluster.store.update((tx) => {
        const findings = { listening: { served: port, unserved: [], instead: [] } };
        for (const task of piled.wanted) {
          tx.put("task", { ...task, status: { ...task.status, findings } });
        }
      });
      piled.cluster.slow.add("n1");
      piled.cluster.listening.set(IMAGE, { served: [], unserved: port, instead: [] });
      await piled.begin();
      await piled.cluster.advance(START_MS_MAX);
    },
    /^failed: the new task was still starting/,
  ],
};

for (const [name, [fail, expected]] of Object.entries(FAILURES)) {
  test(`the old task stays if its successor ${name}`, async () => {
    await using piled = await Piled.of();
    const before = piled.wanted.map(({ id }) => id).sort();
    await fail(piled);
    const after = await piled.cluster.advance(START_MS_MAX);
    assert.match(piled.results[0] ?? "", expected);
    assert.equal(piled.results[1], SKIPPED);
    const left = after.tasksOfService("s").map(({ id }) => id);
    assert.deepEqual(left.sort(), before);
    assert.equal(piled.serving.min, 4);
  });
}

test("the old task stays if the successor's node dies", async () => {
  await using piled = await Piled.of();
  await piled.begin();
  await piled.cluster.changeNode("n2", { state: "down" });
  await piled.finish();
  assert.equal(piled.results[0], "skipped: node n2 takes no tasks");
  assert.equal(piled.cluster.spread("s"), "n1:4");
  assert.equal(piled.serving.min, 4);
});

test("the successor takes the slot at once if the old task fails", async () => {
  await using piled = await Piled.of();
  await piled.begin();
  const { taskID = "", successorID } = piled.rebalancing?.moving ?? {};
  await piled.cluster.endTask(taskID, "failed");
  assert.equal(piled.results[0], "moved");
  assert.ok(piled.wanted.some(({ id }) => id === successorID));
  assert.equal(piled.serving.min, 4);
});

for (const [drained, spread] of [
  ["n1", "n2:4"],
  ["n2", "n1:4"],
] as const) {
  test(`a drain of ${drained} during a move costs no serving task`, async () => {
    await using piled = await Piled.of();
    await piled.begin();
    await piled.cluster.changeNode(drained, { availability: "drain" });
    await piled.finish();
    assert.equal(piled.cluster.spread("s"), spread);
    assert.equal(piled.serving.min, 4);
  });
}

test("a move ends when a new constraint excludes only the successor's node", async () => {
  await using piled = await Piled.of();
  await piled.begin();
  const placement = { constraints: ["node.id!=n2"] };
  await piled.change(({ taskTemplate }) => ({ taskTemplate: { ...taskTemplate, placement } }));
  await piled.finish();
  assert.equal(piled.cluster.spread("s"), "n1:4");
  assert.equal(piled.results[0], "skipped: the task has changed since the plan");
  assert.equal(piled.serving.min, 4);
});

test("an update during a move ends the service's moves, and completes", async () => {
  await using piled = await Piled.of();
  await piled.begin();
  await piled.change(({ taskTemplate }) => ({ taskTemplate: { ...taskTemplate, forceUpdate: 1 } }));
  const after = await piled.cluster.advance(TRIAL_MS);
  assert.match(piled.results.join(), /^skipped: .*,skipped: /);
  assert.equal(after.get("service", "s")?.updateStatus?.state, "completed");
  const versions = piled.wanted.map(({ spec }) => spec.forceUpdate);
  assert.deepEqual(versions, [1, 1, 1, 1]);
});

for (const replicas of [0, 1, 3, 8]) {
  test(`scaling to ${replicas} during a move gives that number of tasks`, async () => {
    await using piled = await Piled.of();
    await piled.begin();
    await piled.change(() => ({ mode: { replicated: { replicas } } }));
    await piled.finish();
    assert.equal(piled.wanted.length, replicas);
    assert.equal(piled.serving.min, Math.min(4, replicas));
  });
}

test("a planned move is skipped when it would no longer improve the spread", async () => {
  await using piled = await Piled.of();
  await piled.begin();
  await piled.change(() => ({ mode: { replicated: { replicas: 5 } } }));
  await piled.finish();
  assert.deepEqual(piled.results, ["moved", "skipped: the move would not improve the spread"]);
  assert.equal(piled.cluster.spread("s"), "n1:3 n2:2");
});

test("a move from a node that was paused meanwhile names that node", async () => {
  await using piled = await Piled.of();
  await piled.begin();
  await piled.cluster.changeNode("n1", { availability: "pause" });
  await piled.finish();
  assert.deepEqual(piled.results, ["moved", "skipped: its node n1 is not ready and active"]);
});

test("a new leader continues the move, after the successor's node has had time to report", async () => {
  await using piled = await Piled.of();
  await piled.begin();
  await piled.cluster.advance(9_000);
  await piled.changeLeader();
  await piled.cluster.advance(9_000);
  assert.equal(piled.cluster.spread("s"), "n1:4 n2:1");
  await piled.finish();
  assert.deepEqual(piled.results, ["moved", "moved"]);
  assert.deepEqual(piled.serving, { min: 4, max: 5 });
});

test("a stopped rebalancing removes the successor that is on trial", async () => {
  await using piled = await Piled.of();
  await piled.begin();
  await piled.cluster.store.update((tx) =>
    putRebalancing(tx, { ...(piled.rebalancing as Rebalancing), isStopped: true }),
  );
  await piled.cluster.settle();
  assert.deepEqual(piled.results, Array(2).fill("skipped: the rebalancing was stopped"));
  assert.equal(piled.cluster.spread("s"), "n1:4");
});

test("a service without the label auto is left alone", async () => {
  await using piled = await Piled.of();
  await piled.cluster.advance(2 * STEADY_MS);
  assert.equal(piled.rebalancing, undefined);
  await piled.change(() => AUTO.spec);
  await piled.finish();
  assert.equal(piled.cluster.spread("s"), "n1:2 n2:2");
});

test("auto waits until a flapping node has been ready for five minutes", async () => {
  await using piled = await Piled.of(AUTO);
  for (let flaps = 0; flaps < 2; flaps++) {
    await piled.cluster.advance(STEADY_MS - 1);
    await piled.cluster.changeNode("n2", { state: "down" });
    await piled.cluster.changeNode("n2", { state: "ready" });
  }
  await piled.cluster.advance(STEADY_MS - 1);
  assert.equal(piled.rebalancing, undefined);
  await piled.cluster.advance(1);
  await piled.finish();
  assert.equal(piled.cluster.spread("s"), "n1:2 n2:2");
});

test("auto does not repeat a failed move", async () => {
  await using piled = await Piled.of(AUTO);
  piled.cluster.missing.add(IMAGE);
  await piled.cluster.advance(STEADY_MS);
  const { revision } = piled.cluster.store.view();
  assert.equal(piled.results.length, 2);
  assert.equal((await piled.cluster.advance(10 * STEADY_MS)).revision, revision);
});

test("auto catches up after a change of the leader, and after an update", async () => {
  await using piled = await Piled.of(AUTO);
  piled.cluster.missing.add("v2");
  await piled.change(({ taskTemplate }) => ({
    taskTemplate: { ...taskTemplate, containerSpec: { image: "v2" } },
  }));
  await piled.changeLeader();
  await piled.cluster.advance(STEADY_MS);
  assert.equal(piled.rebalancing, undefined);
  await piled.cluster.rollBack("s");
  await piled.cluster.settle();
  await piled.finish();
  assert.equal(piled.cluster.spread("s"), "n1:2 n2:2");
});
