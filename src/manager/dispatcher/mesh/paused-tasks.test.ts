import assert from "node:assert/strict";
import { test } from "node:test";
import type { Task } from "../../../shared/cluster/objects.ts";
import { makeTask } from "../../../shared/cluster/testing/factories.ts";
import { isPausedBesideReplica } from "./paused-tasks.ts";

const running = makeTask({ state: "running" });
const paused: Task = { ...running, status: { ...running.status, findings: { paused: true } } };

test("a paused task keeps its new clients unless another task serves", () => {
  assert.equal(isPausedBesideReplica(paused, [paused, running]), true);
  assert.equal(isPausedBesideReplica(running, [paused, running]), false);
  const stopping: Task = { ...running, desiredState: "shutdown" };
  for (const others of [[], [paused], [stopping], [makeTask({ state: "starting" })]])
    assert.equal(isPausedBesideReplica(paused, [paused, ...others]), false);
});
