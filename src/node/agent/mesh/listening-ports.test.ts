import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Server } from "node:net";
import { test } from "node:test";
import { listeningPorts } from "./listening-ports.ts";

const portOf = (server: Server) => (server.address() as { port: number }).port;

test("finds listening ports, also on a single address, and not those of connections", async () => {
  // More than the kernel returns in one read.
  const servers = Array.from({ length: 300 }, () => createServer().listen(0, "127.0.0.1"));
  const anywhere = createServer().listen(0);
  await Promise.all([...servers, anywhere].map((server) => once(server, "listening")));
  const client = connect(portOf(anywhere), "127.0.0.1");
  await once(client, "connect");
  const found = await listeningPorts();
  for (const server of [...servers, anywhere]) assert.ok(found?.has(portOf(server)));
  assert.equal(found?.has(client.localPort ?? 0), false);
  client.destroy();
  for (const server of [...servers, anywhere]) server.close();
});
