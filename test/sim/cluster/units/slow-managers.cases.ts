/** "While most managers run, a command is slow, and does not fail." The writers also find a command that is applied twice. */
import assert from "node:assert/strict";
import { NO_LEADER_MESSAGE } from "../../../../src/shared/cluster/not-leader.ts";
import type { Cluster } from "../cluster.ts";
import { whileWriting } from "../managers/writers.ts";
import type { SimNode } from "../node.ts";
import { scenario } from "../scenario.ts";
import { fork } from "../world/chance.ts";

const THREE = { nodes: 3, managers: 3 };
const PAUSE_MS = { min: 5, max: 1_000 };

const all = ({ managers }: Cluster) => managers;
const leading = ({ managers, leader }: Cluster) => managers.filter((node) => node === leader);
const following = ({ managers, leader }: Cluster) => managers.filter((node) => node !== leader);

/** With 15 s, etcd itself gives up each request before it has applied it. */
const DISKS = [
  ["all managers", all, 2_000],
  ["all managers", all, 15_000],
  ["the leader", leading, 10_000],
  ["the followers", following, 3_000],
] as const;

for (const [who, choose, syncMs] of DISKS) {
  scenario(`no write fails while a sync of ${who} takes ${syncMs} ms`, THREE, async (stage) => {
    const { cluster, converge } = stage;
    await converge();
    const disks = choose(cluster).map(({ host }) => host.disk);
    const failures = await writing(cluster, async () => {
      for (const disk of disks) disk.delayMs += syncMs;
      await cluster.world.sleep(80_000);
      for (const disk of disks) disk.delayMs -= syncMs;
    });
    assert.deepEqual(failures, []);
    await converge();
  });
}

scenario("no write fails while the leader pauses for up to 12 s", THREE, async (stage) => {
  const { cluster, converge } = stage;
  for (const pauseMs of [2_000, 5_000, 12_000]) {
    await converge();
    const [leader = assert.fail()] = leading(cluster);
    // The pause then meets a write whose result is open.
    for (const { host } of cluster.managers) host.disk.delayMs = 500;
    const failures = await writing(cluster, async () => {
      await cluster.world.sleep(3_000);
      leader.host.pause();
      await cluster.world.sleep(pauseMs);
      leader.host.resume();
    });
    assert.deepEqual(failures, []);
  }
});

scenario(
  "a write whose leader pauses for longer says that it may be made",
  THREE,
  async (stage) => {
    const { cluster, converge } = stage;
    await converge();
    const [[leader = assert.fail()], [other = assert.fail()]] = [
      leading(cluster),
      following(cluster),
    ];
    for (const { host } of cluster.managers) host.disk.delayMs = 500;
    const write = timeWrite(cluster, other, "open");
    await cluster.world.sleep(100);
    leader.host.pause();
    const { message } = await write;
    assert.match(
      message,
      /answer was lost: it was silent for 15 s.* The change may have been made/,
    );
    leader.host.resume();
    await converge();
  },
);

for (const [role, choose] of [
  ["the leader", leading],
  ["a follower", following],
] as const) {
  scenario(`${role} without a majority says so within 10 s`, THREE, async (stage) => {
    const { cluster, converge } = stage;
    await converge();
    const [last = assert.fail()] = choose(cluster);
    for (const node of cluster.managers.filter((other) => other !== last)) node.powerOff();
    for (const name of ["first", "second"]) {
      const { message, ms } = await timeWrite(cluster, last, name);
      assert.equal(message, NO_LEADER_MESSAGE);
      assert.ok(ms < 10_000, `${ms} ms`);
    }
  });
}

scenario("the nodes reach a new leader within 3 s of its election", THREE, async (stage) => {
  const { cluster, converge } = stage;
  for (let round = 0; round < 4; round++) {
    await converge();
    // A session that has lasted starts with short pauses.
    await cluster.world.sleep(10_000);
    const [lost = assert.fail()] = leading(cluster);
    lost.powerOff();
    while (cluster.leader === undefined) await cluster.world.sleep(100);
    await cluster.world.sleep(3_000);
    for (const { name, weft } of cluster.nodes.filter((node) => node !== lost))
      assert.ok(weft?.life.running?.member.hasSession, name);
    lost.powerOn();
  }
});

scenario("a write to disks that hang ends after a minute, and names them", THREE, async (stage) => {
  const { cluster, converge } = stage;
  await converge();
  for (const { host } of cluster.managers) host.disk.delayMs += 100_000;
  const [leader = assert.fail()] = leading(cluster);
  const { message, ms } = await timeWrite(cluster, leader, "late");
  assert.match(message, /^most managers run, .* Check their load, disks and network/);
  assert.ok(ms < 65_000, `${ms} ms`);
});

function writing(cluster: Cluster, work: () => Promise<void>): Promise<readonly string[]> {
  const random = fork(cluster.world.random);
  return whileWriting({ cluster, random, nodes: cluster.managers, pauseMs: PAUSE_MS }, work);
}

async function timeWrite(cluster: Cluster, node: SimNode, name: string) {
  const askedAt = cluster.world.now;
  const config = { Name: name, Data: "eA==" };
  const { body } = await cluster.api<{ message: string }>(node, "POST", "/configs/create", config);
  return { message: body.message, ms: cluster.world.now - askedAt };
}
