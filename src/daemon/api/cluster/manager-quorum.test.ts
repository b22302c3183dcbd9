import assert from "node:assert/strict";
import { test } from "node:test";
import type { Snapshot } from "../../../manager/store/store.ts";
import { createMemoryStore } from "../../../manager/store/testing/memory-store.ts";
import { makeNode } from "../../../shared/cluster/testing/factories.ts";
import { checkDemotion, leaveWarning } from "./manager-quorum.ts";

/** Managers m0, m1, …, each reachable or not. */
async function managers(...reachable: readonly boolean[]): Promise<Snapshot> {
  const store = createMemoryStore();
  await store.update((tx) => {
    for (const [at, isReachable] of reachable.entries()) {
      const reachability = isReachable ? "reachable" : "unreachable";
      const managerStatus = {
        leader: at === 0,
        reachability,
        addr: `192.168.99.10${at}:2377`,
      } as const;
      tx.put("node", makeNode({ id: `m${at}`, role: "manager", managerStatus }));
    }
    tx.put("node", makeNode({ id: "w1" }));
  });
  return store.view();
}

const [one, three, degraded] = await Promise.all([
  managers(true),
  managers(true, true, true),
  managers(true, true, false),
]);

function demote(snapshot: Snapshot, id: string): void {
  const node = snapshot.get("node", id);
  assert.ok(node);
  checkDemotion(snapshot, node);
}

test("the last manager cannot be demoted, nor one that the quorum needs", async () => {
  assert.throws(() => demote(one, "m0"), /attempting to demote the last manager of the swarm/);
  demote(three, "m1");
  // Two of three are there: the one that is away can go, the others cannot.
  demote(degraded, "m2");
  assert.throws(() => demote(degraded, "m1"), /this would result in a loss of quorum/);
});

test("a node that did not become a manager is no manager for the quorum", async () => {
  const store = createMemoryStore();
  const managerStatus = { leader: true, reachability: "reachable", addr: "" } as const;
  await store.update((tx) => {
    tx.put("node", makeNode({ id: "m0", role: "manager", managerStatus }));
    tx.put("node", makeNode({ id: "m1", role: "manager" }));
  });
  assert.throws(() => demote(store.view(), "m0"), /the last manager of the swarm/);
  demote(store.view(), "m1");
});

test("a leaving manager gets a warning about the quorum", async () => {
  assert.match(leaveWarning(one, "m0"), /Removing the last manager erases all current state/);
  assert.match(leaveWarning(degraded, "m1"), /leaves 1 managers out of 3\. Without a Raft quorum/);
  assert.doesNotMatch(leaveWarning(three, "m1"), /Without a Raft quorum/);
  assert.match(leaveWarning(undefined, "m1"), /may compromise the consensus/);
});
