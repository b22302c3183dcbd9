import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { test } from "node:test";
import { createLogger, silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { seededRandom } from "../../base/testing/seeded-random.ts";
import { GossipNode, type GossipNodeInit } from "./gossip-node.ts";
import { Keyring } from "./keyring.ts";
import { LOCAL_TIMINGS } from "./testing/local-timings.ts";
import { MemoryNetwork } from "./testing/memory-network.ts";
import type { Transport } from "./transport.ts";
import { SocketTransport } from "./transport-socket.ts";

const key = (letter: string) => Buffer.alloc(16, letter);

class Cluster {
  readonly nodes: GossipNode[] = [];
  readonly #make: () => Transport;
  readonly lines: string[] = [];
  constructor(make: () => Transport) {
    this.#make = make;
  }
  async add(node: string, init: Partial<GossipNodeInit> = {}): Promise<GossipNode> {
    const components = {
      transport: this.#make(),
      clock: pacedClock,
      random: seededRandom(this.nodes.length),
      log: createLogger({ write: (line) => void this.lines.push(line) }),
    };
    const member = new GossipNode(components, { node, timings: LOCAL_TIMINGS, ...init });
    await member.start();
    this.nodes.push(member);
    return member;
  }
  async [Symbol.asyncDispose](): Promise<void> {
    for (const node of this.nodes) await node.stop();
  }
}

/** Resolves once `observer` sees `node` in `state`, by its change events. */
async function until(observer: GossipNode, node: string, state: string): Promise<void> {
  const signal = AbortSignal.timeout(120_000);
  while (observer.member(node)?.state !== state) await once(observer, "change", { signal });
}

const memory = () => {
  const network = new MemoryNetwork();
  let next = 1;
  return () => network.transport({ host: `10.0.0.${next++}`, port: 7_946 });
};
const sockets = () => () => new SocketTransport({ host: "127.0.0.1", port: 0 });

for (const [name, transports] of Object.entries({ memory, sockets })) {
  for (const sealed of [false, true]) {
    const ring = () => (sealed ? { keyring: new Keyring(key("a")) } : {});
    test(`three over ${name}, ${sealed ? "encrypted" : "unencrypted"}: join, broadcast, crash, return, leave`, async () => {
      await using cluster = new Cluster(transports());
      const received: string[] = [];
      const application = {
        onAnnouncement: (payload: Buffer) => void received.push(payload.toString()),
        state: () => Buffer.from("everything"),
        onState: (state: Buffer) => void received.push(state.toString()),
      };
      const n1 = await cluster.add("n1", { ...ring(), application });
      const n2 = await cluster.add("n2", { ...ring(), meta: Buffer.from("role=worker") });
      const n3 = await cluster.add("n3", ring());
      n2.join([n1.address]);
      n3.join([n1.address]);
      await Promise.all([until(n1, "n2", "alive"), until(n2, "n3", "alive")]);
      await until(n3, "n2", "alive");
      assert.equal(n3.member("n2")?.meta.toString(), "role=worker");

      n2.broadcast("greeting", Buffer.from("hello"));
      assert.ok(n1.members().length === 3);

      await n3.stop();
      await Promise.all([until(n1, "n3", "dead"), until(n2, "n3", "dead")]);
      const again = await cluster.add("n3", ring());
      again.join([n1.address]);
      await until(n2, "n3", "alive");
      await n2.leave();
      await until(n1, "n2", "left");
      assert.ok(received.includes("hello"));
      assert.equal(n1.counters.undecodable + n1.counters.unsealed, 0);
    });
  }
}

test("packets with another key are dropped, counted, logged once, and a problem only from a node", async () => {
  await using cluster = new Cluster(memory());
  const n1 = await cluster.add("n1", { keyring: new Keyring(key("a")) });
  const outsider = await cluster.add("n2", { keyring: new Keyring(key("b")) });
  const refused = new Promise<void>((resolve) => {
    const check = () => (n1.counters.unsealed >= 5 ? resolve() : setImmediate(check));
    check();
  });
  for (let each = 0; each < 5; each++) outsider.join([n1.address]);
  await refused;
  assert.equal(n1.members().length, 1);
  const lines = cluster.lines.filter((line) =>
    line.includes("no installed gossip key decrypts it"),
  );
  assert.equal(lines.length, 1);
  assert.deepEqual(n1.peerProblems(), [], "a host outside the cluster is no problem");
  assert.deepEqual(n1.undecryptableHosts(), [outsider.address.host]);
  n1.updateAddresses(new Map([["n2", outsider.address]]));
  const [found] = n1.peerProblems();
  assert.deepEqual([found?.kind, found?.host], ["key", outsider.address.host]);
  assert.ok((found?.packets ?? 0) >= 5);
});

test("a member that only TCP reaches stays alive, and its closed UDP port is reported until a packet passes", async () => {
  const network = new MemoryNetwork();
  let next = 1;
  await using cluster = new Cluster(() =>
    network.transport({ host: `10.0.0.${next++}`, port: 7_946 }),
  );
  const n1 = await cluster.add("n1");
  const n2 = await cluster.add("n2");
  n2.join([n1.address]);
  await until(n1, "n2", "alive");
  const isClosed = () =>
    n1.peerProblems().some(({ kind, host }) => kind === "udp" && host === "10.0.0.2");
  /** Waits for a condition while either all packets arrive or none, and keeps it so afterwards. */
  const whilePackets = (arrive: boolean, isSo: () => boolean) =>
    new Promise<void>((resolve) => {
      network.packetPasses = () => {
        if (isSo()) resolve();
        return arrive;
      };
    });
  await whilePackets(false, isClosed);
  assert.equal(n1.member("n2")?.state, "alive");
  // A member that does not answer at all for a moment has no new problem, and the known one remains.
  network.passes = () => false;
  await until(n1, "n2", "suspect");
  assert.ok(isClosed());
  network.passes = () => true;
  await until(n1, "n2", "alive");
  await whilePackets(false, isClosed);
  await whilePackets(true, () => !isClosed());
});

test("connections of an exchange are closed, with and without an answer", async () => {
  const signals: AbortSignal[] = [];
  class WatchedTransport extends SocketTransport {
    override dial(...[to, signal]: Parameters<SocketTransport["dial"]>) {
      signals.push(signal);
      return super.dial(to, signal);
    }
  }
  const [n1, n2] = ["n1", "n2"].map((node) => {
    const transport = new WatchedTransport({ host: "127.0.0.1", port: 0 });
    // With a fake clock nothing happens by itself.
    const around = { clock: new FakeClock(), random: seededRandom(1), log: silentLogger };
    return new GossipNode({ transport, ...around }, { node });
  }) as [GossipNode, GossipNode];
  await Promise.all([n1.start(), n2.start()]);
  n1.join([n2.address]);
  while (n1.counters.exchanges === 0) await new Promise((resolve) => setImmediate(resolve));
  await n2.stop();
  n1.exchange("n2");
  while (n1.counters.exchangesFailed === 0) await new Promise((resolve) => setImmediate(resolve));
  // Node.js keeps a signal that may still abort, with all its listeners.
  const listening = signals.map((signal) => getEventListeners(signal, "abort").length);
  await n1.stop();
  assert.deepEqual(listening, [0, 0]);
});

test("invalid packets change nothing and are counted", async () => {
  await using cluster = new Cluster(sockets());
  const n1 = await cluster.add("n1");
  const rude = new SocketTransport({ host: "127.0.0.1", port: 0 });
  await rude.start({ onPacket() {}, onStream() {}, onError() {} });
  const stream = await rude.dial(n1.address, new AbortController().signal);
  const closed = once(stream, "close");
  stream.resume().write(Buffer.alloc(4_096, 0xc1));
  await closed;
  assert.equal(n1.counters.undecodable, 1);
  const n2 = await cluster.add("n2");
  for (let byte = 0; byte < 256; byte++) rude.send(n1.address, Buffer.alloc(40, byte));
  n2.join([n1.address]);
  await until(n1, "n2", "alive");
  await rude.stop();
});

test("packets from a thousand forged addresses are counted, without a thousand log lines", async () => {
  const network = new MemoryNetwork();
  await using cluster = new Cluster(() => network.transport({ host: "10.0.0.1", port: 7_946 }));
  const n1 = await cluster.add("n1", { keyring: new Keyring(key("a")) });
  const at = network.at(n1.address, n1.address);
  for (let each = 0; each < 1_000; each++) {
    at?.onPacket({ host: `10.9.${each >> 8}.${each & 0xff}`, port: 7_946 }, Buffer.alloc(60, each));
  }
  assert.equal(n1.counters.unsealed, 1_000);
  const lines = cluster.lines.filter((line) =>
    line.includes("dropped gossip that cannot be decoded"),
  );
  assert.equal(lines.length, 256);
});

test("a member that has not started has no members and does nothing", async () => {
  const transport = new MemoryNetwork().transport({ host: "10.0.0.1", port: 7_946 });
  const components = { transport, clock: pacedClock, random: seededRandom(1), log: silentLogger };
  const node = new GossipNode(components, { node: "n1" });
  node.join([{ host: "10.0.0.2", port: 7_946 }]);
  node.broadcast("key", Buffer.alloc(1));
  await node.leave();
  assert.deepEqual(node.members(), []);
  await node.stop();
});

test("a member answers a request of megabytes, and one without such an application closes the connection", async () => {
  await using cluster = new Cluster(sockets());
  const keyring = new Keyring(key("a"));
  const application = {
    onAnnouncement: () => {},
    state: () => Buffer.alloc(0),
    onState: () => {},
    onRequest: async (payload: Buffer) => Buffer.concat([payload, Buffer.from("!")]),
  };
  const n1 = await cluster.add("n1", { keyring, application });
  const n2 = await cluster.add("n2", { keyring });
  n2.join([n1.address]);
  await Promise.all([until(n1, "n2", "alive"), until(n2, "n1", "alive")]);
  const large = "x".repeat(4_000_000);
  assert.ok((await n2.request("n1", Buffer.from(large))).toString() === `${large}!`);
  await assert.rejects(n1.request("n2", Buffer.from("x")), /the connection/);
  await assert.rejects(n1.request("n3", Buffer.from("x")), /node n3 does not answer gossip/);
});
