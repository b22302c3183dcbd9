import assert from "node:assert/strict";
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { Socket as StreamSocket } from "node:net";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { seededRandom } from "../../../base/testing/seeded-random.ts";
import { EngineUpstream, PENDING_MAX } from "./engine-upstream.ts";

/** A resolver like the Engine's that answers on demand. */
class FakeEngineResolver implements AsyncDisposable {
  readonly asked: { readonly data: Buffer; readonly port: number }[] = [];
  #socket: Socket = createSocket("udp4");
  readonly #clients: Socket[] = [];
  readonly clock = new FakeClock();
  readonly upstream = new EngineUpstream({
    sockets: {
      datagrams: async () => {
        const client = createSocket("udp4");
        this.#clients.push(client);
        client.connect(this.#socket.address().port, "127.0.0.1");
        await once(client, "connect");
        return client;
      },
      stream: () => new StreamSocket(),
    },
    clock: this.clock,
    random: seededRandom(1),
  });

  static async create(): Promise<FakeEngineResolver> {
    const engine = new FakeEngineResolver();
    await engine.#listen();
    return engine;
  }

  /** Listens on another port than before, which only new sockets reach. */
  async start(): Promise<void> {
    this.#socket = createSocket("udp4");
    await this.#listen();
  }

  async stop(): Promise<void> {
    this.#socket.close();
    await once(this.#socket, "close");
  }

  async #listen(): Promise<void> {
    this.#socket.on("message", (data, { port }) => this.asked.push({ data, port }));
    this.#socket.bind(0, "127.0.0.1");
    await once(this.#socket, "listening");
  }

  /** Resolves when this many queries have arrived. */
  async received(count: number): Promise<void> {
    while (this.asked.length < count) await once(this.#socket, "message");
  }

  send(data: Buffer, port: number): void {
    this.#socket.send(data, port, "127.0.0.1");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.upstream.close();
    await this.stop();
  }
}

const queryOf = (id: number, text: string) =>
  Buffer.concat([Buffer.from([id >> 8, id & 0xff]), Buffer.from(text)]);

test("each client gets its own answer under its own ID, in any order", async () => {
  await using engine = await FakeEngineResolver.create();
  const first = engine.upstream.exchange(queryOf(7, "first"), "udp");
  const second = engine.upstream.exchange(queryOf(7, "second"), "udp");
  await engine.received(2);
  for (const { data, port } of engine.asked.toReversed()) {
    engine.send(Buffer.from([1]), port);
    engine.send(data, port);
    engine.send(data, port);
  }
  assert.deepEqual(await first, queryOf(7, "first"));
  assert.deepEqual(await second, queryOf(7, "second"));
  assert.notDeepEqual(engine.asked[0]?.data.subarray(0, 2), engine.asked[1]?.data.subarray(0, 2));
});

test("a silent Engine limits waiting time and number of queries", async () => {
  await using engine = await FakeEngineResolver.create();
  const waiting = Array.from({ length: PENDING_MAX }, (_, at) =>
    engine.upstream.exchange(queryOf(at, "slow"), "udp").catch(String),
  );
  const oneMore = engine.upstream.exchange(queryOf(1, "one more"), "udp");
  await assert.rejects(oneMore, /too many names/);
  await engine.received(1);
  engine.clock.advance(9_000);
  engine.clock.advance(2_000);
  assert.ok((await Promise.all(waiting)).every((error) => /is slow/.test(String(error))));
  assert.deepEqual(engine.clock.pending(), []);
  const after = engine.upstream.exchange(queryOf(2, "after"), "udp");
  engine.upstream.close();
  await assert.rejects(after, /has gone/);
});

test("after a restart with live containers, the Engine is reached on its new port", async () => {
  await using engine = await FakeEngineResolver.create();
  const ask = async (text: string) => {
    const answer = engine.upstream.exchange(queryOf(7, text), "udp");
    await engine.received(1);
    for (const { data, port } of engine.asked.splice(0)) engine.send(data, port);
    return await answer;
  };
  assert.deepEqual(await ask("before"), queryOf(7, "before"));
  await engine.stop();
  await assert.rejects(engine.upstream.exchange(queryOf(7, "away"), "udp"), /does not answer/);
  await engine.start();
  assert.deepEqual(await ask("after"), queryOf(7, "after"));
});
