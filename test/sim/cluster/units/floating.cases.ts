/** A floating address in whole clusters: when it moves, how fast, and when it stays. */
import assert from "node:assert/strict";
import type { FloatingAnswer } from "../../../../src/daemon/api/weft/floating-answer.ts";
import type { WhyAnswer } from "../../../../src/daemon/api/weft/why-answer.ts";
import { FLOATING_LABEL } from "../../../../src/shared/cluster/floating-label.ts";
import { holdersOf } from "../checks/floating.ts";
import type { SimNode } from "../node.ts";
import { floatingAddress, moveAddress } from "../operations/floating.ts";
import { setAvailability } from "../operations/nodes.ts";
import { create } from "../operations/services.ts";
import { webSpec } from "../operations/specs.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const WATCH_MS = 10;

/** Creates a service with a floating address, and watches who holds it. */
async function float({ cluster, random }: Stage) {
  const address = floatingAddress(cluster);
  await create(cluster, random, { ...webSpec(1), Labels: { [FLOATING_LABEL]: address } });
  const holders = () => holdersOf(cluster, address);
  /** The holders over this time, without repetitions: as "n1", "n1 n2" or "". */
  async function watch(ms: number): Promise<string[]> {
    const seen: string[] = [];
    for (let left = ms; left >= 0; left -= WATCH_MS) {
      const names = holders().map(({ name }) => name);
      if (seen.at(-1) !== names.join(" ")) seen.push(names.join(" "));
      await cluster.world.sleep(WATCH_MS);
    }
    return seen;
  }
  function holder(): SimNode {
    const [only, ...others] = holders();
    assert.ok(only !== undefined && others.length === 0, `${holders().length} nodes hold it`);
    return only;
  }
  /** Asserts that the address goes to another node during the work, and that some node has it all the time. */
  async function passedOn(work: (from: SimNode) => Promise<unknown>): Promise<void> {
    const before = holder();
    const [seen] = await Promise.all([watch(3_000), work(before)]);
    assert.ok(!seen.includes("") && holder() !== before, seen.join());
  }
  const others = () => cluster.nodes.filter((node) => !holders().includes(node));
  return { address, watch, holder, others, passedOn };
}

function isolate({ cluster }: Stage, { host }: SimNode): () => void {
  const { network } = cluster.world;
  const ends = cluster.nodes
    .filter((other) => other.host !== host)
    .flatMap((other) => [network.cut(host, other.host), network.cut(other.host, host)]);
  return () => {
    for (const end of ends) end();
  };
}

scenario(
  "a floating address stays at a restart, moves within 3 s of a death without a manager, and does not move back",
  { nodes: 4, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { address, watch, holder, others } = await float(stage);
    assert.deepEqual(await watch(3_000), ["", holder().name]);
    const first = holder();
    first.daemon?.kill();
    assert.deepEqual(await watch(6_000), [first.name]);
    const asked = others()[0] as SimNode;
    const { Addresses } = await cluster.ask<FloatingAnswer>(asked, "GET", "/weft/floating");
    assert.equal(Addresses[0]?.Holder?.Hostname, first.name);
    await assert.rejects(moveAddress(cluster, asked, address, asked.name), /does not answer/);
    first.startDaemon();
    assert.deepEqual(await watch(5_000), [first.name]);
    const [manager] = cluster.nodes;
    manager?.daemon?.kill();
    await cluster.world.sleep(5_000);
    first.powerOff();
    assert.deepEqual(await watch(2_700), ["", holder().name]);
    first.powerOn();
    manager?.startDaemon();
    assert.deepEqual(await watch(10_000), [holder().name]);
    for (const { lan } of others()) assert.equal(lan.neighbours.get(address), holder().host);
    await stage.converge();
  },
);

scenario(
  "a move, a drain and a shutdown pass a floating address on without a gap",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const { cluster, random } = stage;
    const { address, watch, holder, others, passedOn } = await float(stage);
    await watch(3_000);
    const [asked, target] = others() as [SimNode, SimNode];
    await passedOn(() => moveAddress(cluster, asked, address, target.name));
    assert.equal(holder(), target);
    await passedOn((node) => setAvailability(cluster, random, node, "drain"));
    await assert.rejects(moveAddress(cluster, asked, address, target.name), /is drained/);
    await passedOn((node) => setAvailability(cluster, random, node, "drain"));
    const last = holder();
    await setAvailability(cluster, random, last, "drain");
    assert.deepEqual(await watch(3_000), [last.name]);
    await passedOn((node) => node.stopDaemon({ isHostStopping: true }));
    last.startDaemon();
    await cluster.world.sleep(3_000);
    for (const node of cluster.nodes) await setAvailability(cluster, random, node, "active");
    await stage.converge();
  },
);

scenario(
  "after a partition the larger side keeps a floating address, and the neighbours learn that",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { address, watch, holder, others } = await float(stage);
    await watch(3_000);
    for (const cutOff of [holder, () => others()[0]]) {
      const node = cutOff() as SimNode;
      const end = isolate(stage, node);
      await cluster.world.sleep(8_000);
      const [kept, ...more] = holdersOf(cluster, address).filter((one) => one !== node);
      assert.deepEqual([holdersOf(cluster, address).length, more], [2, []]);
      end();
      assert.deepEqual((await watch(6_000)).slice(1), [kept?.name]);
      for (const { lan } of others()) assert.equal(lan.neighbours.get(address), kept?.host);
    }
    await stage.converge();
  },
);

scenario(
  "a holder that was cut off for seconds does not take a floating address back",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { address, watch, holder } = await float(stage);
    await watch(3_000);
    for (let cutMs = 3_000; cutMs <= 6_000; cutMs += 500) {
      const away = holder();
      const end = isolate(stage, away);
      await cluster.world.sleep(cutMs);
      const kept = holdersOf(cluster, address).find((one) => one !== away);
      end();
      assert.deepEqual((await watch(5_000)).slice(1), [kept?.name], `after ${cutMs} ms`);
    }
    await stage.converge();
  },
);

scenario(
  "a floating address that another machine uses is reported, and taken when it is free",
  { nodes: 2, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { lan } = cluster.addNode();
    lan.foreign.add(floatingAddress(cluster));
    const { watch, holder, others } = await float(stage);
    const problems = async () => {
      const why = await cluster.ask<WhyAnswer>(cluster.leader as SimNode, "GET", "/weft/why");
      return why.Services.flatMap(({ Causes }) => Causes.map(({ Problem }) => Problem)).join();
    };
    assert.deepEqual(await watch(10_000), [""]);
    assert.match(await problems(), new RegExp(`in use by another machine, .* ${lan.mac}$`));
    lan.foreign.clear();
    assert.deepEqual(await watch(3_000), ["", holder().name]);
    assert.equal(await problems(), "");
    const [first, second] = [holder(), others()[0]];
    first.lan.hasCarrier = false;
    assert.equal((await watch(3_000)).at(-1), second?.name);
    first.lan.hasCarrier = true;
  },
);
