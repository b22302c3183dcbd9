import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { UnavailableError } from "../base/errors.ts";
import { ManagerReader } from "./manager-reader.ts";

test("a series of discovery requests shares one connection, which then ends", async () => {
  await using leader = createServer({ keepAliveTimeout: 0 }, (_request, response) =>
    response.end("[]"),
  );
  await once(leader.listen(0, "127.0.0.1"), "listening");
  const connected = once(leader, "connection") as Promise<[Socket]>;
  const called: string[] = [];
  const reader = new ManagerReader(async (addr) => {
    called.push(addr);
    if (addr === "dead") throw new UnavailableError("it does not answer");
    return connect((leader.address() as AddressInfo).port, "127.0.0.1");
  });
  const request = { method: "GET", path: "/weft/discovery/tasks" };
  for (let sent = 0; sent < 10; sent++) {
    assert.equal(await text(await reader.ask(["dead", "leader"], request)), "[]");
    await new Promise((resolve) => process.nextTick(resolve));
  }
  assert.deepEqual(called, ["dead", "leader"]);
  await once((await connected)[0], "close");
  await assert.rejects(reader.ask(["dead"], request), { message: "it does not answer" });
});
