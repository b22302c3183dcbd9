/** Nodes over the API. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Node } from "../../../shared/cluster/objects.ts";
import { makeNode } from "../../../shared/cluster/testing/factories.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { NODE_ID } from "../testing/fake-manager.ts";
import { testApi, textOf } from "../testing/test-api.ts";

const api = testApi();
const { get, list, post, refusal } = api;

describe("nodes", () => {
  it("are listed by role, name and label, and updated only from their current version", async () => {
    await api.backend.store.update((tx) =>
      tx.put("node", makeNode({ id: "n2", hostname: "n2", labels: { zone: "east" } })),
    );
    const found = async (filters: string) =>
      (await list(`/nodes?filters=${filters}`)).map((node) => node["ID"]);
    assert.deepEqual(await found('{"role":["worker"]}'), ["n2"]);
    assert.deepEqual(await found('{"node.label":["zone=east"]}'), ["n2"]);
    assert.deepEqual(await found('{"name":["n1"]}'), [NODE_ID]);
    assert.deepEqual(await found('{"membership":["pending"]}'), []);
    const { Version: version, Spec: spec } = await get("/nodes/n2");
    const drained = { ...(spec as object), Availability: "drain" };
    const update = `/nodes/n2/update?version=${textOf(version?.["Index"])}`;
    // A report of the node does not count as a change of its spec.
    await api.backend.store.update((tx) => {
      const node = tx.get("node", "n2") as Node;
      tx.put("node", { ...node, status: { ...node.status, message: "busy" } });
    });
    await post(update, drained);
    assert.equal((await get("/nodes/n2"))["Spec"]?.["Availability"], "drain");
    assert.deepEqual(await refusal(update, { method: "POST", body: JSON.stringify(drained) }), [
      500,
      "rpc error: code = Unknown desc = update out of sequence",
    ]);
  });

  it("are removed only when they are down, or by force", async () => {
    await api.backend.store.update((tx) => tx.put("node", makeNode({ id: "n2" })));
    const [status, message] = await refusal("/nodes/n2", { method: "DELETE" });
    assert.deepEqual(
      [status, message],
      [400, "rpc error: code = FailedPrecondition desc = node n2 is not down and can't be removed"],
    );
    await api.backend.store.update((tx) => {
      const node = tx.get("node", "n2") ?? assert.fail();
      tx.put("node", { ...node, status: { ...node.status, state: "unknown" } });
    });
    assert.deepEqual(await refusal("/nodes/n2", { method: "DELETE" }), [status, message]);
    assert.equal((await ask(api.host, "/nodes/n2?force=1", { method: "DELETE" })).status, 200);
    assert.equal(api.backend.store.view().get("node", "n2"), undefined);
  });
});
