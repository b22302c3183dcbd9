import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { NodeID } from "../../base/ids.ts";
import type { PublishState, PublishStatus } from "../../shared/cluster/objects.ts";
import { makeVolume } from "../../shared/cluster/testing/factories.ts";
import { type NodeUse, nextVolumeStep, plannedStatus } from "./volume-plan.ts";

const IDLE: NodeUse = { isNeeded: false, isMounted: false, isLost: false };

function planned(
  scope: "single" | "multi",
  before: Readonly<Record<string, PublishState>>,
  uses: Readonly<Record<string, Partial<NodeUse>>>,
) {
  const publishStatus = Object.entries(before).map(([nodeID, state]) => ({ nodeID, state }));
  const volume = makeVolume({
    publishStatus: publishStatus as unknown as PublishStatus[],
    spec: { accessMode: { scope, sharing: "all", mountVolume: {} } },
  });
  const known = Object.entries(uses).map(
    ([id, use]) => [id as NodeID, { ...IDLE, ...use }] as const,
  );
  const status = plannedStatus(volume, new Map(known));
  return Object.fromEntries(status.map(({ nodeID, state }) => [nodeID, state]));
}

test("a volume leaves a node only after the node has unmounted it", () => {
  const after = (state: PublishState, use: Partial<NodeUse>) =>
    planned("single", { n1: state }, { n1: use });
  assert.deepEqual(after("published", { isNeeded: true }), { n1: "published" });
  assert.deepEqual(after("published", { isMounted: true }), { n1: "pending-node-unpublish" });
  assert.deepEqual(after("pending-node-unpublish", { isMounted: true }), {
    n1: "pending-node-unpublish",
  });
  assert.deepEqual(after("pending-node-unpublish", {}), { n1: "pending-controller-unpublish" });
  // A new task got it meanwhile.
  assert.deepEqual(after("pending-node-unpublish", { isNeeded: true, isMounted: true }), {
    n1: "published",
  });
});

test("a volume for one node waits for the last one", () => {
  const both = { n1: { isMounted: true }, n2: { isNeeded: true } };
  assert.deepEqual(planned("single", { n1: "published" }, both), { n1: "pending-node-unpublish" });
  assert.deepEqual(planned("single", {}, both), { n2: "pending-publish" });
  assert.deepEqual(planned("multi", { n1: "published" }, both), {
    n1: "pending-node-unpublish",
    n2: "pending-publish",
  });
});

test("a volume is taken from a lost node when another one needs it", () => {
  const lost = { isNeeded: true, isMounted: true, isLost: true };
  assert.deepEqual(planned("single", { n1: "published" }, { n1: lost }), { n1: "published" });
  const taken = planned("single", { n1: "published" }, { n1: lost, n2: { isNeeded: true } });
  assert.deepEqual(taken, { n1: "pending-controller-unpublish" });
});

test("a volume for one node is never available to two", async () => {
  const use = fc.record({ isNeeded: fc.boolean(), isMounted: fc.boolean(), isLost: fc.boolean() });
  const uses = fc.dictionary(fc.constantFrom("n1", "n2", "n3"), use);
  const steps = fc.array(uses, { maxLength: 8 });
  await fc.assert(
    fc.property(steps, (rounds) => {
      let status: Readonly<Record<string, PublishState>> = {};
      for (const round of rounds) {
        status = planned("single", status, round);
        assert.ok(Object.keys(status).length <= 1, JSON.stringify(status));
        // The plugin's next call succeeds.
        const next = Object.entries(status).flatMap(([id, state]): [string, PublishState][] => {
          if (state === "pending-controller-unpublish") return [];
          return [[id, state === "pending-publish" ? "published" : state]];
        });
        status = Object.fromEntries(next);
      }
    }),
  );
});

test("a removed volume is deleted after it has left all nodes", () => {
  const leaving = { nodeID: "n1" as NodeID, state: "pending-controller-unpublish" } as const;
  const pending = makeVolume({ pendingDelete: true, publishStatus: [leaving] });
  assert.deepEqual(nextVolumeStep(pending), { kind: "unpublish", nodeID: "n1" });
  assert.deepEqual(nextVolumeStep(makeVolume({ pendingDelete: true })), { kind: "delete" });
  assert.equal(nextVolumeStep(makeVolume()), undefined);
});
