import assert from "node:assert/strict";
import { test } from "node:test";
import type { Task } from "../../shared/cluster/objects.ts";
import { awaitedDirectories, awaitsLooks } from "./awaited-directories.ts";
import { databaseOn, mountOf, nodeWith, storeWith, taskOf } from "./testing/stored-copies.ts";

const SERVICE = databaseOn(mountOf("/srv"));
const PENDING = taskOf(SERVICE, { state: "pending" });

test("nodes look for the directories of a slot's first task, and of a task that no node takes", () => {
  const awaited = (...tasks: readonly Task[]) =>
    awaitedDirectories(storeWith([], [SERVICE], tasks));
  const earlier = taskOf(SERVICE, {
    state: "failed",
    status: { containerStatus: { containerID: "c1" } },
  });
  const refused = taskOf(SERVICE, { state: "pending", status: { err: "no suitable node" } });
  assert.deepEqual(awaited(PENDING), ["/srv"]);
  assert.deepEqual(awaited(earlier, PENDING), []);
  assert.deepEqual(awaited(earlier, refused), ["/srv"]);
});

test("a first task waits until each ready node has looked", () => {
  const waitsFor = (lookedFor: readonly string[], state: "ready" | "down") =>
    awaitsLooks(
      storeWith([nodeWith("n1", [], { state, description: { lookedFor } })], [SERVICE]),
      PENDING,
    );
  assert.deepEqual(
    [waitsFor([], "ready"), waitsFor(["/srv"], "ready"), waitsFor([], "down")],
    [true, false, false],
  );
});
