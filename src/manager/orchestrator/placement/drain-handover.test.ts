/** Tasks that leave a live node, and what their clients notice. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { DockerNodeState, Task } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { makeNetwork, makePort } from "../../../shared/cluster/testing/factories.ts";
import { SimulatedCluster } from "../testing/simulated-cluster.ts";
import { leavingCluster } from "../testing/volume-clusters.ts";
import { HANDOVER_MS_MAX, PULL_MS_MAX } from "./drain-handover.ts";

const PUBLISHED = { id: "s", replicas: 1, ports: [makePort()] };

/** The smallest number of wanted and running tasks in any later transaction. */
function watchFewest(cluster: SimulatedCluster): () => number {
  let fewest = Number.POSITIVE_INFINITY;
  cluster.store.subscribe(() => {
    fewest = Math.min(fewest, cluster.running("s").length);
  });
  return () => fewest;
}

/** Sets the state of all nodes at once. */
async function setAll(cluster: SimulatedCluster, state: DockerNodeState): Promise<void> {
  await cluster.store.update((tx) => {
    for (const node of tx.list("node")) {
      tx.put("node", { ...node, status: { ...node.status, state } });
    }
  });
}

async function oneTask(
  task: Partial<Task["spec"]> = {},
  nodes: readonly string[] = ["n1", "n2"],
): Promise<{ cluster: SimulatedCluster; home: string }> {
  const cluster = await SimulatedCluster.of(nodes);
  const spec = { containerSpec: { image: "v1" }, ...task };
  await cluster.createService({ ...PUBLISHED, task: spec });
  return { cluster, home: cluster.running("s")[0]?.nodeID ?? "" };
}

test("a service's only task leaves a drained node after another one runs", async () => {
  const { cluster, home } = await oneTask();
  await using _ = cluster;
  const fewest = watchFewest(cluster);
  const after = await cluster.changeNode(home, { availability: "drain" });
  assert.equal(cluster.spread("s"), home === "n1" ? "n2:1" : "n1:1");
  assert.equal(fewest(), 1);
  const states = after.tasksOfService("s").map(({ status }) => status.state);
  assert.deepEqual(states.sort(), ["running", "shutdown"]);
});

for (const [order, count] of [
  ["stop-first", 2],
  ["start-first", 3],
] as const) {
  test(`with ${order}, ${count} of 3 replicas run elsewhere while a drained task stops`, async () => {
    await using cluster = await SimulatedCluster.of(["n1", "n2", "n3"]);
    await cluster.createService({
      ...PUBLISHED,
      replicas: 3,
      spec: { updateConfig: { parallelism: 1, order } },
    });
    const fewest = watchFewest(cluster);
    cluster.slow.add("n1");
    await cluster.changeNode("n1", { availability: "drain" });
    assert.equal(cluster.running("s").length, count);
    cluster.slow.clear();
    await cluster.settle();
    assert.deepEqual([cluster.running("s").length, fewest()], [3, count]);
  });
}

for (const [fact, report] of [
  ["unhealthy", { unhealthy: true }],
  ["interrupted", { interrupted: true }],
  ["paused", { findings: { paused: true } }],
] as const) {
  test(`a drained task serves until its successor runs, if the other replica is ${fact}`, async () => {
    await using cluster = await SimulatedCluster.of(["n1", "n2", "n3"]);
    await cluster.createService({ ...PUBLISHED, replicas: 2 });
    const [drained, other] = cluster.running("s");
    assert.ok(drained?.nodeID && other);
    for (const id of ["n1", "n2", "n3"]) cluster.slow.add(id);
    await cluster.store.update((tx) =>
      tx.put("task", { ...other, status: { ...other.status, ...report } }),
    );
    await cluster.changeNode(drained.nodeID, { availability: "drain" });
    assert.equal(cluster.running("s")[0]?.id, drained.id);
  });
}

test("an update and a drain do not stop both replicas in one plan", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2", "n3"]);
  await cluster.createService({ ...PUBLISHED, replicas: 2 });
  const fewest = watchFewest(cluster);
  cluster.pulled.add("v2");
  await cluster.updateService("s", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, containerSpec: { image: "v2" } },
  }));
  await cluster.settle();
  await cluster.store.update((tx) => {
    const next = tx.tasksOfService("s").find(({ status }) => status.state === "preparing");
    const node = tx.get("node", cluster.running("s")[1]?.nodeID ?? "");
    assert.ok(next && node);
    tx.put("task", { ...next, status: { ...next.status, state: "ready" } });
    tx.put("node", { ...node, spec: { ...node.spec, availability: "drain" } });
  });
  await cluster.settle();
  assert.deepEqual([cluster.running("s").length, fewest()], [2, 1]);
});

test("one task keeps serving when a label excludes the node of all replicas", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  await cluster.changeNode("n1", { labels: { zone: "a" } });
  const placement = { constraints: ["node.labels.zone==a"] };
  const task = { containerSpec: { image: "v1" }, placement };
  await cluster.createService({ ...PUBLISHED, replicas: 3, task });
  assert.equal(cluster.spread("s"), "n1:3");
  await cluster.changeNode("n2", { labels: { zone: "a" } });
  const fewest = watchFewest(cluster);
  await cluster.changeNode("n1", { labels: { zone: "b" } });
  assert.equal(cluster.spread("s"), "n2:3");
  assert.equal(fewest(), 1);
});

test("a global service's last task leaves this way when a label moves the service to other nodes", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2", "n3"]);
  await cluster.changeNode("n1", { labels: { edge: "yes" } });
  const placement = { constraints: ["node.labels.edge==yes"] };
  const task = { containerSpec: { image: "v1" }, placement };
  await cluster.createService({ ...PUBLISHED, global: true, task });
  const fewest = watchFewest(cluster);
  await cluster.store.update((tx) => {
    for (const node of tx.list("node")) {
      const labels = node.id === "n1" ? {} : { edge: "yes" };
      tx.put("node", { ...node, spec: { ...node.spec, labels } });
    }
  });
  await cluster.settle();
  assert.deepEqual([cluster.spread("s"), fewest()], ["n2:1 n3:1", 1]);
  cluster.slow.add("n1");
  await cluster.changeNode("n1", { labels: { edge: "yes" } });
  for (const id of ["n2", "n3"]) await cluster.changeNode(id, { availability: "drain" });
  assert.equal(cluster.spread("s"), "n3:1");
  await cluster.advance(HANDOVER_MS_MAX);
  assert.equal(cluster.spread("s"), "", "a drain ends");
});

test("a node with less memory than before keeps its oldest tasks that fit", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2"]);
  await cluster.changeNode("n2", { availability: "pause" });
  const gigabytes = (count: number) => count * 1024 ** 3;
  const resources = { reservations: { memoryBytes: gigabytes(2) } };
  const task = { containerSpec: { image: "v1" }, resources };
  for (const id of ["s", "t"]) await cluster.createService({ id, replicas: 2, task });
  await cluster.changeNode("n2", { availability: "active" });
  await cluster.store.update((tx) => {
    const node = tx.get("node", "n1");
    assert.ok(node?.description);
    const description = { ...node.description, resources: { memoryBytes: gigabytes(5) } };
    tx.put("node", { ...node, description });
  });
  await cluster.settle();
  assert.deepEqual([cluster.spread("s"), cluster.spread("t")], ["n1:2", "n2:2"]);
});

for (const [what, init] of [
  ["has a port of its host", { ports: [makePort({ publishMode: "host" })] }],
  ["publishes nothing", { ports: [] }],
  [
    "keeps data on its host",
    {
      task: {
        containerSpec: {
          image: "v1",
          mounts: [{ type: "volume", source: "data", target: "/data" }],
        },
      },
    },
  ],
] as const) {
  test(`a task that ${what} stops before its successor starts`, async () => {
    await using cluster = await leavingCluster(["n1", "n2"]);
    await cluster.createService({ ...PUBLISHED, ...init } as typeof PUBLISHED);
    const home = cluster.running("s")[0]?.nodeID ?? "";
    const fewest = watchFewest(cluster);
    await cluster.changeNode(home, { availability: "drain" });
    assert.equal(cluster.running("s").length, 1);
    assert.equal(fewest(), 0);
  });
}

/** All tasks are on the second of two nodes, after the first one was drained. Now the second one is drained too. */
async function allOnOne(): Promise<SimulatedCluster> {
  const cluster = await SimulatedCluster.of(["n1", "n2"]);
  await cluster.store.update((tx) => {
    const { spec } = makeNetwork();
    const ipam = { driver: "default", config: [{ subnet: "10.0.1.0/24", gateway: "10.0.1.1" }] };
    const inner = { id: "app", spec: { ...spec, name: "app", ingress: false }, ipam, vni: 4097 };
    tx.put("network", makeNetwork(inner));
  });
  await cluster.changeNode("n1", { availability: "drain" });
  const task = { containerSpec: { image: "v1" }, networks: [{ target: "app" }] };
  await cluster.createService({ id: "s", replicas: 3, task });
  assert.equal(cluster.spread("s"), "n2:3");
  await cluster.changeNode("n1", { availability: "active" });
  return cluster;
}

test("if all tasks have to leave and each can run only once, one continues until another serves", async () => {
  await using cluster = await allOnOne();
  const fewest = watchFewest(cluster);
  await cluster.changeNode("n2", { availability: "drain" });
  assert.deepEqual([cluster.spread("s"), fewest()], ["n1:3", 1]);
});

test("the last task leaves at once if none can replace it", async () => {
  await using cluster = await allOnOne();
  await cluster.changeNode("n1", { availability: "pause" });
  await cluster.changeNode("n2", { availability: "drain" });
  assert.equal(cluster.spread("s"), "");
});

test("the last task of a removed node is replaced with the others", async () => {
  await using cluster = await allOnOne();
  cluster.pulled.add("v1");
  await cluster.store.update((tx) => tx.delete("node", "n2"));
  const wanted = (await cluster.settle()).tasksOfService("s").filter(isWanted);
  assert.equal(wanted.map(({ nodeID }) => nodeID).join(), "n1,n1,n1");
});

test("the last task leaves in the end if its successor never serves", async () => {
  await using cluster = await allOnOne();
  cluster.pulled.add("v1");
  await cluster.changeNode("n2", { availability: "drain" });
  await cluster.advance(PULL_MS_MAX - 1);
  assert.equal(cluster.spread("s"), "n2:1");
  await cluster.advance(1);
  assert.equal(cluster.spread("s"), "");
});

test("a task leaves a drained node if no other node can take it", async () => {
  const { cluster } = await oneTask({}, ["n1"]);
  await using _ = cluster;
  const after = await cluster.changeNode("n1", { availability: "drain" });
  const tasks = after.tasksOfService("s");
  const seen = tasks.map(({ status, desiredState }) => `${status.state}/${desiredState}`);
  assert.deepEqual(seen.sort(), ["pending/running", "shutdown/shutdown"]);
});

test("a failing successor is replaced, and does not keep the drained node busy for ever", async () => {
  const { cluster, home } = await oneTask();
  await using _ = cluster;
  cluster.fates.set("v1", "failed");
  await cluster.changeNode(home, { availability: "drain" });
  const states = () =>
    cluster.store
      .view()
      .tasksOfService("s")
      .map(({ status }) => status.state);
  for (let waitedMs = 0; waitedMs < HANDOVER_MS_MAX; waitedMs += 5_000) {
    assert.equal(cluster.running("s")[0]?.nodeID, home);
    await cluster.advance(5_000);
  }
  assert.ok(states().filter((state) => state === "failed").length > 1, states().join(" "));
  assert.deepEqual(cluster.running("s"), []);
});

test("neither does a successor that never runs", async () => {
  const { cluster, home } = await oneTask();
  await using _ = cluster;
  cluster.fates.set("v1", "ready");
  cluster.turnsMax = 200;
  await cluster.changeNode(home, { availability: "drain" });
  assert.deepEqual(
    cluster.running("s").map(({ nodeID }) => nodeID),
    [home],
    "it serves while it may",
  );
  await cluster.advance(HANDOVER_MS_MAX - 1);
  assert.equal(cluster.running("s").length, 1);
  await cluster.advance(1);
  assert.deepEqual(cluster.running("s"), []);
});

test("a successor with a slow image gets the time for the image and then the usual time", async () => {
  const { cluster, home } = await oneTask();
  await using _ = cluster;
  cluster.pulled.add("v1");
  await cluster.changeNode(home, { availability: "drain" });
  await cluster.advance(5 * HANDOVER_MS_MAX);
  assert.equal(cluster.running("s")[0]?.nodeID, home);
  cluster.pulled.clear();
  await cluster.settle();
  assert.notEqual(cluster.running("s")[0]?.nodeID, home);
  assert.equal(cluster.running("s").length, 1);
});

test("a successor whose own node is drained before it runs is replaced", async () => {
  const { cluster, home } = await oneTask({}, ["n1", "n2", "n3"]);
  await using _ = cluster;
  const successor = () =>
    cluster.store
      .view()
      .tasksOfService("s")
      .find((task) => task.nodeID !== home && task.desiredState === "running");
  const fewest = watchFewest(cluster);
  cluster.fates.set("v1", "starting");
  await cluster.changeNode(home, { availability: "drain" });
  const next = successor()?.nodeID ?? "";
  cluster.fates.delete("v1");
  await cluster.changeNode(next, { availability: "drain" });
  assert.ok(![home, next].includes(cluster.running("s")[0]?.nodeID ?? home));
  assert.equal(cluster.running("s").length, 1);
  assert.equal(fewest(), 1);
});

test("a task that serves in place of an unhealthy one continues until its own successor runs", async () => {
  await using cluster = await SimulatedCluster.of(["n1", "n2", "n3"]);
  const updateConfig = { parallelism: 1, order: "start-first" } as const;
  await cluster.createService({ id: "s", ports: [makePort()], spec: { updateConfig } });
  const [unhealthy] = cluster.running("s");
  for (const id of ["n1", "n2", "n3"]) cluster.slow.add(id);
  await cluster.failHealthCheck(unhealthy?.id ?? "");
  await cluster.updateService("s", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, forceUpdate: 1 },
  }));
  const tasks = (await cluster.settle()).tasksOfService("s");
  const next = tasks.find(({ id }) => id !== unhealthy?.id);
  await cluster.store.update((tx) => {
    const node = tx.get("node", next?.nodeID ?? "");
    assert.ok(next && node);
    tx.put("task", { ...next, status: { ...next.status, state: "running" } });
    tx.put("node", { ...node, spec: { ...node.spec, availability: "drain" } });
  });
  await cluster.settle();
  assert.deepEqual(
    cluster.running("s").map(({ id }) => id),
    [next?.id],
  );
  cluster.slow.clear();
  await cluster.settle();
  const [last, ...others] = cluster.running("s");
  assert.ok(last && others.length === 0 && last.id !== next?.id);
});

test("a node that is active again keeps its running tasks", async () => {
  const { cluster, home } = await oneTask();
  await using _ = cluster;
  cluster.fates.set("v1", "ready");
  cluster.turnsMax = 200;
  await cluster.changeNode(home, { availability: "drain" });
  await cluster.changeNode(home, { availability: "active" });
  cluster.fates.delete("v1");
  cluster.turnsMax = undefined;
  await cluster.settle();
  assert.equal(cluster.spread("s"), `${home}:1`);
});

test("a handover continues after a restart of the manager", async () => {
  const { cluster, home } = await oneTask();
  await using _ = cluster;
  cluster.fates.set("v1", "ready");
  cluster.turnsMax = 200;
  await cluster.changeNode(home, { availability: "drain" });
  await cluster.restart();
  assert.equal(cluster.store.view().tasksOfService("s").length, 2, "no second successor");
  cluster.fates.delete("v1");
  cluster.turnsMax = undefined;
  const fewest = watchFewest(cluster);
  await cluster.settle();
  assert.equal(fewest(), 1);
  assert.notEqual(cluster.running("s")[0]?.nodeID, home);
});

test("after its start, a manager takes no task from a drained node before the nodes have connected", async () => {
  for (const successor of ["ready", "pending"]) {
    const { cluster, home } = await oneTask();
    await using _ = cluster;
    cluster.fates.set("v1", "ready");
    cluster.turnsMax = 200;
    const fewest = watchFewest(cluster);
    if (successor === "pending") await setAll(cluster, "unknown");
    await cluster.changeNode(home, { availability: "drain" });
    await setAll(cluster, "unknown");
    await cluster.restart();
    assert.deepEqual(
      cluster.running("s").map(({ nodeID }) => nodeID),
      [home],
      successor,
    );
    cluster.fates.delete("v1");
    cluster.turnsMax = undefined;
    await setAll(cluster, "ready");
    await cluster.settle();
    assert.equal(fewest(), 1);
    assert.notEqual(cluster.running("s")[0]?.nodeID, home);
  }
});

for (const [what, init] of [
  ["a replicated service", { replicas: 2 }],
  ["a global one", { global: true }],
  ["one with data on its hosts", { ports: [makePort({ publishMode: "host" })] }],
] as const) {
  test(`after a partition between all hosts, the tasks of ${what} continue`, async () => {
    await using cluster = await SimulatedCluster.of(["n1", "n2"]);
    await cluster.createService({ ...PUBLISHED, ...init });
    const ids = () => cluster.running("s").map(({ id }) => id);
    const before = ids();
    await setAll(cluster, "down");
    await cluster.advance(HANDOVER_MS_MAX);
    assert.deepEqual(ids(), []);
    await setAll(cluster, "ready");
    await cluster.settle();
    assert.deepEqual(ids(), before);
    const wanted = cluster.store.view().tasksOfService("s").filter(isWanted);
    assert.equal(wanted.length, before.length, "and nothing more runs");
  });

  test(`tasks of ${what} that ended with their host start again at once when it returns`, async () => {
    await using cluster = await SimulatedCluster.of(["n1"]);
    await cluster.createService({ ...PUBLISHED, ...init });
    const before = cluster.running("s");
    await cluster.changeNode("n1", { state: "down" });
    await cluster.changeNode("n1", { state: "ready" });
    for (const { id } of before) await cluster.endTask(id, "failed");
    const after = cluster.running("s");
    assert.equal(after.length, before.length);
    assert.ok(after.every(({ id }) => before.every((task) => task.id !== id)));
  });
}

test("a task that was stopped with its host starts again, but not if the host returned long ago", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const restartPolicy = { condition: "on-failure" } as const;
  const task = { containerSpec: { image: "v1" }, restartPolicy };
  await cluster.createService({ ...PUBLISHED, global: true, task });
  const running = () => cluster.running("s")[0]?.id ?? "";
  await cluster.changeNode("n1", { state: "down" });
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.endTask(running(), "complete");
  assert.notEqual(running(), "");
  await cluster.changeNode("n1", { state: "down" });
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.advance(60_000);
  await cluster.endTask(running(), "complete");
  assert.equal(running(), "");
});

test("a task that its Engine stopped starts again, even if that is reported before the node returns", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const restartPolicy = { condition: "on-failure" } as const;
  const task = { containerSpec: { image: "v1" }, restartPolicy };
  await cluster.createService({ ...PUBLISHED, global: true, task });
  const before = cluster.running("s")[0]?.id ?? "";
  await cluster.changeNode("n1", { state: "down" });
  await cluster.endTask(before, "complete");
  await cluster.changeNode("n1", { state: "ready" });
  assert.equal(cluster.spread("s"), "n1:1");
});

test("after a reboot, a host keeps the successors of its tasks until it reports their end", async () => {
  const { cluster, home } = await oneTask();
  await using _ = cluster;
  const [before] = cluster.running("s");
  cluster.fates.set("v1", "starting");
  await cluster.changeNode(home, { state: "down" });
  const wanted = () =>
    cluster.store
      .view()
      .tasksOfService("s")
      .filter((task) => isWanted(task) && task.id !== before?.id)
      .map(({ id }) => id);
  const [successor = ""] = wanted();
  await cluster.changeNode(home, { state: "ready" });
  await cluster.endTask(successor, "running");
  assert.deepEqual(wanted(), [successor]);
  await cluster.endTask(before?.id ?? "", "failed");
  assert.deepEqual(wanted(), [successor]);
  await cluster.advance(HANDOVER_MS_MAX);
  assert.deepEqual(wanted(), [successor]);
});

test("after a partition, a host's running tasks end their successors", async () => {
  const { cluster, home } = await oneTask();
  await using _ = cluster;
  const ids = () =>
    cluster.store
      .view()
      .tasksOfService("s")
      .filter(isWanted)
      .map(({ id }) => id);
  const before = ids();
  cluster.fates.set("v1", "starting");
  await cluster.changeNode(home, { state: "down" });
  await cluster.changeNode(home, { state: "ready" });
  assert.equal(ids().length, 2);
  await cluster.advance(5_000);
  assert.deepEqual(ids(), before);
});

test("a host that returns too late finds successors running, and its tasks end", async () => {
  const { cluster, home } = await oneTask();
  await using _ = cluster;
  cluster.fates.set("v1", "ready");
  cluster.turnsMax = 200;
  await cluster.changeNode(home, { state: "down" });
  await cluster.advance(HANDOVER_MS_MAX);
  cluster.fates.delete("v1");
  cluster.turnsMax = undefined;
  await cluster.settle();
  const fewest = watchFewest(cluster);
  await cluster.changeNode(home, { state: "ready" });
  assert.equal(cluster.spread("s"), home === "n1" ? "n2:1" : "n1:1");
  assert.equal(fewest(), 1);
});

for (const [fate, made, isBack] of [
  ["failed", 4, true],
  ["complete", 1, false],
] as const) {
  test(`successors of an absent task that are ${fate} follow their restart policy`, async () => {
    const restartPolicy = { condition: "on-failure", maxAttempts: 3 } as const;
    const { cluster, home } = await oneTask({ restartPolicy });
    await using _ = cluster;
    const [before] = cluster.running("s");
    cluster.fates.set("v1", fate);
    const others = () => cluster.store.view().tasksOfService("s").length - 1;
    await cluster.changeNode(home, { state: "down" });
    assert.equal(others(), fate === "failed" ? 2 : 1, "one, and its successor after the delay");
    for (let attempt = 0; attempt < 6; attempt++) await cluster.advance(5_000);
    assert.equal(others(), made);
    await cluster.changeNode(home, { state: "ready" });
    assert.deepEqual(
      cluster.running("s").map(({ id }) => id),
      isBack ? [before?.id] : [],
    );
    assert.equal(others(), made);
  });
}

test("labels for Weft apply to running tasks at once, and replace none", async () => {
  const { cluster } = await oneTask();
  await using _ = cluster;
  const [before] = cluster.running("s");
  await cluster.updateService("s", (spec) => ({
    ...spec,
    labels: { tier: "web", "weft.drain.timeout": "2m" },
  }));
  await cluster.settle();
  const [after] = cluster.running("s");
  assert.equal(after?.id, before?.id);
  assert.deepEqual(after?.serviceAnnotations.labels, { "weft.drain.timeout": "2m" });
});

test("a node that returns before the replacement runs keeps its task", async () => {
  const { cluster, home } = await oneTask({ containerSpec: { image: "v1" } });
  await using _ = cluster;
  cluster.fates.set("v1", "ready");
  cluster.turnsMax = 200;
  await cluster.changeNode(home, { state: "down" });
  await cluster.advance(HANDOVER_MS_MAX);
  await cluster.changeNode(home, { state: "ready" });
  const fewest = watchFewest(cluster);
  await cluster.advance(20_000);
  cluster.fates.delete("v1");
  cluster.turnsMax = undefined;
  await cluster.settle();
  const [task, ...others] = cluster.running("s");
  assert.deepEqual([task?.nodeID, task?.orchestration?.absence], [home, undefined]);
  assert.deepEqual([others, fewest()], [[], 1]);
});

for (const order of ["stop-first", "start-first"] as const) {
  for (const [how, change] of [
    ["down", { state: "down" }],
    ["drained", { availability: "drain" }],
  ] as const) {
    test(`with ${order}, a task whose only node is ${how} moves when its constraint is removed`, async () => {
      await using cluster = await SimulatedCluster.of(["n1", "n2"]);
      await cluster.createService({
        ...PUBLISHED,
        spec: { updateConfig: { parallelism: 1, order } },
        task: { placement: { constraints: ["node.id==n1"] } },
      });
      await cluster.changeNode("n1", change);
      await cluster.updateService("s", (spec) => ({
        ...spec,
        taskTemplate: { ...spec.taskTemplate, placement: {} },
      }));
      const after = await cluster.settle();
      assert.equal(cluster.spread("s"), "n2:1");
      assert.equal(after.tasksOfService("s").filter(isWanted).length, 1);
    });
  }
}
