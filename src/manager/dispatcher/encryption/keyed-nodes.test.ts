import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeID } from "../../../base/ids.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import {
  describeHost,
  eventually,
  LoopbackCluster,
} from "../../../daemon/testing/loopback-cluster.ts";
import type { DockerNodeState, NodeEncryption } from "../../../shared/cluster/objects.ts";
import { makeCluster, makeNode, makeOverlay } from "../../../shared/cluster/testing/factories.ts";
import type { TunnelKeys } from "../../../shared/protocol/assignment.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { updateTunnelKeys } from "./keyed-nodes.ts";

const keyOf = (text: string) => Buffer.alloc(32, text).toString("base64");

test("nodes get each other's public keys, and those of a removed node are taken back", async () => {
  await using cluster = await LoopbackCluster.start({
    cluster: { tunnelKeys: { generation: 1, changedAt: 0 } },
  });
  await cluster.store.update((tx) =>
    tx.put("network", makeOverlay({ id: "lan", spec: { driverOptions: { encrypted: "" } } })),
  );
  const start = async (name: string) => {
    const agent = await cluster.startAgent(name);
    let received: TunnelKeys | undefined;
    Object.assign(agent, { onTunnelKeys: (keys: TunnelKeys) => void (received = keys) });
    const report = (encryption: NodeEncryption) =>
      agent.session.reportDescription({ ...describeHost(name), encryption });
    const keys = () =>
      Object.fromEntries(
        Array.from(received?.nodes.values() ?? [], (node) => [
          node.nodeID,
          [...node.keys.values()],
        ]),
      );
    return {
      agent,
      report,
      keys,
      nodeID: agent.nodeID,
      generation: () => received?.generation,
    };
  };
  const [one, two, old] = [await start("one"), await start("two"), await start("old")];
  one.report({ keys: [{ generation: 1, publicKey: keyOf("a") }], sendsWith: 1 });
  two.report({ keys: [{ generation: 1, publicKey: keyOf("b") }], sendsWith: 1 });
  const both = { [one.nodeID]: [keyOf("a")], [two.nodeID]: [keyOf("b")] };
  for (const node of [one, two, old]) {
    await eventually("all keys", () => Object.keys(node.keys()).length === 2);
    assert.deepEqual(node.keys(), both);
    assert.equal(node.generation(), 1);
  }
  await cluster.store.update((tx) => tx.delete("node", two.nodeID));
  await eventually("one key less", () => Object.keys(one.keys()).length === 1);
  await cluster.store.update((tx) => tx.delete("network", "lan"));
  await eventually("no encryption", () => one.generation() === 0);
  assert.deepEqual(one.keys(), {});
});

test("an address belongs to its oldest node until that is down", async () => {
  const clock = new FakeClock();
  const store = createMemoryStore({ clock });
  const description = { encryption: { keys: [], sendsWith: 0 } };
  const put = (id: string, state: DockerNodeState) =>
    store.update((tx) => {
      const node = tx.get("node", id as NodeID) ?? makeNode({ id, description });
      tx.put("node", { ...node, status: { state, addr: "192.168.99.101" } });
    });
  await store.update((tx) => {
    tx.put("cluster", { ...makeCluster(), tunnelKeys: { generation: 1, changedAt: 0 } });
    tx.put("network", makeOverlay({ id: "lan", spec: { driverOptions: { encrypted: "" } } }));
  });
  const up = () =>
    Array.from(updateTunnelKeys(undefined, store.view())?.nodes.values() ?? [])
      .filter(({ isDown }) => !isDown)
      .map(({ nodeID }) => nodeID);
  await put("n2", "ready");
  clock.advance(1_000);
  await put("n1", "ready");
  assert.deepEqual(up(), ["n2"]);
  await put("n2", "down");
  assert.deepEqual(up(), ["n1"]);
});

test("a cluster without encrypted networks sends nothing about keys", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("one");
  let isSent = false;
  Object.assign(agent, { onTunnelKeys: () => void (isSent = true) });
  await cluster.store.update((tx) => tx.put("network", makeOverlay({ id: "lan" })));
  agent.session.reportDescription({
    ...describeHost("renamed"),
    encryption: { keys: [], sendsWith: 0 },
  });
  await eventually(
    "a mesh after that",
    () =>
      cluster.store.view().get("node", agent.nodeID)?.description?.hostname === "renamed" &&
      agent.mesh !== undefined,
  );
  assert.equal(isSent, false);
});
