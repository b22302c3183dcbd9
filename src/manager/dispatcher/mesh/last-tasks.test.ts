import assert from "node:assert/strict";
import { test } from "node:test";
import type { NetworkID, TaskID } from "../../../base/ids.ts";
import { makeNode, makeTask, type TaskInit } from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { updateLast } from "./last-tasks.ts";

const NETWORK = { id: "ingress" as NetworkID, name: "ingress" };
const TO_STOP: TaskInit = {
  id: "old",
  desiredState: "shutdown",
  networksAttachments: [{ network: NETWORK, addresses: ["10.255.0.9/16"] }],
};
const NEXT: TaskInit = { id: "next", state: "ready", desiredState: "ready" };

test("a stopping task is the last while no other serves and its successor is on its way", async () => {
  const rows: [string, readonly TaskInit[], readonly string[]][] = [
    ["one makes room for the next", [TO_STOP, NEXT], ["old"]],
    ["two make room at once", [TO_STOP, { ...TO_STOP, id: "o2" }, NEXT], ["o2", "old"]],
    ["another serves", [TO_STOP, NEXT, { id: "other" }], []],
    [
      "another runs and is unhealthy",
      [TO_STOP, NEXT, { id: "other", status: { unhealthy: true } }],
      ["old"],
    ],
    ["another is on a node that is down", [TO_STOP, NEXT, { id: "o", nodeID: "down" }], ["old"]],
    ["the service ends", [TO_STOP], []],
    ["the next one waits for its place", [TO_STOP, { ...NEXT, state: "pending" }], ["old"]],
    ["the next one has failed", [TO_STOP, { ...NEXT, state: "failed" }], []],
    ["it is renewed", [{ ...TO_STOP, status: { renewed: true } }, NEXT], []],
    ["it is unhealthy itself", [{ ...TO_STOP, status: { unhealthy: true } }, NEXT], []],
    ["it has no network", [{ ...TO_STOP, networksAttachments: [] }, NEXT], []],
    [
      "it may have been ordered to stop",
      [{ ...TO_STOP, id: "o2", isReleased: true }, TO_STOP, NEXT],
      ["old"],
    ],
    ["it does not run yet", [{ ...TO_STOP, state: "starting" }, NEXT], []],
  ];
  for (const [what, tasks, expected] of rows) {
    const store = createMemoryStore();
    await store.update((tx) => {
      tx.put("node", makeNode({ id: "n1" }));
      tx.put("node", makeNode({ id: "down", state: "down" }));
      for (const init of tasks)
        tx.put("task", makeTask({ serviceID: "web", nodeID: "n1", ...init }));
    });
    const facts = { lost: new Set<TaskID>() };
    const last = updateLast(new Map(), store.view(), facts, "all");
    assert.deepEqual([...last.keys()].sort(), expected, what);
    const changes = { nodeIDs: new Set<string>(), networkIDs: new Set<string>() };
    const others = { ...changes, serviceIDs: new Set(["another"]) };
    assert.deepEqual(updateLast(last, store.view(), facts, others), last, what);
  }
});
