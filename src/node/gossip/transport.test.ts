import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import type { Duplex } from "node:stream";
import { test } from "node:test";
import type { Address } from "./address.ts";
import { MemoryNetwork } from "./testing/memory-network.ts";
import { transportContract } from "./testing/transport-contract.ts";
import { INBOUND_STREAMS_MAX } from "./transport.ts";
import { SocketTransport } from "./transport-socket.ts";

const network = new MemoryNetwork();
let next = 1;
transportContract("memory", () => network.transport({ host: `10.0.0.${next++}`, port: 7_946 }));
transportContract("IPv4 sockets", () => new SocketTransport({ host: "127.0.0.1", port: 0 }));
transportContract("IPv6 sockets", () => new SocketTransport({ host: "::1", port: 0 }));

test("the error names a port that is in use", async () => {
  const handlers = { onPacket() {}, onStream() {}, onError() {} };
  const first = new SocketTransport({ host: "127.0.0.1", port: 0 });
  await first.start(handlers);
  const second = new SocketTransport(first.address);
  await assert.rejects(
    second.start(handlers),
    new RegExp(`cannot listen on 127.0.0.1:${first.address.port} for gossip: .*EADDRINUSE`),
  );
  await first.stop();
});

test("silent connections do not keep members out", async () => {
  const streams: Duplex[] = [];
  const received = {
    onPacket() {},
    onError() {},
    onStream: (_: Address, one: Duplex) => void streams.push(one),
  };
  const transport = new SocketTransport({ host: "127.0.0.1", port: 0 });
  await transport.start(received);
  const idle = Array.from({ length: INBOUND_STREAMS_MAX + 1 }, () => connect(transport.address));
  await Promise.all(idle.map((socket) => once(socket, "connect")));
  const cutOff = Promise.race(idle.map((socket) => once(socket.resume(), "close")));
  await cutOff;
  assert.equal(streams.at(-1)?.destroyed, false);
  assert.equal(streams.length, INBOUND_STREAMS_MAX + 1);
  for (const socket of idle) socket.destroy();
  await transport.stop();
});
