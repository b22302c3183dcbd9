import assert from "node:assert/strict";
import { test } from "node:test";
import { UnavailableError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { STATUS_MESSAGES } from "../../shared/cluster/stored-texts.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  makeNetwork,
  makeNode,
  makePort,
  makeService,
  withoutRuntime,
} from "../../shared/cluster/testing/factories.ts";
import { mustStop } from "../../shared/protocol/assignment.ts";
import type { Store } from "../store/store.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { Orchestrator } from "./orchestrator.ts";
import { SimulatedCluster } from "./testing/simulated-cluster.ts";

const THREE = ["n1", "n2", "n3"];

test("a service runs six replicas on three nodes, then more, fewer, and none", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.createService({ id: "s", replicas: 6, ports: [makePort()] });
  assert.equal(cluster.spread("s"), "n1:2 n2:2 n3:2");
  await cluster.updateService("s", (spec) => ({ ...spec, mode: { replicated: { replicas: 9 } } }));
  await cluster.settle();
  assert.equal(cluster.spread("s"), "n1:3 n2:3 n3:3");
  const before = cluster.running("s").map(({ id }) => id);
  await cluster.updateService("s", (spec) => ({ ...spec, mode: { replicated: { replicas: 3 } } }));
  const scaled = await cluster.settle();
  assert.equal(cluster.spread("s"), "n1:1 n2:1 n3:1");
  assert.ok(
    cluster.running("s").every(({ id }) => before.includes(id)),
    "no task was replaced",
  );
  assert.equal(scaled.tasksOfService("s").length, 3, "removed slots leave nothing behind");
  assert.equal(scaled.get("service", "s")?.updateStatus, undefined, "scaling is no update");
  await cluster.store.update((tx) => tx.delete("service", "s"));
  const removed = await cluster.settle();
  assert.deepEqual(removed.list("task"), []);
});

test("scaling down keeps running tasks, even if others would be better balanced", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  for (const node of ["n2", "n3"]) await cluster.changeNode(node, { availability: "drain" });
  await cluster.createService({
    id: "s",
    replicas: 3,
    task: { containerSpec: { image: "slow" } },
  });
  const before = cluster.running("s").map(({ id }) => id);
  assert.equal(cluster.spread("s"), "n1:3");
  for (const node of ["n2", "n3"]) await cluster.changeNode(node, { availability: "active" });
  cluster.fates.set("slow", "starting");
  const scaleTo = async (replicas: number) => {
    await cluster.updateService("s", (spec) => ({ ...spec, mode: { replicated: { replicas } } }));
    return (await cluster.settle()).tasksOfService("s");
  };
  assert.equal((await scaleTo(5)).length, 5);
  await scaleTo(3);
  assert.deepEqual(
    cluster
      .running("s")
      .map(({ id }) => id)
      .sort(),
    before.sort(),
  );
});

for (const [what, spoil] of [
  [
    "that is unhealthy",
    async (cluster: SimulatedCluster, { id, nodeID }: Task) => {
      cluster.slow.add(nodeID ?? "");
      await cluster.failHealthCheck(id);
    },
  ],
  [
    "whose node is away while all are updated",
    async (cluster: SimulatedCluster, { nodeID }: Task) => {
      for (const image of ["v1", "v2"]) cluster.fates.set(image, "starting");
      await cluster.changeNode(nodeID ?? "", { state: "down" });
      await cluster.updateService("s", (spec) => ({
        ...spec,
        updateConfig: { parallelism: 0, order: "start-first" },
        taskTemplate: { ...spec.taskTemplate, containerSpec: { image: "v2" } },
      }));
      await cluster.settle();
    },
  ],
] as const)
  test(`scaling down keeps serving tasks, and not one ${what}`, async () => {
    await using cluster = await SimulatedCluster.of(THREE);
    const task = { containerSpec: { image: "v1" } };
    await cluster.createService({ id: "s", replicas: 2, ports: [makePort()], task });
    const [first, second] = cluster.running("s");
    assert.ok(first);
    await spoil(cluster, first);
    const mode = { replicated: { replicas: 1 } };
    await cluster.updateService("s", (spec) => ({ ...spec, mode }));
    await cluster.settle();
    assert.deepEqual(
      cluster.running("s").map(({ id }) => id),
      [second?.id],
    );
  });

test("a thousand replicas are placed without a delay", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.createService({ id: "s", replicas: 1_000 });
  assert.equal(cluster.running("s").length, 1_000);
});

test("an ended task is replaced in its slot after the delay, and history is limited", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.createService({ id: "s", replicas: 2 });
  for (let round = 1; round <= 8; round++) {
    const [first] = cluster.running("s");
    assert.ok(first);
    const ended = await cluster.endTask(first.id, round % 2 ? "failed" : "complete");
    assert.equal(ended.get("task", first.id)?.desiredState, "shutdown");
    const next = ended.tasksOfService("s").find(({ desiredState }) => desiredState === "ready");
    assert.equal(next?.slot, 1);
    assert.equal(next.status.state, "ready", "it is prepared meanwhile");
    assert.equal((await cluster.advance(4_999)).get("task", next.id)?.desiredState, "ready");
    assert.equal((await cluster.advance(1)).get("task", next.id)?.status.state, "running");
    const slot = cluster.store
      .view()
      .tasksOfService("s")
      .filter((task) => task.slot === 1);
    assert.equal(slot.length, Math.min(round + 1, 5));
  }
});

test("tasks of an Engine that is being stopped start elsewhere at once, unless the user set a delay", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  for (const id of ["a", "b"]) await cluster.createService({ id });
  await cluster.createService({ id: "c", task: { restartPolicy: { delay: 10e9 } } });
  for (const id of ["a", "b", "c"]) {
    const [only] = cluster.running(id);
    assert.ok(only);
    await cluster.endTask(only.id, "failed", { interrupted: true });
    const [next] = cluster.running(id);
    assert.notEqual(next?.nodeID, only.nodeID);
    assert.equal(next === undefined, id === "c");
    assert.equal(next?.orchestration?.isAwaited, next && true);
  }
  await cluster.advance(10_000);
  assert.equal(cluster.running("c").length, 1);
});

test("a restart policy's condition and attempts apply", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  cluster.fates.set("fails", "failed").set("ends", "complete");
  const task = (image: string, restartPolicy: object) => ({
    containerSpec: { image },
    restartPolicy,
  });
  await cluster.createService({ id: "none", task: task("fails", { condition: "none" }) });
  await cluster.createService({
    id: "on-failure",
    task: task("ends", { condition: "on-failure" }),
  });
  await cluster.createService({
    id: "thrice",
    task: task("fails", { maxAttempts: 3, delay: 1e9 }),
  });
  await cluster.createService({
    id: "window",
    task: task("fails", { maxAttempts: 2, delay: 1e9, window: 10e9 }),
  });
  for (let second = 0; second < 60; second++) await cluster.advance(1_000);
  const count = (id: string) => cluster.store.view().tasksOfService(id).length;
  assert.deepEqual(["none", "on-failure", "thrice", "window"].map(count), [1, 1, 4, 3]);
  await cluster.updateService("thrice", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, forceUpdate: 1 },
  }));
  await cluster.settle();
  assert.equal(count("thrice"), 5, "an update brings a settled slot back to life");
});

for (const [restarts, delay] of [
  ["after a while", 1e9],
  ["without a pause", 0],
] as const) {
  test(`a service that crashes and is restarted ${restarts} does not delay other services`, async () => {
    await using cluster = await SimulatedCluster.of(THREE);
    cluster.fates.set("crashes", "failed");
    cluster.turnsMax = 40;
    const task = { containerSpec: { image: "crashes" }, restartPolicy: { delay } };
    await cluster.createService({ id: "crashes", replicas: 20, task });
    await cluster.createService({ id: "works", replicas: 6, ports: [makePort()] });
    assert.equal(cluster.running("works").length, 6);
    const [first] = cluster.running("works");
    assert.ok(first);
    await cluster.endTask(first.id, "failed");
    for (let second = 0; second < 6; second++) await cluster.advance(1_000);
    assert.equal(cluster.running("works").length, 6, "what it loses is replaced as ever");
    const kept = cluster.store.view().tasksOfService("crashes").length;
    assert.ok(kept <= 20 * 6, `${kept} tasks are kept of what crashes`);
  });
}

test("a drained node's tasks move after they have stopped, and a paused node keeps its tasks", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.createService({ id: "s", replicas: 6 });
  await cluster.changeNode("n1", { availability: "drain" });
  assert.equal(cluster.spread("s"), "n2:3 n3:3");
  await cluster.changeNode("n2", { availability: "pause" });
  await cluster.changeNode("n1", { availability: "active" });
  assert.equal(cluster.spread("s"), "n2:3 n3:3", "nothing moves by itself");
  await cluster.updateService("s", (spec) => ({ ...spec, mode: { replicated: { replicas: 8 } } }));
  await cluster.settle();
  assert.equal(cluster.spread("s"), "n1:2 n2:3 n3:3");
});

test("a dead node's tasks start elsewhere at once, and stop there when it returns", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.createService({ id: "s", replicas: 3, ports: [makePort({ publishMode: "host" })] });
  await cluster.createService({ id: "t", replicas: 3 });
  await cluster.changeNode("n3", { state: "down" });
  assert.equal(cluster.spread("t"), "n1:2 n2:1");
  assert.equal(cluster.spread("s"), "n1:1 n2:1");
  const waiting = cluster.store
    .view()
    .tasksOfService("s")
    .find(({ status }) => status.state === "pending");
  assert.equal(
    waiting?.status.err,
    "no suitable node (host-mode port already in use on 2 nodes; 1 node not available for new tasks)",
  );
  const back = await cluster.changeNode("n3", { state: "ready" });
  assert.equal(cluster.spread("s"), "n1:1 n2:1 n3:1");
  const stopped = back.tasksOfNode("n3").filter(({ status }) => status.state === "shutdown");
  assert.deepEqual(
    stopped.map(({ serviceID }) => serviceID),
    ["t"],
  );
});

test("tasks that survive their Engine stay, and are replaced when they end or are updated", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.createService({ id: "s", replicas: 9 });
  const wantedOnN3 = () => cluster.running("s").filter(({ nodeID }) => nodeID === "n3");
  const before = wantedOnN3().map(({ id }) => id);
  const survive = async (survivingTasks: readonly string[]) => {
    await cluster.store.update((tx) => {
      tx.put("node", withoutRuntime(tx.get("node", "n3") ?? assert.fail(), survivingTasks));
    });
    return (await cluster.advance(600_000)).tasksOfService("s").length;
  };
  assert.equal(await survive(before), 9, "no task is added");
  assert.equal(cluster.spread("s"), "n1:3 n2:3 n3:3");
  assert.equal(await survive(before.slice(1)), 10);
  assert.deepEqual([cluster.running("s").length, wantedOnN3().length], [9, 2]);
  await cluster.updateService("s", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, forceUpdate: 1 },
  }));
  await cluster.settle();
  assert.deepEqual([cluster.running("s").length, wantedOnN3().length], [9, 0]);
});

test("a removed node's tasks are replaced and deleted", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.createService({ id: "s", replicas: 3 });
  await cluster.createService({ id: "g", global: true });
  await cluster.changeNode("n3", { state: "down" });
  await cluster.store.update((tx) => tx.delete("node", "n3"));
  await cluster.settle();
  assert.equal(cluster.running("s").length, 3);
  assert.equal(cluster.spread("g"), "n1:1 n2:1");
  await cluster.store.update((tx) => {
    tx.delete("service", "s");
    tx.delete("service", "g");
  });
  assert.deepEqual((await cluster.settle()).list("task"), []);
});

test("tasks of a node that has left are replaced, and do not count as running", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.createService({ id: "s", replicas: 3 });
  await cluster.store.update((tx) => {
    const node = tx.get("node", "n3");
    assert.ok(node);
    const status = { ...node.status, state: "down", message: STATUS_MESSAGES.left } as const;
    tx.put("node", { ...node, status });
  });
  assert.deepEqual((await cluster.settle()).tasksOfNode("n3"), []);
  assert.equal(cluster.running("s").length, 3);
});

test("after scaling to zero and back, only tasks with a volume wait for their predecessors", async () => {
  const data = { type: "volume", source: "data", target: "/data" } as const;
  for (const [mounts, next] of [
    [[data], "ready"],
    [[{ ...data, readOnly: true }], "running"],
  ] as const) {
    await using cluster = await SimulatedCluster.of(["n1"]);
    const task = { containerSpec: { image: "db", mounts } };
    await cluster.createService({ id: "s", replicas: 1, task });
    const { requested } = cluster;
    cluster.requested = (each) => (mustStop(each.desiredState) ? undefined : requested(each));
    for (const replicas of [0, 1]) {
      await cluster.updateService("s", (spec) => ({ ...spec, mode: { replicated: { replicas } } }));
      await cluster.settle();
    }
    const states = () =>
      cluster.store
        .view()
        .tasksOfService("s")
        .map(({ status }) => status.state);
    assert.deepEqual(states(), ["running", next]);
    cluster.requested = requested;
    await cluster.settle();
    assert.deepEqual(states(), ["running"]);
  }
});

test("a global service follows changes of the nodes", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  const placement = { constraints: ["node.labels.off!=true"] };
  await cluster.createService({
    id: "g",
    global: true,
    ports: [makePort({ publishMode: "host" })],
    task: { placement },
  });
  assert.equal(cluster.spread("g"), "n1:1 n2:1");
  await cluster.store.update((tx) => tx.put("node", makeNode({ id: "n3", state: "unknown" })));
  await cluster.settle();
  assert.equal(cluster.spread("g"), "n1:1 n2:1");
  await cluster.changeNode("n3", { state: "ready" });
  assert.equal(cluster.spread("g"), "n1:1 n2:1 n3:1");
  await cluster.changeNode("n1", { availability: "drain" });
  assert.equal(cluster.spread("g"), "n2:1 n3:1");
  await cluster.changeNode("n2", { labels: { off: "true" } });
  assert.equal(cluster.spread("g"), "n3:1");
  await cluster.changeNode("n2", { labels: {} });
  await cluster.changeNode("n1", { availability: "active" });
  assert.equal(cluster.spread("g"), "n1:1 n2:1 n3:1");
  const [first] = cluster.running("g");
  await cluster.endTask(first?.id ?? "", "failed");
  assert.equal(cluster.spread("g"), "n2:1 n3:1");
  await cluster.advance(5_000);
  assert.equal(cluster.spread("g"), "n1:1 n2:1 n3:1");
});

test("a global service returns to a node that is active again after its old task has stopped", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  await cluster.createService({ id: "g", global: true });
  const { requested } = cluster;
  cluster.requested = (task) => (mustStop(task.desiredState) ? undefined : requested(task));
  await cluster.changeNode("n1", { availability: "drain" });
  await cluster.changeNode("n1", { availability: "active" });
  const states = () =>
    cluster.store
      .view()
      .tasksOfService("g")
      .map(({ status }) => status.state);
  assert.deepEqual(states(), ["running", "ready"]);
  cluster.requested = requested;
  await cluster.settle();
  assert.deepEqual(states(), ["shutdown", "running"]);
});

test("a global service returns to a node that was away, also after its last attempt", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const restartPolicy = { delay: 0, maxAttempts: 2 };
  await cluster.createService({ id: "g", global: true, task: { restartPolicy } });
  const fail = async () => {
    await cluster.endTask(cluster.running("g")[0]?.id ?? "", "failed");
    await cluster.advance(1_000);
  };
  const comeBack = async () => {
    await cluster.changeNode("n1", { state: "down" });
    await cluster.changeNode("n1", { state: "ready" });
  };
  for (let i = 0; i < 2; i++) await fail();
  await comeBack();
  assert.equal(cluster.spread("g"), "n1:1");
  for (let i = 0; i < 3; i++) await fail();
  await comeBack();
  assert.equal(cluster.spread("g"), "", "what was given up stays so");
});

test("publishing an ingress port restarts only tasks without an interface in the mesh", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  const publish = (...ports: ReturnType<typeof makePort>[]) =>
    cluster.updateService("s", (spec) => ({ ...spec, endpointSpec: { mode: "vip", ports } }));
  await cluster.createService({ id: "s", replicas: 2 });
  const bare = cluster.running("s").map(({ id }) => id);
  await publish(makePort());
  for (let i = 0; i < 4; i++) await cluster.advance(5_000);
  const meshed = cluster.running("s").map(({ id }) => id);
  assert.ok(!meshed.some((id) => bare.includes(id)), "the first port needs an interface");
  await publish(makePort(), makePort({ publishedPort: 9090 }));
  await cluster.advance(5_000);
  await publish(makePort({ publishedPort: 9090 }));
  await cluster.advance(5_000);
  await publish();
  await cluster.advance(5_000);
  assert.deepEqual(
    cluster.running("s").map(({ id }) => id),
    meshed,
  );
  await publish(makePort({ publishMode: "host" }));
  for (let i = 0; i < 4; i++) await cluster.advance(5_000);
  assert.ok(
    !cluster.running("s").some(({ id }) => meshed.includes(id)),
    "a host-mode port is the container's own",
  );
});

test("the first port of a service in a user's network gives its tasks an interface in the mesh", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.store.update((tx) => {
    const { spec, ...ingress } = makeNetwork({ id: "app", vni: 4_097 });
    const config = [{ subnet: "10.9.0.0/24", gateway: "10.9.0.1" }];
    const own = { ...spec, name: "app", ingress: false };
    tx.put("network", { ...ingress, spec: own, ipam: { driver: "default", config } });
  });
  await cluster.createService({ id: "s", replicas: 2, task: { networks: [{ target: "app" }] } });
  const namesOf = () =>
    cluster.running("s").map((task) => task.networksAttachments.map(({ network }) => network.name));
  assert.deepEqual(namesOf(), [["app"], ["app"]]);
  await cluster.updateService("s", (spec) => ({
    ...spec,
    endpointSpec: { mode: "vip", ports: [makePort()] },
  }));
  for (let i = 0; i < 4; i++) await cluster.advance(5_000);
  assert.deepEqual(namesOf(), [
    ["ingress", "app"],
    ["ingress", "app"],
  ]);
});

const YEAR_MS = 365 * 86_400_000;

for (const [how, byMs] of [
  ["back", -YEAR_MS],
  ["forward", YEAR_MS],
] as const) {
  test(`a clock that is set ${how} neither delays nor hurries a restart`, async () => {
    await using cluster = await SimulatedCluster.of(["n1"]);
    const restartPolicy = { delay: 10e9 };
    await cluster.createService({ id: "s", replicas: 1, task: { restartPolicy } });
    const [first] = cluster.running("s");
    await cluster.endTask(first?.id ?? "", "failed");
    assert.equal(cluster.running("s").length, 0);
    cluster.clock.set(byMs);
    await cluster.advance(9_000);
    assert.equal(cluster.running("s").length, 0);
    await cluster.advance(1_500);
    assert.equal(cluster.running("s").length, 1);
  });
}

test("after the clock was set back, the newest task is still a slot's last one", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const restartPolicy = { condition: "on-failure" } as const;
  await cluster.createService({ id: "s", replicas: 1, task: { restartPolicy } });
  cluster.clock.set(-YEAR_MS);
  await cluster.endTask(cluster.running("s")[0]?.id ?? "", "failed");
  await cluster.advance(5_000);
  await cluster.endTask(cluster.running("s")[0]?.id ?? "", "complete");
  const { length } = cluster.store.view().tasksOfService("s");
  // A task that is created again and again would never stop.
  cluster.turnsMax = 1_000;
  await cluster.advance(5_000);
  assert.equal(cluster.store.view().tasksOfService("s").length, length);
  assert.equal(cluster.running("s").length, 0);
});

test("a delay that had ended before the clock was set back has also ended for the successor", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  await cluster.createService({ id: "s", replicas: 1 });
  await cluster.endTask(cluster.running("s")[0]?.id ?? "", "failed");
  await cluster.advance(5_000);
  cluster.clock.set(-YEAR_MS);
  await cluster.advance(60_000);
  await cluster.changeNode(cluster.running("s")[0]?.nodeID ?? "", { state: "down" });
  await cluster.advance(5_000);
  assert.equal(cluster.running("s").length, 1);
});

test("a store that refuses writes is tried again after a pause", async () => {
  const clock = new FakeClock();
  const store = createMemoryStore({ clock });
  let tries = 0;
  let isFull = false;
  const update: Store["update"] = (change) => {
    if (!isFull) return store.update(change);
    tries += 1;
    return Promise.reject(new UnavailableError("the disk is full"));
  };
  const orchestrator = new Orchestrator({
    clock,
    log: silentLogger,
    store: new Proxy(store, {
      get: (target, name) => (name === "update" ? update : Reflect.get(target, name).bind(target)),
    }),
  });
  const turns = async () => {
    for (let turn = 0; turn < 20; turn++) await new Promise((done) => setImmediate(done));
  };
  await store.update((tx) => tx.put("service", makeService({ id: "s", replicas: 1 })));
  orchestrator.start();
  await turns();
  await store.update((tx) => {
    for (const task of tx.list("task")) {
      tx.put("task", { ...task, status: { ...task.status, state: "failed" } });
    }
  });
  await turns();
  isFull = true;
  clock.advance(5_000);
  for (let i = 0; i < 10; i++) {
    await turns();
    clock.advance(1);
  }
  await orchestrator.stop();
  assert.equal(tries, 1);
});

test("a clock that was set back while no manager ran does not delay a restart", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  await cluster.createService({ id: "s", replicas: 1, task: { restartPolicy: { delay: 10e9 } } });
  const [first] = cluster.running("s");
  await cluster.endTask(first?.id ?? "", "failed");
  cluster.clock.set(-YEAR_MS);
  await cluster.restart();
  await cluster.advance(10_001);
  assert.equal(cluster.running("s").length, 1);
});

test("a task without a successor continues after a partition", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const restartPolicy = { condition: "none" } as const;
  await cluster.createService({ id: "s", replicas: 1, task: { restartPolicy } });
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(60_000);
  await cluster.changeNode("n1", { state: "ready" });
  assert.equal(cluster.spread("s"), "n1:1");
});

test("an ended slot stays so when its node is removed", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  const restartPolicy = { condition: "none" } as const;
  await cluster.createService({ id: "s", replicas: 1, task: { restartPolicy } });
  const [task] = cluster.running("s");
  await cluster.endTask(task?.id ?? "", "complete");
  await cluster.store.update((tx) => tx.delete("node", task?.nodeID ?? ""));
  await cluster.advance(60_000);
  const tasks = cluster.store.view().tasksOfService("s");
  assert.deepEqual(
    tasks.map(({ id, status }) => [id, status.state]),
    [[task?.id, "complete"]],
  );
});

test("attempts from before the clock was set back are not counted as later ones", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const restartPolicy = { delay: 0, maxAttempts: 3, window: 60e9 };
  await cluster.createService({ id: "s", replicas: 1, task: { restartPolicy } });
  const fail = async () => {
    await cluster.endTask(cluster.running("s")[0]?.id ?? "", "failed");
    await cluster.advance(600_000);
  };
  for (let i = 0; i < 3; i++) await fail();
  cluster.clock.set(-YEAR_MS);
  await fail();
  assert.equal(cluster.running("s").length, 1);
});

test("a removed constraint does not apply to running tasks any more", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  await cluster.changeNode("n1", { labels: { disk: "ssd" } });
  const placement = { constraints: ["node.labels.disk==ssd"] };
  await cluster.createService({ id: "s", replicas: 1, task: { placement } });
  const [task] = cluster.running("s");
  await cluster.updateService("s", ({ taskTemplate, ...spec }) => {
    const { placement: _, ...rest } = taskTemplate;
    return { ...spec, taskTemplate: rest };
  });
  await cluster.advance(5_000);
  await cluster.changeNode("n1", { labels: {} });
  assert.deepEqual(
    cluster.running("s").map(({ id }) => id),
    [task?.id],
  );
});

test("a global service keeps nothing for removed nodes", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  await cluster.createService({ id: "g", spec: { mode: { global: {} } } });
  for (const id of ["x1", "x2", "x3"]) {
    await cluster.store.update((tx) => tx.put("node", makeNode({ id })));
    await cluster.settle();
    await cluster.changeNode(id, { availability: "drain" });
    await cluster.store.update((tx) => tx.delete("node", id));
    await cluster.advance(60_000);
  }
  assert.equal(cluster.store.view().tasksOfService("g").length, 1);
});

test("a held service has no tasks, whatever its mode, until the label goes", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  const labels = { "weft.hold": "true" };
  await cluster.createService({ id: "replicated", replicas: 2, spec: { labels } });
  await cluster.createService({ id: "global", global: true, spec: { labels } });
  assert.deepEqual((await cluster.settle()).list("task"), []);
  for (const id of ["replicated", "global"]) {
    await cluster.updateService(id, (spec) => ({ ...spec, labels: {} }));
  }
  await cluster.settle();
  assert.equal(cluster.running("replicated").length, 2);
  assert.equal(cluster.spread("global"), "n1:1 n2:1 n3:1");
});

test("a service that is held as prepared has ready tasks, which start when the label goes", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  const labels = { "weft.hold": "prepared" };
  const updateConfig = { parallelism: 0, order: "start-first" } as const;
  await cluster.createService({ id: "web", replicas: 2, spec: { labels, updateConfig } });
  const states = () => {
    const tasks = cluster.store.view().tasksOfService("web").filter(isWanted);
    return tasks.map(({ status }) => status.state);
  };
  await cluster.settle();
  assert.deepEqual(states(), ["ready", "ready"]);
  await cluster.updateService("web", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, forceUpdate: 1 },
  }));
  await cluster.advance(60_000);
  assert.deepEqual(states(), ["ready", "ready"]);
  const prepared = cluster.store.view().tasksOfService("web").filter(isWanted);
  await cluster.updateService("web", (spec) => ({ ...spec, labels: {} }));
  await cluster.settle();
  const running = cluster.running("web").map(({ id }) => id);
  assert.deepEqual(running.toSorted(), prepared.map(({ id }) => id).toSorted());
});

test("a task that was cancelled before a node had it leaves no record beside its successor", async () => {
  await using cluster = await SimulatedCluster.of(THREE);
  await cluster.createService({ id: "s", replicas: 1 });
  const [running] = cluster.running("s");
  assert.ok(running !== undefined);
  const { nodeID: _, ...unassigned } = running;
  const cancelled: Task = {
    ...unassigned,
    id: "cancelled" as Task["id"],
    desiredState: "shutdown",
    createdAt: new Date(0).toISOString(),
    status: { state: "pending", message: "pending task scheduling", timestamp: running.createdAt },
  };
  await cluster.store.update((tx) => tx.put("task", cancelled));
  const after = await cluster.settle();
  assert.deepEqual(
    after.tasksOfService("s").map(({ id }) => id),
    [running.id],
  );
});
