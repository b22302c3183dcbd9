import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { makeTask } from "../../../shared/cluster/testing/factories.ts";
import { measureUsage } from "./task-usage.ts";

test("CPU is a rate, and a task that ends between the readings is left out", async () => {
  const tasks = [1, 2].map((pid) => {
    const task = makeTask({
      id: `t${pid}`,
      status: { containerStatus: { pid, containerID: "c" } },
    });
    return { task, status: task.status };
  });
  const groups = new Map([
    [1, { cpuNanoseconds: 7_000_000_000, memoryBytes: 100 }],
    [2, { cpuNanoseconds: 1_000_000_000, memoryBytes: 200 }],
  ]);
  const clock = new FakeClock(1_000);
  const usage = measureUsage(tasks, clock, (pid) => groups.get(pid));
  for (let turn = 0; turn < 100 && clock.pending().length === 0; turn++) await setImmediate();
  assert.deepEqual(clock.pending(), ["usage"]);

  groups.set(1, { cpuNanoseconds: 9_000_000_000, memoryBytes: 300 });
  groups.delete(2);
  // The second reading is late, as on a busy host.
  clock.advance(1_000);
  const counter = { cpuMs: 9_000, atMs: 2_000 };
  assert.deepEqual(await usage, [
    { taskID: "t1", nanoCPUs: 2_000_000_000, memoryBytes: 300, counter },
  ]);
});
