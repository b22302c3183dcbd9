/** A node that goes silent, and one that comes back, over real connections: a host behind a cable that is pulled. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { UnavailableError } from "../../../base/errors.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { CuttableProxy } from "../../../daemon/testing/cuttable-proxy.ts";
import {
  describeHost,
  endpointState,
  eventually,
  type LoopbackAgent,
  LoopbackCluster,
  publish,
} from "../../../daemon/testing/loopback-cluster.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { makeClusterSpec, makeNode } from "../../../shared/cluster/testing/factories.ts";

/** Beats of 0.2 s, silence judged after 0.45 s. */
const FAST = { spec: makeClusterSpec({ dispatcher: { heartbeatPeriod: 1_000_000_000 } }) };

test("a node behind a cut cable is down after its grace period and ready after the repair, and keeps its tasks", async () => {
  await using cluster = await LoopbackCluster.start({ cluster: FAST });
  using cable = new CuttableProxy(cluster.addr);
  const managers = [await cable.lay()];
  const agent = cluster.startAgentWith(await cluster.join("n1"), { managers });
  const nodeIs = (state: Node["status"]["state"]) => () => {
    const node = cluster.store.view().get("node", agent.nodeID);
    return node?.status.state === state && node;
  };
  await eventually("ready", nodeIs("ready"));
  await publish(cluster, [agent]);
  cable.cut();
  const down = await eventually("down", nodeIs("down"));
  assert.equal(down.status.message, "heartbeat failure");
  await eventually("the node has noticed too", () =>
    agent.logged.some((line) => line.includes("the manager does not answer")),
  );
  const sent: (string | undefined)[] = [];
  const onMesh = agent.onMesh.bind(agent);
  agent.onMesh = (mesh) => {
    onMesh(mesh);
    sent.push(endpointState(agent));
  };
  const { store, dispatcher } = cluster;
  const update = store.update.bind(store);
  const { promise: written, resolve: write } = Promise.withResolvers<void>();
  store.update = (change) => written.then(() => update(change));
  cable.restore();
  await eventually("session", () => dispatcher.sessions === 1);
  // The answer comes after all earlier frames of the session.
  await dispatcher.setGossipKeys([]);
  write();
  const ready = await eventually("ready again", nodeIs("ready"));
  assert.equal(ready.status.message, undefined);
  await eventually("the mesh", () => sent.length > 0);
  await eventually("its task to get clients", () => sent.includes("live"));
  assert.deepEqual(
    [...new Set(sent)],
    ["draining", "live"],
    "without the task it would reset its own clients",
  );
});

for (const restarts of [false, true])
  test(`after a cut between a manager${restarts ? ", started again meanwhile," : ""} and its nodes, the first that returns gets a mesh with the others`, async () => {
    let isThere = true;
    // The manager probes only nodes that fell silent at the same time. With this clock they do.
    const clock = new FakeClock(Date.now());
    const answers = () => isThere;
    await using cluster = await LoopbackCluster.start({ cluster: FAST, clock, answers });
    using first = new CuttableProxy(cluster.addr);
    using second = new CuttableProxy(cluster.addr);
    const cables = [first, second];
    const laid = cables.map(async (cable, index) => {
      const managers = [await cable.lay()];
      return cluster.startAgentWith(await cluster.join(`n${index + 1}`), { managers });
    });
    const [one, two] = (await Promise.all(laid)) as [LoopbackAgent, LoopbackAgent];
    const states = () =>
      [one, two].map(({ nodeID }) => cluster.store.view().get("node", nodeID)?.status.state);
    await publish(cluster, [one, two]);
    isThere = false;
    for (const cable of cables) cable.cut();
    clock.advance(1_000);
    await eventually("suspected", () => states().every((state) => state === "unknown"));
    if (restarts) {
      await cluster.stopManager();
      await cluster.startManager();
    }
    isThere = true;
    two.mesh = undefined;
    second.restore();
    await eventually("its first mesh", () => two.mesh !== undefined);
    assert.equal(endpointState(two), "live");
    assert.deepEqual(states(), ["unknown", "ready"]);
  });

test("a node that was down for its Engine, and is gone when the manager restarts, gets a heartbeat failure", async () => {
  await using cluster = await LoopbackCluster.start({ cluster: FAST });
  const agent = await cluster.startAgent("n1");
  const message = () => cluster.store.view().get("node", agent.nodeID)?.status.message;
  await eventually("session", () => agent.mesh !== undefined);
  const runtimeProblem = "its container runtime is away: no answer";
  agent.session.reportDescription({ ...describeHost("n1"), runtimeProblem });
  await eventually("down", () => message() === runtimeProblem);
  await cluster.stopManager();
  await agent.session.stop();
  await cluster.startManager();
  await eventually("found silent", () => message()?.startsWith("heartbeat failure"));
});

test("a session that is replaced by a newer one of the same node does not take it down with it", async () => {
  await using cluster = await LoopbackCluster.start({ cluster: FAST });
  const certificates = await cluster.join("n1");
  const old = cluster.startAgentWith(certificates, {});
  await eventually("session", () => old.mesh !== undefined);
  const fresh = cluster.startAgentWith(certificates, {});
  await eventually("session", () => fresh.mesh !== undefined);
  await eventually("the old one was cut", () =>
    old.logged.some((line) => line.includes("session lost")),
  );
  await old.session.stop();
  const { nodeID } = fresh;
  await eventually("and the node is there", () => {
    return cluster.store.view().get("node", nodeID)?.status.state === "ready";
  });
});

test("a daemon that ends does not cost its tasks while they answer; when they do not, node and endpoints go", async () => {
  let isThere = true;
  await using cluster = await LoopbackCluster.start({ cluster: FAST, answers: () => isThere });
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  await publish(cluster, [one, two]);
  await one.session.stop();
  const status = () => cluster.store.view().get("node", one.nodeID)?.status;
  await eventually("in doubt", () => status()?.state === "unknown");
  assert.equal(status()?.message, "the node's daemon does not answer, its host does");
  assert.equal(endpointState(two), "live");
  isThere = false;
  await eventually("down", () => status()?.state === "down");
  await eventually("gone from the mesh", () => endpointState(two) === undefined);
});

test("a node that dies and one that leaves while the disk is full are down once there is space", async () => {
  await using cluster = await LoopbackCluster.start({ cluster: FAST });
  const agents = [await cluster.startAgent("n1"), await cluster.startAgent("n2")] as const;
  const states = () =>
    agents.map(({ nodeID }) => cluster.store.view().get("node", nodeID)?.status.state);
  await eventually("both ready", () => states().every((state) => state === "ready"));
  const { store } = cluster;
  const update = store.update.bind(store);
  store.update = () => Promise.reject(new UnavailableError("the disk is full, make room"));
  await agents[0].session.stop();
  await agents[1].session.leave();
  await eventually("judged", () =>
    cluster.logged.some((line) => line.includes("node does not answer")),
  );
  store.update = update;
  await eventually("both down", () => states().every((state) => state === "down"));
});

test("an elected manager keeps the nodes' states, and the only manager does not after a restart", async () => {
  await using cluster = await LoopbackCluster.start({ clock: new FakeClock() });
  const state = () => cluster.store.view().get("node", "n1")?.status.state;
  await cluster.store.update((tx) => tx.put("node", makeNode({ id: "n1" })));
  for (const isElected of [true, false]) {
    await cluster.stopManager();
    await cluster.startManager({ isElected });
    assert.equal(state(), isElected ? "ready" : "unknown");
  }
});

test("a daemon that stays away keeps its serving tasks, also when the manager restarts", async () => {
  await using cluster = await LoopbackCluster.start({ cluster: FAST, answers: () => true });
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  await publish(cluster, [one, two]);
  await one.session.stop();
  const status = () => cluster.store.view().get("node", one.nodeID)?.status;
  await eventually("unattended", () => status()?.lostTasks !== undefined);
  await cluster.stopManager();
  await cluster.startManager();
  assert.partialDeepStrictEqual(status(), { state: "unknown", lostTasks: [] });
  assert.equal(endpointState(two), "live");
  cluster.startAgentWith(one.certificates, {});
  await eventually("ready", () => status()?.state === "ready");
  assert.equal(status()?.lostTasks, undefined);
});
