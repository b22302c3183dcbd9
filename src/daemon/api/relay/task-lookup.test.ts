import assert from "node:assert/strict";
import { test } from "node:test";
import { createMemoryStore } from "../../../manager/store/testing/memory-store.ts";
import {
  makeNode,
  makeService,
  makeTask,
  type TaskInit,
} from "../../../shared/cluster/testing/factories.ts";
import { lookUp, readyTasks } from "./task-lookup.ts";

const WEB = makeService({ id: "serviceid", name: "web" });
const ran = (containerID: string) => ({ containerStatus: { containerID } });

async function snapshotOf(...tasks: readonly TaskInit[]) {
  const store = createMemoryStore();
  await store.update((tx) => {
    tx.put("service", WEB);
    tx.put("node", makeNode({ id: "up" }));
    tx.put("node", makeNode({ id: "down", state: "down" }));
    for (const task of tasks)
      tx.put("task", makeTask({ serviceID: WEB.id, nodeID: "up", ...task }));
  });
  return store.view();
}

async function found(reference: string, ...tasks: readonly TaskInit[]): Promise<string> {
  const named = lookUp(await snapshotOf(...tasks), reference);
  if (named === undefined) return "nothing";
  return named.kind === "service" ? "service" : `${named.kind} ${named.task.id}`;
}

test("a task is found by its names, and by IDs of at least twelve characters", async () => {
  const id = "abcdefghijklmnopqrstuvwxy";
  const task = { id, status: ran("0123456789abcdef") };
  for (const [reference, expected] of [
    ["web", "service"],
    ["serviceid", "service"],
    ["web.1", `container ${id}`],
    ["0123456789ab", `container ${id}`],
    [`web.1.${id}`, `task ${id}`],
    [id, `task ${id}`],
    ["abcdefghijkl", `task ${id}`],
    ...["abc", "0123", "we", "web.", "web.2", "web.1.x", ".1"].map((name) => [name, "nothing"]),
  ] as const) {
    assert.equal(await found(reference, task), expected, reference);
  }
  assert.equal(await found("abcdefghijkl", task, { id: "abcdefghijklz" }), "nothing");
  assert.equal(await found("web.up", { id, slot: 0 }), `container ${id}`);
});

test("a slot stands for its running task, and in a crash loop for the last one that ran", async () => {
  const ended = { state: "failed", desiredState: "shutdown", status: ran("c") } as const;
  const loop: TaskInit[] = [
    { ...ended, id: "first", madeAt: 1 },
    { ...ended, id: "last", madeAt: 2 },
    { id: "next", madeAt: 3, state: "ready", desiredState: "ready", status: ran("c") },
  ];
  assert.equal(await found("web.1", ...loop), "container last");
  assert.equal(await found("web.1", ...loop, { id: "runs", madeAt: 0 }), "container runs");
});

test("a service's name stands for no task that starts, stops, is unhealthy or is on a lost node", async () => {
  const snapshot = await snapshotOf(
    { slot: 1, state: "starting" },
    { slot: 2, desiredState: "shutdown" },
    { slot: 3, status: { unhealthy: true } },
    { slot: 4, nodeID: "down" },
    { slot: 10 },
    { slot: 9 },
  );
  assert.deepEqual(
    readyTasks(snapshot, WEB).map(({ slot }) => slot),
    [9, 10],
  );
});
