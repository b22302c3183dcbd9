import assert from "node:assert/strict";
import { test } from "node:test";
import { redirectOrder } from "./session-redirect.ts";

const managers = { n1: "n1:2377", n2: "n2:2377", n3: "n3:2377", n4: "n4:2377" };

test("a node that is sent on by managers without a leader reaches all of them", () => {
  for (const start of Object.keys(managers)) {
    const visited = [start];
    for (let at = start; visited.length < 4; visited.push(at)) {
      at = redirectOrder({ ownNodeID: at, leaderID: undefined, managers })[0]?.[0] ?? "";
    }
    assert.deepEqual(visited.toSorted(), Object.keys(managers));
  }
});

test("a node is sent to the leader first, and to the manager that sends it on last", () => {
  const order = redirectOrder({ ownNodeID: "n3", leaderID: "n2", managers });
  assert.deepEqual(
    order.map(([nodeID]) => nodeID),
    ["n2", "n4", "n1", "n3"],
  );
});
