import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { seededRandom } from "../../base/testing/seeded-random.ts";
import { GossipNode } from "./gossip-node.ts";
import { MemoryNetwork } from "./testing/memory-network.ts";

/** Twenty members. A firewall drops the first one's connections to the hosts in `closed`, and it has noticed that. */
async function behindFirewall(count: number) {
  const clock = new FakeClock();
  const network = new MemoryNetwork();
  const closed = new Set<string>();
  const dials: string[] = [];
  const nodes = Array.from({ length: 20 }, (_, at) => {
    const host = `10.0.0.${at + 1}`;
    const transport = network.transport({ host, port: 7_946 });
    const dial = transport.dial.bind(transport);
    if (at === 0) {
      transport.dial = (to, signal) => {
        dials.push(to.host);
        if (!closed.has(to.host)) return dial(to, signal);
        return new Promise((_, reject) => signal.addEventListener("abort", reject));
      };
    }
    const components = { transport, clock, random: seededRandom(at), log: silentLogger };
    return new GossipNode(components, { node: host });
  });
  const [first = assert.fail(), ...others] = nodes;
  /** Returns the number of connections that the first member has tried in this time. */
  const pass = async (seconds: number) => {
    dials.length = 0;
    for (let ms = 0; ms < seconds * 1_000; ms += 20) {
      clock.advance(20);
      await setImmediate();
    }
    return dials.length;
  };
  const reported = () => first.peerProblems().map(({ kind, host }) => `${kind} ${host}`);
  for (const node of nodes) await node.start();
  for (const node of others) node.join([first.address]);
  await pass(2);
  for (const { address } of others.slice(0, count)) closed.add(address.host);
  for (const host of [...closed, ...closed]) first.exchange(host);
  await pass(6);
  assert.equal(reported().length, count);
  return { clock, nodes, others, closed, pass, reported };
}

test("the reports of a closed TCP port end within 8 s after all hosts open it, and so do the pings", async () => {
  const { closed, pass, reported } = await behindFirewall(19);
  await pass(2);
  closed.clear();
  await pass(8);
  assert.deepEqual(reported(), []);
  assert.equal(await pass(15), 1, "only the regular exchange");
});

test("a port that stays closed stays reported, and does not hide one that opens", async () => {
  const { closed, pass, reported } = await behindFirewall(2);
  closed.delete("10.0.0.3");
  await pass(15);
  assert.deepEqual(reported(), ["tcp 10.0.0.2"]);
});

test("nineteen closed ports cost no more connections than one", async () => {
  const [one, all] = [await behindFirewall(1), await behindFirewall(19)];
  assert.equal(await all.pass(15), await one.pass(15));
});

test("a member that has left gets no more pings", async () => {
  const { clock, others, pass } = await behindFirewall(1);
  await Promise.all([others[0]?.leave(), pass(8)]);
  assert.ok(!clock.pending().includes("gossip retest"));
  assert.equal(await pass(15), 1, "only the regular exchange");
});

for (const [moment, seconds] of Object.entries({ pause: 0, ping: 2 })) {
  test(`a stop during a ${moment} leaves no timer`, async () => {
    const { clock, nodes, pass } = await behindFirewall(2);
    await pass(seconds);
    for (const node of nodes) await node.stop();
    await setImmediate();
    assert.deepEqual(clock.pending(), []);
  });
}
