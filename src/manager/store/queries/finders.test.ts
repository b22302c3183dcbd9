import assert from "node:assert/strict";
import { test } from "node:test";
import { taskName } from "../../../shared/cluster/tasks/task-names.ts";
import { makeNode, makeService, makeTask } from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../testing/memory-store.ts";
import { findNode, findService, findTask } from "./finders.ts";

const store = createMemoryStore();
await store.update((tx) => {
  tx.put("service", makeService({ id: "abc111", name: "web" }));
  tx.put("service", makeService({ id: "abc222", name: "abc1" }));
  tx.put("service", makeService({ id: "web999", name: "api" }));
  tx.put("node", makeNode({ id: "n1", hostname: "alpha" }));
  tx.put("node", makeNode({ id: "n2", hostname: "alpha" }));
  const labels = { "com.docker.stack.namespace": "alp" };
  tx.put("service", makeService({ id: "alpha777", name: "alp_db", spec: { labels } }));
  tx.put("node", makeNode({ id: "api888", hostname: "beta" }));
  tx.put("task", makeTask({ id: "t1", slot: 3 }));
});
const snapshot = store.view();

test("an object is found by full ID, by name without case, then by unique ID prefix", () => {
  assert.equal(findService(snapshot, "abc111").spec.name, "web");
  assert.equal(findService(snapshot, "WEB").id, "abc111");
  assert.equal(findService(snapshot, "abc1").id, "abc222", "a name wins over an id prefix");
  assert.equal(findService(snapshot, "abc2").id, "abc222");
  assert.equal(findTask(snapshot, "web.3.t1").id, "t1");
});

test("the name of another kind of object is no beginning of an ID", () => {
  for (const name of ["alpha", "alp"])
    assert.throws(() => findService(snapshot, name), /not found/);
  assert.throws(() => findNode(snapshot, "api"), /not found/);
  assert.equal(findService(snapshot, "al").id, "alpha777");
  assert.equal(findNode(snapshot, "api8").id, "api888");
});

test("an ambiguous or unknown reference is refused with Docker's text", () => {
  assert.throws(() => findService(snapshot, "abc"), {
    name: "InvalidParameterError",
    message: "service abc is ambiguous (2 matches found)",
  });
  assert.throws(() => findNode(snapshot, "alpha"), {
    message: "node alpha is ambiguous (2 matches found)",
  });
  for (const reference of ["nothing", ""]) {
    assert.throws(() => findService(snapshot, reference), {
      name: "NotFoundError",
      message: `service ${reference} not found`,
    });
  }
});

test("a task of a global service is named by its node", () => {
  const { slot: _slot, ...task } = makeTask({ id: "t9", nodeID: "n1" });
  assert.equal(taskName(task), "web.n1.t9");
});
