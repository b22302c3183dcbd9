import assert from "node:assert/strict";
import { test } from "node:test";
import { makeTask, type TaskInit } from "../../../shared/cluster/testing/factories.ts";
import { versionsOf } from "./task-versions.ts";

const task = (index: number, image: string, more: TaskInit = {}) =>
  makeTask({ ...more, specVersion: { index }, spec: { containerSpec: { image }, ...more.spec } });

test("tasks with other containers have other versions, and the oldest has 1", () => {
  const tasks = [task(9, "b"), task(3, "a"), task(5, "a"), task(12, "c")];
  const versions = versionsOf(tasks);
  assert.deepEqual(
    tasks.map((one) => versions.get(one)),
    [2, 1, 1, 3],
  );
});

test("scaling, a new placement and ended tasks make no second version", () => {
  const placed = task(7, "a", { spec: { placement: { constraints: ["node.role==worker"] } } });
  const ended = task(1, "old", { state: "shutdown", desiredState: "shutdown" });
  assert.equal(versionsOf([task(3, "a"), task(5, "a"), placed, ended]).size, 0);
});
