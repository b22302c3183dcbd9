import assert from "node:assert/strict";
import { it } from "node:test";
import { makeNode, makeService, makeTask } from "../../../../shared/cluster/testing/factories.ts";
import { NODE_ID } from "../../testing/fake-manager.ts";
import { testApi } from "../../testing/test-api.ts";

const api = testApi();
const MOVES = [{ Task: "web.2", From: "n1", To: "n2", State: "planned" }];

async function pile(): Promise<void> {
  await api.backend.store.update((tx) => {
    tx.put("node", makeNode({ hostname: "n2" }));
    tx.put("service", makeService({ id: "s1", name: "web", replicas: 2 }));
    tx.put("service", makeService({ id: "s2", name: "agent", global: true }));
    for (const slot of [1, 2]) tx.put("task", makeTask({ serviceID: "s1", nodeID: NODE_ID, slot }));
  });
}

it("a dry run writes nothing, and shows the moves that a real run stores", async () => {
  await pile();
  const { revision } = api.backend.store.view();
  assert.deepEqual(await api.get("/weft/rebalance/plan"), { ID: "", Moves: MOVES, Staying: [] });
  assert.equal(api.backend.store.view().revision, revision);
  const started = await api.post("/weft/rebalance", {});
  assert.deepEqual(started["Moves"], MOVES);
  assert.deepEqual(await api.get("/weft/rebalance"), started);
});

it("refuses a second rebalancing, and stops the first", async () => {
  await pile();
  await api.post("/weft/rebalance?service=web", {});
  const [status, message] = await api.refusal("/weft/rebalance", { method: "POST" });
  assert.equal(status, 409);
  assert.match(message, /weft rebalance --stop/);
  await api.post("/weft/rebalance/stop", {});
  assert.equal(api.backend.store.view().list("cluster")[0]?.rebalancing?.isStopped, true);
});

it("says why a named service stays, and suggests a name", async () => {
  await pile();
  assert.deepEqual(await api.post("/weft/rebalance?service=agent", {}), {
    ID: "",
    Moves: [],
    Staying: [{ Service: "agent", Reason: "it is a global service" }],
  });
  const [status, message] = await api.refusal("/weft/rebalance/plan?service=agnet");
  assert.equal(status, 404);
  assert.match(message, /agent/);
});

it("refuses a wrong label, and auto where it has no effect", async () => {
  const create = (Labels: object, Mode: object = {}) => {
    const TaskTemplate = { ContainerSpec: { Image: "nginx" } };
    const body = JSON.stringify({ Name: "x", Labels, Mode, TaskTemplate });
    return api.refusal("/services/create", { method: "POST", body });
  };
  assert.match((await create({ "weft.rebalance": "true" }))[1], /none of auto, manual, never/);
  assert.match((await create({ "Weft.Rebalance": "auto" }))[1], /write weft\.rebalance/);
  const global = await create({ "weft.rebalance": "auto" }, { Global: {} });
  assert.match(global[1], /has no effect on a global service or a job/);
});
