import assert from "node:assert/strict";
import { createSocket, type RemoteInfo, type Socket } from "node:dgram";
import { once } from "node:events";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { BoundSocket } from "./binder.ts";
import { OpenFiles } from "./open-files.ts";
import { adoptUDP, bindUDP, UDP_IDLE_MS } from "./udp-port.ts";

/**
 * A reserved port without its IPv4 socket, so that a test server can use the same port at 127.0.0.1. On a real
 * host the kernel's rules forward packets from there.
 */
class Rig implements AsyncDisposable {
  readonly clock = new FakeClock();
  readonly files = new OpenFiles(8);
  readonly server: Socket;
  readonly held: BoundSocket;
  readonly port: number;
  readonly #clients: Socket[] = [];

  private constructor(server: Socket, front: Socket) {
    this.server = server;
    this.port = server.address().port;
    const components = { clock: this.clock, files: this.files };
    this.held = adoptUDP(this.port, front, components);
  }

  static async create(): Promise<Rig> {
    const server = createSocket("udp4");
    server.bind(0, "127.0.0.1");
    await once(server, "listening");
    const front = createSocket({ type: "udp6", ipv6Only: true });
    front.bind(server.address().port, "::1");
    await once(front, "listening");
    return new Rig(server, front);
  }

  client(): Socket {
    const socket = createSocket("udp6");
    this.#clients.push(socket);
    return socket;
  }

  /** Resolves with the client port that the server sees, after its answer has arrived. */
  async ask(client: Socket, text: string): Promise<number> {
    client.send(text, this.port, "::1");
    const [data, from] = (await once(this.server, "message")) as [Buffer, RemoteInfo];
    this.server.send(data, from.port, from.address);
    const [answer, source] = (await once(client, "message")) as [Buffer, RemoteInfo];
    assert.equal(answer.toString(), text);
    assert.deepEqual([source.address, source.port], ["::1", this.port]);
    return from.port;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.held.close();
    for (const socket of [...this.#clients, this.server]) socket.close();
  }
}

test("each client has its own socket, and answers come from the address that it used", async () => {
  await using rig = await Rig.create();
  const [first, second] = [rig.client(), rig.client()];
  const firstSeen = await rig.ask(first, "one");
  const secondSeen = await rig.ask(second, "two");
  assert.notEqual(firstSeen, secondSeen);
  assert.equal(await rig.ask(first, "three"), firstSeen);
});

test("a datagram from port 0 is forwarded, and no answer is sent", async () => {
  await using rig = await Rig.create();
  const front = rig.held.socket as Socket;
  front.emit("message", Buffer.from("log"), { address: "::1", port: 0, family: "IPv6", size: 3 });
  const [data, from] = (await once(rig.server, "message")) as [Buffer, RemoteInfo];
  assert.equal(data.toString(), "log");
  rig.server.send("noted", from.port, from.address);
  await rig.ask(rig.client(), "one");
});

test("an idle client is forgotten, an active one is not", async () => {
  await using rig = await Rig.create();
  const [silent, speaking] = [rig.client(), rig.client()];
  const before = await rig.ask(silent, "one");
  rig.clock.advance(UDP_IDLE_MS / 2);
  const kept = await rig.ask(speaking, "two");
  rig.clock.advance(UDP_IDLE_MS / 2 + 5_000);
  assert.equal(await rig.ask(speaking, "three"), kept);
  assert.notEqual(await rig.ask(silent, "four"), before);
  rig.clock.advance(2 * UDP_IDLE_MS);
  assert.deepEqual(rig.clock.pending(), [], "no client is left to check");
});

test("without a free file, a new client replaces the one that was idle longest", async () => {
  await using rig = await Rig.create();
  const [first, second] = [rig.client(), rig.client()];
  rig.files.opened(5);
  const before = await rig.ask(first, "one");
  assert.equal(rig.files.allow(1), false);
  await rig.ask(second, "two");
  assert.notEqual(await rig.ask(first, "three"), before);
  rig.clock.advance(2 * UDP_IDLE_MS);
  assert.deepEqual([rig.files.allow(1), rig.files.allow(2)], [true, false]);
});

test("a program keeps its port even if it has set SO_REUSEADDR, as name servers do", async () => {
  await using program = createSocket({ type: "udp4", reuseAddr: true });
  await once(program.bind(0, "127.0.0.1"), "listening");
  const components = { clock: new FakeClock(), files: new OpenFiles(8) };
  const reserving = bindUDP(program.address().port, "127.0.0.1", components);
  await assert.rejects(
    reserving.then((taken) => taken.close()),
    { code: "EADDRINUSE" },
  );
});
