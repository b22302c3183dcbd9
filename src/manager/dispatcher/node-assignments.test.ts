import assert from "node:assert/strict";
import { test } from "node:test";
import { makeService, makeTask } from "../../shared/cluster/testing/factories.ts";
import { diffKeyed, isEmptyDelta } from "../../shared/mesh/keyed-delta.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { assignmentsOfNode, isSameAssignment, type LeavingTasks } from "./node-assignments.ts";

const NOBODY: LeavingTasks = { delayed: new Set(), last: new Map() };

test("a node gets its own tasks from `assigned` on, with registry credentials, and its own reports are not sent back", async () => {
  const store = createMemoryStore();
  const task = makeTask({ id: "t1", serviceID: "web", nodeID: "n1", state: "assigned" });
  await store.update((tx) => {
    tx.put("service", makeService({ id: "web", registryAuth: "secret" }));
    tx.put("task", task);
    tx.put("task", makeTask({ id: "t2", nodeID: "n2" }));
    tx.put("task", makeTask({ id: "t3", nodeID: "n1", state: "pending" }));
  });
  const first = assignmentsOfNode(store.view(), "n1", NOBODY);
  assert.deepEqual([...first.keys()], ["t1"]);
  assert.equal(first.get("t1")?.registryAuth, "secret");

  const running = { ...task, status: { ...task.status, state: "running" } } as const;
  await store.update((tx) => tx.put("task", running));
  const again = assignmentsOfNode(store.view(), "n1", NOBODY);
  assert.ok(isEmptyDelta(diffKeyed(first, again, isSameAssignment)));

  await store.update((tx) => tx.put("task", { ...running, desiredState: "shutdown" }));
  const delayed = assignmentsOfNode(store.view(), "n1", { ...NOBODY, delayed: new Set([task.id]) });
  assert.ok(
    isEmptyDelta(diffKeyed(first, delayed, isSameAssignment)),
    "delayed: nothing has changed",
  );
  const stopped = assignmentsOfNode(store.view(), "n1", NOBODY);
  assert.equal(diffKeyed(delayed, stopped, isSameAssignment).put[0]?.task.desiredState, "shutdown");
});
