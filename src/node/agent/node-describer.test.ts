import assert from "node:assert/strict";
import { it } from "node:test";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { NodeDescription } from "../../shared/cluster/objects.ts";
import { FakeEngine } from "../engine/testing/fake-engine.ts";
import { type Interfaces } from "../keeper/own-interfaces.ts";
import { FactTable } from "./facts.ts";
import { hostAddresses, NodeDescriber } from "./node-describer.ts";

const ipv4 = (address: string, isLoopback = false) =>
  ({ address, family: "IPv4", isLoopback, cidr: `${address}/24` }) as const;

const HOST: Interfaces = {
  lo: [ipv4("127.0.0.1", true)],
  eth0: [ipv4("192.168.99.100"), { ...ipv4("fe80::1"), family: "IPv6" }],
  docker0: [ipv4("172.17.0.1")],
  weft0: [ipv4("10.0.0.2")],
  wv0123456789ab: [ipv4("10.0.0.3")],
};

it("every IPv4 address is the host's but loopback's and Weft's own", () => {
  assert.deepEqual(hostAddresses(HOST), ["172.17.0.1", "192.168.99.100"]);
});

/** A description has the node's keys, so it waits for them. */
function factsWithKeys(): FactTable {
  const facts = new FactTable();
  facts.set("encryption", { keys: [], sendsWith: 0 });
  return facts;
}

it("the node is described again when an address was added, and only then", async ({ mock }) => {
  const clock = new FakeClock();
  const reported: NodeDescription[] = [];
  const facts = factsWithKeys();
  facts.watch(["description"], () => reported.push(facts.now.description as NodeDescription));
  const engine = new FakeEngine();
  let interfaces = HOST;
  const describer = new NodeDescriber({
    copies: { localVolumes: async () => ({ names: {}, needed: new Set() }) },
    hostname: "n1",
    engine,
    clock,
    log: silentLogger,
    interfaces: () => interfaces,
    facts,
  });
  describer.start();
  assert.equal(facts.now.description, undefined);
  await describer.refresh();
  clock.advance(10_000);
  assert.equal(reported.length, 1);
  interfaces = { ...HOST, eth1: [ipv4("10.1.0.5")] };
  clock.advance(5_000);
  assert.deepEqual(reported.at(-1)?.addresses, ["10.1.0.5", "172.17.0.1", "192.168.99.100"]);
  const withLoki = { engineVersion: "fake", labels: {}, plugins: [{ type: "Log", name: "loki" }] };
  const described = { ...(await engine.describe()), engine: withLoki };
  mock.method(engine, "describe", async () => described);
  clock.advance(300_000);
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(reported.at(-1)?.engine, withLoki, "a plugin that was installed meanwhile");
  await describer.stop();
  assert.deepEqual(clock.pending(), []);
});

it("addresses that cannot be read now are read later", async ({ mock }) => {
  const clock = new FakeClock();
  const interfaces = mock.fn(() => HOST);
  const onChange = mock.fn();
  const facts = factsWithKeys();
  facts.watch(["description"], onChange);
  const describer = new NodeDescriber({
    copies: { localVolumes: async () => ({ names: {}, needed: new Set() }) },
    hostname: "n1",
    engine: new FakeEngine(),
    clock,
    log: silentLogger,
    interfaces,
    facts,
  });
  describer.start();
  await describer.refresh();
  interfaces.mock.mockImplementationOnce(() => {
    throw new Error("uv_interface_addresses returned Unknown system error 24");
  });
  clock.advance(5_000);
  interfaces.mock.mockImplementation(() => ({ ...HOST, eth1: [ipv4("10.1.0.5")] }));
  clock.advance(5_000);
  assert.equal(onChange.mock.callCount(), 2);
  await describer.stop();
});

it("the host's interfaces are read after an event about a link, and once a minute", async ({
  mock,
}) => {
  const clock = new FakeClock();
  const interfaces = mock.fn(() => HOST);
  const datapath = { linkEvents: 0 };
  const describer = new NodeDescriber({
    copies: { localVolumes: async () => ({ names: {}, needed: new Set() }) },
    hostname: "n1",
    engine: new FakeEngine(),
    clock,
    log: silentLogger,
    interfaces,
    datapath,
    facts: factsWithKeys(),
  });
  describer.start();
  await describer.refresh();
  const readsIn = (ms: number) => {
    interfaces.mock.resetCalls();
    clock.advance(ms);
    return interfaces.mock.callCount();
  };
  assert.equal(readsIn(55_000), 0);
  datapath.linkEvents = 1;
  assert.equal(readsIn(5_000), 1);
  assert.equal(readsIn(55_000), 0);
  assert.equal(readsIn(5_000), 1);
  await describer.stop();
});

it("an Engine that lists its containers and does not describe itself yet is asked again", async ({
  mock,
}) => {
  const clock = new FakeClock();
  const engine = new FakeEngine();
  const onChange = mock.fn();
  const facts = factsWithKeys();
  facts.watch(["description"], onChange);
  const describer = new NodeDescriber({
    copies: { localVolumes: async () => ({ names: {}, needed: new Set() }) },
    hostname: "n1",
    engine,
    clock,
    log: silentLogger,
    facts,
    interfaces: () => HOST,
  });
  engine.setAvailable(false);
  await assert.rejects(describer.refresh());
  engine.setAvailable(true);
  clock.advance(5_000);
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(onChange.mock.callCount(), 1);
  await describer.stop();
});
