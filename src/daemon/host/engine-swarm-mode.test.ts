import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeEngineSocket } from "../../node/engine/testing/fake-engine-socket.ts";
import { checkEngine } from "./engine-swarm-mode.ts";

const IN_SWARM_MODE = /is in swarm mode itself/;

test("an Engine that has its swarm state in a ping is not asked for /info", async () => {
  await using engine = await FakeEngineSocket.serve((_, response) => response.end("{}"));
  engine.pingHeaders.set("Swarm", "inactive");
  await checkEngine(engine.client, engine.socketPath);
  for (const state of ["active/worker", "active/manager", "pending", "locked", "error"]) {
    engine.pingHeaders.set("Swarm", state);
    await assert.rejects(checkEngine(engine.client, engine.socketPath), IN_SWARM_MODE);
  }
  assert.deepEqual(engine.asked, []);
});

test("an older Engine in swarm mode is refused too", async () => {
  const Swarm = { LocalNodeState: "inactive" };
  await using engine = await FakeEngineSocket.serve((_, response) =>
    response.end(JSON.stringify({ Swarm })),
  );
  await checkEngine(engine.client, engine.socketPath);
  Swarm.LocalNodeState = "active";
  await assert.rejects(checkEngine(engine.client, engine.socketPath), IN_SWARM_MODE);
});
