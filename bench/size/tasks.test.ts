import assert from "node:assert/strict";
import { test } from "node:test";
import type { TaskSeen } from "../control/cluster.ts";
import { endedBetween, requireEnded } from "./tasks.ts";

function task(containerID: string, state = "running", desiredState = "running"): TaskSeen {
  return { nodeID: "node", containerID, state, desiredState };
}

test("a task has ended if it has failed, has to stop, or is no longer listed", () => {
  const before = ["kept", "failed", "stopping", "removed"].map((id) => task(id));
  const after = [task("kept"), task("failed", "failed"), task("stopping", "running", "shutdown")];
  assert.equal(endedBetween(before, after), 3);
});

test("a replacement does not hide the end of a task, and an earlier end does not count", () => {
  const earlier = task("earlier", "shutdown", "shutdown");
  assert.equal(endedBetween([earlier, task("old")], [earlier, task("new")]), 1);
});

test("an event that has ended other tasks than its own fails the benchmark", () => {
  requireEnded(6, 6, "the update");
  assert.throws(() => requireEnded(7, 6, "the update"), /7 tasks have ended in the update/);
});
