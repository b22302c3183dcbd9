/** The promise "no lost request" over real sessions: a task gets its stop request only when no node sends it new connections. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import {
  endpointState,
  eventually,
  type LoopbackAgent,
  LoopbackCluster,
  publish,
} from "../../daemon/testing/loopback-cluster.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { makeTask } from "../../shared/cluster/testing/factories.ts";

const desiredState = (agent: LoopbackAgent) => agent.tasks[0]?.task.desiredState;

/** A later change that reaches the node first shows that the order to stop is delayed, not just late. */
async function isDelayed(cluster: LoopbackCluster, agent: LoopbackAgent): Promise<void> {
  await cluster.store.update((tx) => {
    tx.put("task", makeTask({ id: "marker", nodeID: agent.nodeID, state: "assigned" }));
  });
  await eventually("marker", () => agent.tasks.length === 2);
  assert.equal(desiredState(agent), "running");
}

async function stop(cluster: LoopbackCluster, task: Task): Promise<void> {
  await cluster.store.update((tx) => tx.put("task", { ...task, desiredState: "shutdown" }));
}

for (const [which, changed] of [
  ["that must stop", (task: Task): Task => ({ ...task, desiredState: "shutdown" })],
  [
    "that is unhealthy",
    (task: Task): Task => ({ ...task, status: { ...task.status, unhealthy: true } }),
  ],
] as const)
  test(`a task ${which} gets its order to stop when the slowest node has confirmed, not before`, async () => {
    await using cluster = await LoopbackCluster.start();
    const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
    const task = await publish(cluster, [one, two]);
    two.applies = false;
    await cluster.store.update((tx) => tx.put("task", changed(task)));
    for (const agent of [one, two]) {
      await eventually("draining", () => endpointState(agent) === "draining");
    }
    await isDelayed(cluster, one);
    two.session.reportApplied(two.mesh?.revision ?? 0);
    await eventually("ordered to stop", () => desiredState(one) === "shutdown");
  });

test("a task that is called off before it may start does not start while that is confirmed", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  const running = await publish(cluster, [one, two]);
  const task: Task = {
    ...running,
    id: "t2" as Task["id"],
    desiredState: "ready",
    networksAttachments: running.networksAttachments.map((attachment) => ({
      ...attachment,
      addresses: ["10.255.0.10/16"],
    })),
    status: { ...running.status, state: "ready" },
  };
  const desired = () => one.tasks.find((each) => each.task.id === task.id)?.task.desiredState;
  await cluster.store.update((tx) => tx.put("task", task));
  await eventually("prepared", () => desired() === "ready" && endpointState(two) === "live");
  two.applies = false;
  await stop(cluster, task);
  await cluster.store.update((tx) => {
    tx.put("task", makeTask({ id: "marker", nodeID: one.nodeID, state: "assigned" }));
  });
  await eventually("marker", () => one.tasks.length === 3);
  assert.equal(desired(), "ready");
  two.session.reportApplied(two.mesh?.revision ?? 0);
  await eventually("ordered to stop", () => desired() === "shutdown");
});

test("the last task that serves keeps its traffic until its node reports that it is renewed", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  const task = await publish(cluster, [one, two]);
  const next = { ...task, id: "t2" as Task["id"], networksAttachments: [] };
  await cluster.store.update((tx) => {
    tx.put("task", { ...next, desiredState: "ready", status: { ...task.status, state: "ready" } });
    tx.put("task", { ...task, desiredState: "shutdown" });
  });
  const sent = () => one.tasks.find((each) => each.task.id === task.id);
  await eventually("last", () => sent()?.isLast === true);
  assert.deepEqual([sent()?.task.desiredState, endpointState(two)], ["running", "live"]);
  one.session.reportStatus({ taskID: task.id, status: { ...task.status, renewed: true } });
  await eventually("draining", () => endpointState(two) === "draining");
  await eventually("ordered to stop", () => sent()?.task.desiredState === "shutdown");
  assert.equal(sent()?.isLast, undefined);
});

for (const change of ["does not change", "changes before that", "changes after that"])
  test(`no order to stop is taken back when the other tasks have to stop too, and the leader ${change}`, async () => {
    await using cluster = await LoopbackCluster.start();
    const agent = await cluster.startAgent("n1");
    const task = await publish(cluster, [agent]);
    const [network] = task.networksAttachments;
    assert.ok(network);
    const other = {
      ...task,
      id: "t2" as Task["id"],
      networksAttachments: [{ ...network, addresses: ["10.255.0.10/16"] }],
    };
    const next = { ...task, id: "t3" as Task["id"], networksAttachments: [] };
    await cluster.store.update((tx) => {
      tx.put("task", other);
      tx.put("task", {
        ...next,
        desiredState: "ready",
        status: { ...task.status, state: "ready" },
      });
    });
    await stop(cluster, task);
    const sent = (id: string) => agent.tasks.find((each) => each.task.id === id);
    await eventually("ordered to stop", () => sent("t1")?.task.desiredState === "shutdown");
    if (change !== "changes before that") await stop(cluster, other);
    if (change !== "does not change") {
      agent.applies = false;
      await cluster.stopManager();
      const sets = agent.taskSets;
      await cluster.startManager();
      await eventually("a new set", () => agent.taskSets > sets);
    }
    if (change === "changes before that") await stop(cluster, other);
    await eventually("the last", () => sent("t2")?.isLast === true);
    const states = agent.mesh?.networks[0]?.services[0]?.endpoints.map(({ taskID, state }) => [
      taskID,
      state,
    ]);
    assert.deepEqual(states, [
      ["t1", "draining"],
      ["t2", "live"],
    ]);
  });

for (const end of ["the store accepts it", "its network is removed"])
  test(`a task whose release is refused gets no order to stop until ${end}`, async () => {
    await using cluster = await LoopbackCluster.start();
    const agent = await cluster.startAgent("n1");
    const task = await publish(cluster, [agent]);
    const update = cluster.store.update.bind(cluster.store);
    let refusals = 0;
    cluster.store.update = (write) =>
      update((tx) => {
        const result = write(tx);
        if (tx.get("task", task.id)?.isReleased !== true) return result;
        refusals += 1;
        throw new Error("the disk is full");
      });
    await stop(cluster, task);
    await eventually("a refused write", () => refusals > 0);
    await isDelayed(cluster, agent);
    if (end === "the store accepts it") cluster.store.update = update;
    else await update((tx) => tx.delete("network", task.networksAttachments[0]?.network.id ?? ""));
    await eventually("ordered to stop", () => desiredState(agent) === "shutdown");
  });

test("a task that got no connections even before it had to stop is recorded as released too", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const running = await publish(cluster, [agent]);
  const task: Task = { ...running, status: { ...running.status, interrupted: true } };
  const other = { ...task, id: "t2" as Task["id"], networksAttachments: [] };
  await cluster.store.update((tx) => {
    for (const each of [task, other]) tx.put("task", each);
  });
  await eventually("draining", () => endpointState(agent) === "draining");
  await stop(cluster, task);
  await eventually("ordered to stop", () => desiredState(agent) === "shutdown");
  assert.equal(cluster.store.view().get("task", task.id)?.isReleased, true);
});

test("a node that went away is not waited for", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  const task = await publish(cluster, [one, two]);
  two.applies = false;
  await stop(cluster, task);
  await eventually("draining", () => endpointState(two) === "draining");
  await two.session.stop();
  await eventually("ordered to stop", () => desiredState(one) === "shutdown");
});

test("a manager that has just started waits for the nodes to be back, and for what they confirm then", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  const task = await publish(cluster, [one, two]);
  two.applies = false;
  await stop(cluster, task);
  await eventually("draining", () => endpointState(one) === "draining");
  await cluster.stopManager();
  const sets = one.taskSets;
  const update = cluster.store.update.bind(cluster.store);
  // Others hear of what it writes as it starts, before it goes on itself.
  cluster.store.update = (write) => update(write).then((value) => setImmediate(value));
  await cluster.startManager();
  await eventually("a new set", () => one.taskSets > sets);
  await eventually("both back", () => cluster.dispatcher.sessions === 2);
  await isDelayed(cluster, one);
  two.session.reportApplied(two.mesh?.revision ?? 0);
  await eventually("ordered to stop", () => desiredState(one) === "shutdown");
});

test("a node whose daemon restarts is waited for", async () => {
  await using cluster = await LoopbackCluster.start({ answers: () => true });
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  const task = await publish(cluster, [one, two]);
  await two.session.stop();
  await eventually("gone", () => cluster.dispatcher.sessions === 1);
  await stop(cluster, task);
  await eventually("draining", () => endpointState(one) === "draining");
  await isDelayed(cluster, one);
  const back = cluster.startAgentWith(two.certificates, {});
  await eventually("ordered to stop", () => desiredState(one) === "shutdown");
  assert.equal(endpointState(back), "draining");
});

test("a task without published ports is ordered to stop at once", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  await publish(cluster, [one, two]);
  for (const agent of [one, two]) agent.applies = false;
  const quiet = makeTask({ id: "quiet", nodeID: one.nodeID });
  await cluster.store.update((tx) => tx.put("task", quiet));
  await stop(cluster, quiet);
  await eventually("the assignment", () =>
    one.tasks.some(({ task }) => task.id === "quiet" && task.desiredState === "shutdown"),
  );
});

test("a manager that has just started does not take back an order to stop a task", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  const task = await publish(cluster, [one, two]);
  await stop(cluster, task);
  await eventually("ordered to stop", () => desiredState(one) === "shutdown");
  two.applies = false;
  await cluster.stopManager();
  await cluster.startManager();
  const sets = one.taskSets;
  await eventually("a new set", () => one.taskSets > sets);
  assert.equal(desiredState(one), "shutdown");
});
