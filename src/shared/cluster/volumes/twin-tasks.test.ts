import assert from "node:assert/strict";
import { test } from "node:test";
import { makeTask, type TaskInit } from "../testing/factories.ts";
import { mayChangeTwins, twinMountOf } from "./twin-tasks.ts";

const mounts = [{ type: "volume", source: "data", target: "/data" }] as const;
const reporting = (...targets: string[]) => ({
  status: { findings: { declaredMounts: { targets } } },
});
const writer = (image: string, init: TaskInit = {}) =>
  makeTask({ spec: { containerSpec: { image, mounts } }, ...init });

const ROWS: readonly (readonly [string, boolean, string, TaskInit])[] = [
  ["another tag of its image", true, "postgres:18", { desiredState: "ready" }],
  ["another image that declares the path", true, "postgis", reporting("/data")],
  ["another image that does not declare the path", false, "nginx", reporting()],
  ["an unreported image that may start", true, "postgis", { nodeID: "n1" }],
  ["an unreported image without a node", false, "postgis", {}],
  [
    "an unreported image that may not start",
    false,
    "postgis",
    { nodeID: "n1", desiredState: "ready" },
  ],
  [
    "an unreported database",
    true,
    "postgis",
    { desiredState: "ready", orchestration: { database: "shared" } },
  ],
];

for (const [what, isTwin, image, init] of ROWS) {
  test(`a task with ${what} is ${isTwin ? "a" : "no"} twin of a database on its volume`, () => {
    const database = writer("postgres:17", reporting("/data"));
    assert.equal(twinMountOf(database, writer(image, init)), isTwin ? mounts[0] : undefined);
  });
}

test("a writer's report about its image may change its twins, and its start does not", () => {
  const before = writer("postgres", { state: "preparing" });
  assert.ok(mayChangeTwins(writer("postgres", reporting("/data")), before));
  assert.ok(!mayChangeTwins(writer("postgres"), before));
});
