import assert from "node:assert/strict";
import { test } from "node:test";
import type { Task } from "../../../shared/cluster/objects.ts";
import { makeNode, makeService, makeTask } from "../../../shared/cluster/testing/factories.ts";
import { stillFitsNode } from "./constraint-enforcer.ts";

test("the room on a node is computed once for all of its tasks", () => {
  let looks = 0;
  const tasks = Array.from({ length: 100 }, (_, at): Task => {
    const task = makeTask({ id: `t${at}`, nodeID: "n1", state: "running" });
    const resources = { reservations: { memoryBytes: 1 } };
    return {
      ...task,
      spec: { ...task.spec, resources },
      get status() {
        looks++;
        return task.status;
      },
    };
  });
  const [node, service] = [makeNode({ id: "n1" }), makeService({ id: "s" })];
  assert.ok(tasks.every((task) => stillFitsNode(task, service, node, () => tasks)));
  assert.ok(looks < 10 * tasks.length, `${looks} looks at ${tasks.length} tasks`);
});
