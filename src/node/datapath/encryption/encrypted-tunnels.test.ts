import assert from "node:assert/strict";
import { mock, test } from "node:test";
import * as fc from "fast-check";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { KeyedNode } from "../../../shared/mesh/tunnel-peers.ts";
import { EncryptedTunnels, type OwnKeys } from "./encrypted-tunnels.ts";
import { FakeKeyNetwork } from "./testing/fake-key-kernel.ts";

const ADDRESSES = ["192.168.99.100", "192.168.99.101", "192.168.99.102"];

/** Hosts, and managers that pass on their reports. */
class Cluster {
  readonly #clock = new FakeClock();
  readonly network: FakeKeyNetwork;
  readonly #hosts = new Map<string, EncryptedTunnels>();
  /** What each host reported last, and what the managers know of it. */
  readonly #reported = new Map<string, OwnKeys>();
  readonly #known = new Map<string, OwnKeys>();
  readonly #connected = new Set<string>();
  generation = 1;

  constructor() {
    this.network = new FakeKeyNetwork(
      () => this.#clock.now() / 1_000,
      () => this.#check(),
    );
    for (const address of ADDRESSES) this.#start(address);
  }

  /** Restarts the daemon. The kernel keeps its state. */
  async restart(address: string): Promise<void> {
    this.#reported.set(address, await this.#start(address).left());
  }

  #start(address: string): EncryptedTunnels {
    const kernel = this.#kernels.get(address) ?? this.network.kernel(address);
    this.#kernels.set(address, kernel);
    const log = silentLogger;
    const tunnels = new EncryptedTunnels({ kernel, clock: this.#clock, log });
    this.#hosts.set(address, tunnels);
    return tunnels;
  }
  readonly #kernels = new Map<string, ReturnType<FakeKeyNetwork["kernel"]>>();

  async apply(address: string): Promise<void> {
    const others = ADDRESSES.filter((other) => other !== address).map((other): KeyedNode => {
      const { keys = [], sendsWith = 0 } = this.#known.get(other) ?? {};
      const known = new Map(keys.map(({ generation, publicKey }) => [generation, publicKey]));
      return { nodeID: other, address: other, keys: known, sendsWith, isDown: false };
    });
    const view = { generation: this.generation, address, port: 4789, others };
    const { keys, sendsWith } = (await this.#hosts.get(address)?.apply(view)) ?? assert.fail();
    this.#reported.set(address, { keys, sendsWith });
  }

  report(address: string): void {
    const reported = this.#reported.get(address);
    if (reported !== undefined) this.#known.set(address, reported);
  }

  get isSettled(): boolean {
    return ADDRESSES.every((address) => {
      const { keys = [], sendsWith } = this.#known.get(address) ?? {};
      return keys.length === 1 && sendsWith === this.generation;
    });
  }

  async settle(): Promise<void> {
    const isDone = () => this.isSettled && this.#connected.size === 6;
    for (let round = 0; round < 8 && !isDone(); round++) {
      for (const address of ADDRESSES) await this.apply(address);
      for (const address of ADDRESSES) this.report(address);
    }
    assert.ok(isDone(), "the keys do not settle");
  }

  /** Two hosts that have reached each other once do so after each change of either kernel. */
  #check(): void {
    for (const from of ADDRESSES) {
      for (const to of ADDRESSES) {
        if (from === to) continue;
        const way = `${from} to ${to}`;
        if (this.network.delivers(from, to)) this.#connected.add(way);
        else assert.ok(!this.#connected.has(way), `packets from ${way} are lost`);
      }
    }
  }
}

test("all nodes reach each other, and a change of keys loses no packet", async () => {
  const cluster = new Cluster();
  await cluster.settle();
  for (const generation of [2, 3, 4]) {
    cluster.generation = generation;
    await cluster.settle();
  }
});

test("no order of events loses a packet", async () => {
  const host = fc.constantFrom(...ADDRESSES);
  const event = fc.oneof(
    { weight: 6, arbitrary: fc.record({ kind: fc.constant("apply" as const), host }) },
    { weight: 6, arbitrary: fc.record({ kind: fc.constant("report" as const), host }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("restart" as const), host }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("rotate" as const), host }) },
  );
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 80 }), async (events) => {
      const cluster = new Cluster();
      await cluster.settle();
      for (const { kind, host: address } of events) {
        if (kind === "apply") await cluster.apply(address);
        else if (kind === "report") cluster.report(address);
        else if (kind === "restart") await cluster.restart(address);
        else if (cluster.isSettled) cluster.generation += 1;
      }
      await cluster.settle();
    }),
  );
});

test("a change of the MTU reaches the devices only after keys were applied", async () => {
  const [address = ""] = ADDRESSES;
  const kernel = new FakeKeyNetwork(() => 0).kernel(address);
  // Reading creates the namespace, and fits the devices.
  const read = mock.method(kernel, "read");
  const tunnels = new EncryptedTunnels({ kernel, clock: new FakeClock(), log: silentLogger });
  await tunnels.followMTU();
  assert.equal(read.mock.callCount(), 0);
  await tunnels.apply({ generation: 1, address, port: 4789, others: [] });
  read.mock.resetCalls();
  await tunnels.followMTU();
  assert.equal(read.mock.callCount(), 1);
});
