import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { createServer } from "../../base/net/node-http.ts";
import { acceptTogether } from "./accept-together.ts";

const CLIENTS = 100;

test("clients that connect at the same time are served in the same few turns", async (context) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-accept-"));
  const path = join(directory, "socket");
  let served = 0;
  const server = createServer((_, response) => {
    served += 1;
    response.end("served");
  }).listen(path);
  context.after(() => {
    server.closeAllConnections();
    server.close();
    rmSync(directory, { recursive: true });
  });
  await once(server, "listening");
  acceptTogether(server);
  const clients = Array.from({ length: CLIENTS }, () => {
    const client = connect(path);
    client.end("GET / HTTP/1.0\r\n\r\n");
    return client;
  });
  let turns = 0;
  for (; served < CLIENTS; turns++) await setImmediate();
  assert.ok(turns < CLIENTS / 4, `${turns} turns`);
  for (const client of clients) {
    const text = Buffer.concat(await client.toArray()).toString();
    assert.match(text, /served$/);
  }
});
