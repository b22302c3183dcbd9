/** A host gets its certificate, and never opens a session. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { eventually, LoopbackCluster, publish } from "../../../daemon/testing/loopback-cluster.ts";
import { nodeCauses } from "../../causes/nodes/node-causes.ts";
import { Replica } from "../../store/replica.ts";
import { heartbeatTiming } from "./heartbeat.ts";

test("a node that never connects becomes down, and its cause names its removal", async () => {
  const clock = new FakeClock(Date.now());
  await using cluster = await LoopbackCluster.start({ clock });
  const { nodeID } = (await cluster.join("n1")).identity;
  const down = await eventually("down", () => {
    clock.advance(heartbeatTiming(undefined).periodMs);
    const node = cluster.store.view().get("node", nodeID);
    return node?.status.state === "down" && node;
  });
  const [cause, ...others] = nodeCauses(Replica.empty(), down);
  assert.deepEqual(others, []);
  assert.match(cause?.problem ?? "", /never connected: the join of 127\.0\.0\.1 has failed/);
  assert.ok(cause?.fix.includes(`docker node rm --force ${nodeID}`));
});

test("a stop does not wait for a node that has never connected", async () => {
  // The clock stands still, so no wait reaches its limit.
  await using cluster = await LoopbackCluster.start({ clock: new FakeClock(Date.now()) });
  const agent = await cluster.startAgent("n1");
  await publish(cluster, [agent]);
  await cluster.join("n2");
  const { store } = cluster;
  await store.update((tx) => {
    for (const task of tx.list("task")) tx.put("task", { ...task, desiredState: "shutdown" });
  });
  await eventually("the release", () => store.view().list("task")[0]?.isReleased === true);
});
