import assert from "node:assert/strict";
import { test } from "node:test";
import { bytesText, rateText } from "./format.ts";
import { listedServices } from "./service-list.ts";
import { endedTasks, isOnMap, lookOf } from "./task-look.ts";

const service = (Name: string, PublishedPort: number, change = {}) => ({
  ID: Name,
  Name,
  Image: `registry/${Name}:1`,
  Mode: "replicated",
  Running: 2,
  Desired: 2,
  Ports: [{ Protocol: "tcp", PublishedPort, TargetPort: 80, Mode: "ingress" }],
  ...change,
});

const STATE = {
  services: Object.fromEntries(
    [
      service("web10", 80),
      service("web2", 8080, { Running: 1 }),
      service("db", 5432, { Update: { State: "updating", Message: "" } }),
    ].map((one) => [one.ID, one]),
  ),
  rates: { "tcp/8080": [1, 10], "tcp/5432": [9, 5] },
} as never;

test("services are found by name, image and port, and sorted as people count", () => {
  const list = (choice = {}) =>
    listedServices(STATE, { text: "", shown: "all", sort: "name", ...choice }).map(({ ID }) => ID);
  assert.deepEqual(list(), ["db", "web2", "web10"]);
  assert.deepEqual(list({ text: "WEB :80" }), ["web2", "web10"]);
  assert.deepEqual(list({ text: "registry/db" }), ["db"]);
  assert.deepEqual(list({ shown: "with problems" }), ["web2"]);
  assert.deepEqual(list({ shown: "updating" }), ["db"]);
  assert.deepEqual(list({ sort: "connections" }), ["db", "web2", "web10"]);
  assert.deepEqual(list({ sort: "traffic" }), ["web2", "db", "web10"]);
});

test("a failed task stays on the map for a minute, and a draining one until it ends", () => {
  const task = (State: string, DesiredState = "running", Since = "1970-01-01T00:00:00Z") =>
    ({ State, DesiredState, Since }) as never;
  assert.equal(lookOf(task("running", "shutdown")), "draining");
  assert.ok(isOnMap(task("running", "shutdown"), 9e9));
  assert.ok(isOnMap(task("failed", "shutdown"), 59_000));
  assert.ok(!isOnMap(task("failed", "shutdown"), 61_000));
  assert.ok(!isOnMap(task("complete"), 0));
});

test("numbers fit their columns", () => {
  assert.deepEqual([0, 999, 1_500, 123_456_789].map(bytesText), [
    "0 B",
    "999 B",
    "1.5 kB",
    "123 MB",
  ]);
  assert.deepEqual([0, 0.34, 12.3, 1_234].map(rateText), ["0", "0.3", "12", "1.2k"]);
});

test("failed and drained tasks are counted in steps of 15 seconds", () => {
  const task = (State: string, second: number) =>
    ({ State, DesiredState: "shutdown", Since: new Date(second * 1_000).toISOString() }) as never;
  const tasks = [
    task("failed", 1),
    task("failed", 14),
    task("shutdown", 14),
    task("failed", 15),
    task("running", 1),
  ];
  assert.deepEqual(endedTasks(tasks), [
    { at: 0, ports: { failed: [2, 0], ended: [1, 0] } },
    { at: 15_000, ports: { failed: [1, 0] } },
  ]);
});
