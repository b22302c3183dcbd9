import assert from "node:assert/strict";
import { test } from "node:test";
import { TASK_ERRORS } from "../../shared/cluster/stored-texts.ts";
import { makeTask, type TaskInit } from "../../shared/cluster/testing/factories.ts";
import { mayHaveRun } from "./task-runs.ts";

const STOPPED = { nodeID: "n1", desiredState: "shutdown" } as const;
const CONTAINER = { containerStatus: { containerID: "c1" } };

const ROWS: readonly (readonly [string, boolean, TaskInit])[] = [
  ["that runs", true, { ...STOPPED, state: "running" }],
  ["that is complete", true, { ...STOPPED, state: "complete" }],
  ["that has failed", true, { ...STOPPED, state: "failed" }],
  ["that was starting at its order to stop", true, { ...STOPPED, state: "starting" }],
  ["that was stopped with a container", true, { ...STOPPED, state: "shutdown", status: CONTAINER }],
  ["that was stopped without a container", false, { ...STOPPED, state: "shutdown" }],
  ["whose node has the order to run it", true, { nodeID: "n1", state: "preparing" }],
  ["whose node only prepares it", false, { nodeID: "n1", state: "ready", desiredState: "ready" }],
  ["without a node", false, { state: "pending" }],
  ["that was rejected", false, { nodeID: "n1", state: "rejected", status: CONTAINER }],
  [
    "whose program could not start",
    false,
    { nodeID: "n1", state: "failed", status: { err: `${TASK_ERRORS.startFailed}no such file` } },
  ],
];

for (const [what, expected, init] of ROWS) {
  test(`a task ${what} ${expected ? "may have run" : "has not run"}`, () => {
    assert.equal(mayHaveRun(makeTask(init)), expected);
  });
}
