import assert from "node:assert/strict";
import { test } from "node:test";
import { createMemoryStore } from "../../../../manager/store/testing/memory-store.ts";
import { makeNode, makeService, makeTask } from "../../../../shared/cluster/testing/factories.ts";
import type { NodeUsage } from "../../../../shared/protocol/assignment.ts";
import { statsOf } from "./stats.ts";

const store = createMemoryStore();
await store.update((tx) => {
  for (const id of ["web", "db"]) tx.put("service", makeService({ id, name: id }));
  for (const id of ["a", "b"]) tx.put("node", makeNode({ id }));
  tx.put("node", makeNode({ id: "c", state: "down" }));
  const spec = { resources: { limits: { memoryBytes: 64 } } };
  tx.put("task", makeTask({ id: "w1", serviceID: "web", nodeID: "a", spec }));
  tx.put("task", makeTask({ id: "w2", serviceID: "web", nodeID: "a", slot: 2 }));
  tx.put("task", makeTask({ id: "ended", serviceID: "web", nodeID: "a", state: "failed" }));
  tx.put("task", makeTask({ id: "lost", serviceID: "web", nodeID: "c", desiredState: "shutdown" }));
  tx.put("task", makeTask({ id: "d1", serviceID: "db", nodeID: "b" }));
});
const usage = new Map<string, NodeUsage>([
  [
    "a",
    {
      availableMemoryBytes: 7,
      disk: { path: "/d", totalBytes: 9, freeBytes: 0 },
      tasks: [
        { taskID: "w1", nanoCPUs: 1_500_000_000, memoryBytes: 10 },
        { taskID: "w2", nanoCPUs: 1_000_000, memoryBytes: 20 },
        { taskID: "d1", nanoCPUs: 1, memoryBytes: 1 },
      ],
    },
  ],
  ["b", "silent"],
]);
const byID = <T extends { readonly ID: string }>(rows: readonly T[]) =>
  rows.toSorted((a, b) => a.ID.localeCompare(b.ID));

test("running tasks are summed, and a node's report counts only for its own tasks", () => {
  const { Services, Tasks, Nodes } = statsOf(store.view(), usage);
  assert.deepEqual(byID(Services), [
    { ID: "db", Name: "db", Tasks: 1, Restarts: 0 },
    { ID: "web", Name: "web", Tasks: 2, CPUPercent: 150.1, MemoryBytes: 30, Restarts: 0 },
  ]);
  assert.deepEqual(
    byID(Tasks).map(({ ID, CPUPercent, MemoryLimitBytes }) => [ID, CPUPercent, MemoryLimitBytes]),
    [
      ["d1", undefined, undefined],
      ["w1", 150, 64],
      ["w2", 0.1, undefined],
    ],
  );
  assert.deepEqual(
    byID(Nodes).map(({ MemoryBytes, Problem }) => [MemoryBytes, Problem]),
    [
      [30, undefined],
      [undefined, "it did not answer in time"],
      [0, "it is down"],
    ],
  );
});

test("with a service only its tasks count", () => {
  const { Services, Tasks } = statsOf(store.view(), usage, ["db"]);
  assert.deepEqual(
    [...Services, ...Tasks].map(({ ID }) => ID),
    ["db", "d1"],
  );
});

test("a node that has answered has its disk and the host's memory", () => {
  const [a, b] = byID(statsOf(store.view(), usage).Nodes);
  assert.deepEqual(a?.Disk, { Path: "/d", TotalBytes: 9, FreeBytes: 0 });
  assert.deepEqual([a?.MemoryAvailableBytes, b?.MemoryAvailableBytes], [7, undefined]);
});
