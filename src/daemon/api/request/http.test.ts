import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { sendJson } from "./http.ts";

test("a long list is sent in parts, and is the same JSON", async () => {
  const list = Array.from({ length: 1_001 }, (_, at) => ({ ID: `ü${at}` }));
  await using server = createServer((_, response) => sendJson(response, 200, list));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const answer = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  assert.equal(await answer.text(), `${JSON.stringify(list)}\n`);
  assert.equal(answer.headers.get("content-type"), "application/json");
  assert.equal(answer.headers.get("transfer-encoding"), "chunked");
});
