import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { test } from "node:test";
import { readBody, sendError, sendJson } from "./http.ts";

test("a long list is sent in parts, and is the same JSON", async () => {
  const list = Array.from({ length: 1_001 }, (_, at) => ({ ID: `ü${at}` }));
  await using server = createServer((_, response) => sendJson(response, 200, list));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const answer = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  assert.equal(await answer.text(), `${JSON.stringify(list)}\n`);
  assert.equal(answer.headers.get("content-type"), "application/json");
  assert.equal(answer.headers.get("transfer-encoding"), "chunked");
});

test("a client that sends all of a too large body before it reads gets the refusal", async () => {
  await using server = createServer((request, response) => {
    readBody(request, response).catch((error: unknown) => sendError(response, error));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1").pause();
  // The sockets' buffers cannot hold the rest of this body.
  const body = Buffer.alloc(32 * 1024 * 1024);
  client.write(`POST / HTTP/1.1\r\nHost: weft\r\nContent-Length: ${body.length}\r\n\r\n`);
  client.end(body);
  await once(client, "finish");
  assert.match(Buffer.concat(await client.toArray()).toString(), /^HTTP\/1.1 400 .*4 MiB/s);
});
