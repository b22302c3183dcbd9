import assert from "node:assert/strict";
import { mock } from "node:test";
import { delay } from "../../../../src/base/clock.ts";
import { UnavailableError } from "../../../../src/base/errors.ts";
import { NodeEventHandler } from "../../../../src/daemon/life/node-events.ts";
import type { KnownManager } from "../../../../src/daemon/life/running-node.ts";
import { LeaderRole } from "../../../../src/daemon/manager/leader-role.ts";
import { growCluster } from "../../../../src/manager/etcd/testing/test-manager.ts";
import { withDirectory } from "../../../../src/manager/etcd/testing/with-etcd.ts";
import { DriverStore } from "../../../../src/manager/store/driver-store.ts";
import type { Cluster } from "../cluster.ts";
import { etcdOn } from "../etcd/program.ts";
import { test } from "../etcd/simulated.ts";
import type { SimNode } from "../node.ts";
import { type Inspected, update } from "../operations/operation.ts";
import { VOLUMES } from "../operations/specs.ts";
import { scenario } from "../scenario.ts";
import { currentProcess } from "../world/process.ts";

scenario(
  "a node follows only the last of several quick changes of its role",
  { nodes: 2, managers: 1 },
  async ({ cluster, converge }) => {
    const [first = assert.fail(), second = assert.fail()] = cluster.nodes;
    for (const role of ["manager", "worker", "manager"])
      await setRole(cluster, first, second, role);
    await converge();
    assert.equal(cluster.managers.length, 2);
  },
);

scenario(
  "a node that is demoted while it waits for its admission ends as a worker",
  { nodes: 4, managers: 2 },
  async ({ cluster, converge }) => {
    const { world } = cluster;
    const [leader = assert.fail(), , slow = assert.fail(), waiting = assert.fail()] = cluster.nodes;
    await setRole(cluster, leader, slow, "manager");
    await world.sleep(10);
    // The next admission waits until this node has a vote.
    slow.daemon?.pause();
    for (const role of ["manager", "worker"]) {
      await world.sleep(1_500);
      await setRole(cluster, leader, waiting, role);
    }
    slow.daemon?.resume();
    await world.sleep(5_000);
    await converge();
  },
);

scenario(
  "a slow manager does not undo the promotion that follows its demotion",
  { nodes: 3, managers: 3 },
  async ({ cluster, converge }) => {
    await converge();
    const [leader = assert.fail(), , slow = assert.fail()] = cluster.nodes;
    slow.daemon?.pause();
    await setRole(cluster, leader, slow, "worker");
    await cluster.world.sleep(200);
    slow.daemon?.resume();
    // It receives the demotion, and its answer comes after the promotion.
    await cluster.world.sleep(0.1);
    slow.daemon?.pause();
    await setRole(cluster, leader, slow, "manager");
    slow.daemon?.resume();
    await cluster.world.sleep(2_000);
    await converge();
    assert.equal(cluster.managers.length, 3);
  },
);

scenario(
  "a manager that was demoted and promoted while it was cut off joins again",
  { nodes: 3, managers: 3 },
  async ({ cluster, converge }) => {
    await converge();
    const { world } = cluster;
    const [leader = assert.fail(), other = assert.fail(), away = assert.fail()] = cluster.nodes;
    const ends = [leader, other].flatMap(({ host }) => [
      world.network.cut(host, away.host),
      world.network.cut(away.host, host),
    ]);
    for (const role of ["worker", "manager"]) {
      await world.sleep(5_000);
      await setRole(cluster, leader, away, role);
    }
    for (const end of ends) end();
    await converge();
    assert.equal(cluster.managers.length, 3);
  },
);

scenario(
  "a manager that was demoted during a cut of over a minute becomes a worker, if it meets a follower first",
  { nodes: 3, managers: 3 },
  async ({ cluster, converge }) => {
    await converge();
    const { world, leader = assert.fail() } = cluster;
    // Without a leader, a manager's own port names the next node in the order of the IDs.
    const ring = cluster.nodes.toSorted((a, b) => (a.nodeID < b.nodeID ? -1 : 1));
    const [away = assert.fail(), follower = assert.fail()] = [...ring, ...ring].slice(
      ring.indexOf(leader) + 1,
    );
    const ends = [follower, leader].map(({ host }) =>
      world.network.impair(away.host, host, { loss: 1 }),
    );
    await world.sleep(5_000);
    await setRole(cluster, leader, away, "worker");
    await world.sleep(50_000);
    for (const end of ends) {
      await world.sleep(10_000);
      end();
    }
    // One attempt may still time out. Three more follow, each after 5 s at most.
    await world.sleep(21_000);
    assert.equal(away.weft?.life.running?.state.role, "worker");
    await converge();
  },
);

scenario(
  "a write gets its answer from a leader that stalls after its handover",
  { nodes: 3, managers: 3 },
  async ({ cluster, converge }) => {
    await converge();
    const { world, nodes } = cluster;
    const [leader = assert.fail(), ...others] = nodes;
    const handingOver = leader.daemon?.call(() => leader.weft?.life.running?.manager?.handOver());
    // The other managers still know the former leader, and their writes reach it while it does not run.
    const writes = others.map((node) =>
      cluster.ask(node, "POST", "/configs/create", { Name: node.name, Data: "eA==" }),
    );
    while (cluster.leader === leader) await world.sleep(0.1);
    leader.daemon?.pause();
    world.at(3_000, () => leader.daemon?.resume());
    await Promise.all([handingOver, ...writes]);
    assert.equal(cluster.objects?.list("config").length, 2);
  },
);

scenario(
  "a manager keeps its vote if an outdated list of managers lacks it",
  { nodes: 3, managers: 3 },
  async ({ cluster, converge }) => {
    await converge();
    const [, , node = assert.fail()] = cluster.nodes;
    const members = etcdOn(node.host)?.replica.state.members;
    const onManagers = Reflect.get(NodeEventHandler.prototype, "onManagers");
    // Each list lacks the node from its next session on, as those of a leader that was deposed before the promotion.
    const outdated = mock.method(
      NodeEventHandler.prototype,
      "onManagers",
      function (this: NodeEventHandler, ...[managers, foundAt]: Parameters<typeof onManagers>) {
        const isKept = ({ nodeID }: KnownManager) =>
          currentProcess() !== node.daemon || nodeID !== node.nodeID;
        onManagers.call(this, managers.filter(isKept), foundAt);
      },
    );
    try {
      await cluster.leader?.daemon?.call(() =>
        cluster.leader?.weft?.life.running?.manager?.handOver(),
      );
      await cluster.world.sleep(8_000);
    } finally {
      outdated.mock.restore();
    }
    assert.ok(outdated.mock.callCount() > 0);
    assert.deepEqual(etcdOn(node.host)?.replica.state.members, members);
  },
);

test("a node that asks twice within a second is admitted, although etcd would give it the same ID", () =>
  withDirectory(async (directory) => {
    const [first = assert.fail()] = await growCluster(directory, ["a"]);
    for (let count = 0; count < 3; count++) {
      assert.deepEqual(await first.membership.admit("b"), ["a", "b"]);
    }
    await first.stop();
  }));

for (const [role, managers] of [
  ["manager", 3],
  ["worker", 2],
] as const) {
  scenario(
    `a ${role} finds the cluster after all managers that it knew were demoted`,
    { nodes: 5, managers },
    async ({ cluster, converge }) => {
      await converge();
      const { network } = cluster.world;
      const [first = assert.fail(), second = assert.fail(), away = assert.fail()] = cluster.nodes;
      const heir = cluster.nodes[3] ?? assert.fail();
      const cuts = cluster.nodes
        .filter((node) => node !== away)
        .flatMap(({ host }) => [
          network.impair(host, away.host, { loss: 1 }),
          network.impair(away.host, host, { loss: 1 }),
        ]);
      await cluster.world.sleep(5_000);
      await setRole(cluster, first, away, "worker");
      await cluster.world.sleep(5_000);
      await setRole(cluster, first, heir, "manager");
      for (const node of [second, first]) {
        await cluster.world.sleep(5_000);
        await setRole(cluster, heir, node, "worker");
      }
      await cluster.world.sleep(5_000);
      for (const restore of cuts) restore();
      await cluster.world.sleep(30_000);
      const { Status } = await cluster.ask<{ Status: { State: string } }>(
        heir,
        "GET",
        `/nodes/${away.nodeID}`,
      );
      assert.equal(Status.State, "ready");
      await converge();
    },
  );
}

scenario(
  "a manager that stops during its return to SQLite does not begin to lead again",
  { nodes: 2, managers: 2 },
  async ({ cluster, converge }) => {
    await converge();
    const { node, manager, backend } = await deposedWhileShrinking(cluster);
    assert.equal(await node.stopDaemon(), undefined);
    assert.deepEqual([manager.replicated, backend.mayWrite], [undefined, false]);
    node.startDaemon();
    await converge();
  },
);

scenario(
  "a manager starts again if it fails to lead after its return to SQLite",
  { nodes: 2, managers: 2 },
  async ({ cluster, converge }) => {
    await converge();
    const { node, manager } = await deposedWhileShrinking(cluster);
    let hasFailed = false;
    const failing = mock.method(LeaderRole.prototype, "start", async (): Promise<void> => {
      if (manager.replicated !== undefined) throw new UnavailableError("etcd is slow");
      failing.mock.restore();
      hasFailed = true;
      throw new UnavailableError("the disk is full");
    });
    await cluster.world.sleep(20_000);
    failing.mock.restore();
    assert.ok(hasFailed);
    assert.ok(node.weft?.life.running?.manager !== manager, "it runs without its control loops");
    await converge();
  },
);

/** Demotes the second manager. The first one loses the leadership, and its move to SQLite ends 5 s later. */
async function deposedWhileShrinking(cluster: Cluster) {
  const { world } = cluster;
  const [node = assert.fail(), other = assert.fail()] = cluster.nodes;
  const manager = node.weft?.life.running?.manager ?? assert.fail();
  const backend = manager.backend ?? assert.fail();
  let isCopied = false;
  // The move ends late, so that etcd's failure and the stop both come before that.
  const slowMove = mock.method(
    DriverStore.prototype,
    "moveTo",
    async function (this: DriverStore, ...args: Parameters<DriverStore["moveTo"]>): Promise<void> {
      slowMove.mock.restore();
      await this.moveTo(...args);
      isCopied = true;
      await delay(currentProcess().clock, "slow move", 15_000);
    },
  );
  await setRole(cluster, node, other, "worker");
  for (let turn = 0; turn < 600 && !isCopied; turn++) await world.sleep(100);
  const etcd = etcdOn(node.host) ?? assert.fail();
  etcd.process.pause();
  await world.sleep(10_000);
  etcd.process.resume();
  assert.deepEqual([isCopied, backend.mayWrite], [true, false]);
  return { node, manager, backend };
}

async function setRole(cluster: Cluster, at: SimNode, { nodeID }: SimNode, Role: string) {
  const path = `/nodes/${nodeID}`;
  const { Version, Spec } = await cluster.ask<Inspected<object>>(at, "GET", path);
  await cluster.ask(at, "POST", `${path}/update?version=${Version.Index}`, { ...Spec, Role });
}

scenario(
  "an update that began before all nodes had connected stops the task that has its volume",
  { nodes: 2, managers: 1 },
  async ({ cluster, random, converge }) => {
    const [manager = assert.fail(), worker = assert.fail()] = cluster.nodes;
    await update<object>(cluster, random, `/nodes/${worker.nodeID}`, (spec) => ({
      ...spec,
      Availability: "drain",
    }));
    const Mounts = [{ Type: "cluster", Source: VOLUMES[0], Target: "/data" }];
    const specWith = (Image: string) => ({
      Name: "ledger1",
      TaskTemplate: { ContainerSpec: { Image, Mounts } },
    });
    await cluster.ask(manager, "POST", "/services/create", specWith("quick:latest"));
    await converge();
    worker.daemon?.pause();
    await manager.stopDaemon();
    manager.startDaemon();
    await cluster.world.sleep(500);
    await update<object>(cluster, random, "/services/ledger1", () => specWith("checked:latest"));
    await cluster.world.sleep(500);
    worker.daemon?.resume();
    await converge();
    assert.deepEqual(
      cluster.programs.map(({ config }) => config.image),
      ["checked:latest"],
    );
  },
);
