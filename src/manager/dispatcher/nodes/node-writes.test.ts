import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeID } from "../../../base/ids.ts";
import {
  makeCluster,
  makeClusterSpec,
  makeNode,
} from "../../../shared/cluster/testing/factories.ts";
import { expectedNodeLabel } from "../../store/records/expected-nodes.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { setNodeReachable } from "./node-writes.ts";

test("a manager's address follows its host, unless another one is configured", async () => {
  const id = "n1" as NodeID;
  for (const [stored, now] of [
    ["[2001:db8:1::9]:2400", "[2001:db8:2::9]:2400"],
    ["203.0.113.7:2377", "203.0.113.7:2377"],
  ] as const) {
    const store = createMemoryStore();
    const managerStatus = { leader: true, reachability: "reachable", addr: stored } as const;
    await store.update((tx) => {
      tx.put("node", makeNode({ id, addr: "2001:db8:1::9", managerStatus }));
    });
    await setNodeReachable(store, id, { addresses: { addr: "2001:db8:2::9" } });
    assert.equal(store.view().get("node", id)?.managerStatus?.addr, now);
    await setNodeReachable(store, id);
    assert.equal(store.view().get("node", id)?.managerStatus?.addr, now);
    await store.close();
  }
});

test("gives a host that joins the labels that are kept for it, in the write that makes it ready", async () => {
  const store = createMemoryStore();
  const labels = Object.fromEntries([
    expectedNodeLabel("n2", { labels: { disk: "ssd" }, availability: "pause" }),
    ["mine", "stays"],
  ]);
  const { description, ...joined } = makeNode({ id: "n2", hostname: "n2", state: "unknown" });
  await store.update((tx) => {
    tx.put("cluster", makeCluster({ spec: makeClusterSpec({ labels }) }));
    tx.put("node", joined);
  });
  await setNodeReachable(store, "n2", description === undefined ? {} : { description });
  const node = store.view().get("node", "n2");
  assert.equal(node?.status.state, "ready");
  assert.deepEqual(node?.spec.labels, { disk: "ssd" });
  assert.equal(node?.spec.availability, "pause");
  assert.deepEqual(store.view().list("cluster")[0]?.spec.labels, { mine: "stays" });
});
