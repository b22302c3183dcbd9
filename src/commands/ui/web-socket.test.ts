import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { createServer } from "../../base/net/node-http.ts";
import { acceptWebSocket, closeWebSocket, sendMessage } from "./web-socket.ts";

test("a client gets messages at the bounds of each form of length, and a clean end", async () => {
  // JSON adds two quotes, and "ü" has two bytes.
  const texts = [125, 126, 65_535, 65_536, 3_000_000].map((bytes) => `ü${"x".repeat(bytes - 4)}`);
  await using server = createServer().on("upgrade", ({ headers }, socket) => {
    acceptWebSocket(socket, headers["sec-websocket-key"] ?? "");
    for (const text of texts) sendMessage(socket, text);
    closeWebSocket(socket);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const received: unknown[] = [];
  client.onmessage = ({ data }) => received.push(JSON.parse(data));
  const [{ wasClean }] = await once(client, "close");
  assert.deepEqual(received, texts);
  assert.equal(wasClean, true);
});
