import assert from "node:assert/strict";
import { test } from "node:test";
import type { Mount, Service, Task } from "../../../shared/cluster/objects.ts";
import type { TaskInit } from "../../../shared/cluster/testing/factories.ts";
import {
  databaseOn,
  mountOf,
  nodeWith,
  storeWith,
  taskOf,
} from "../../local-volumes/testing/stored-copies.ts";
import { Deadlines, Delays } from "../delays.ts";
import { guardStep, sharedDatabasesBefore, stoppingWritersBefore } from "./volume-guard.ts";

const DATA = mountOf("data");
const NFS: Mount = {
  ...DATA,
  volumeOptions: {
    driverConfig: { name: "local", options: { type: "nfs", o: "addr=nas", device: ":/" } },
  },
};
const NODES = [nodeWith("n1"), nodeWith("n2"), nodeWith("n3", [], { state: "down" })];
const DATABASE = {
  status: { findings: { declaredMounts: { targets: ["/data"] } } },
  orchestration: { database: "shared" },
} as const;

/** A task of a removed service with the same name. */
function stopping(mounts: readonly Mount[], init: TaskInit = {}): Task {
  const spec = { containerSpec: { image: "db", mounts } };
  return taskOf(databaseOn(DATA), {
    serviceID: "removed",
    nodeID: "n1",
    desiredState: "shutdown",
    spec,
    ...init,
  });
}

function waits(
  service: Service,
  others: readonly Task[],
  find = stoppingWritersBefore,
  init = {},
): boolean {
  const task = taskOf(service, { nodeID: "n1", state: "ready", desiredState: "ready", ...init });
  return find(storeWith(NODES, [service], [task, ...others]), task).length > 0;
}

for (const [what, expected, mount, other] of [
  ["with a further volume", true, DATA, stopping([mountOf("logs"), DATA])],
  ["on another node", false, DATA, stopping([DATA], { nodeID: "n2" })],
  [
    "that spells the bind mount's path differently",
    true,
    mountOf("/srv/data"),
    stopping([mountOf("/srv//data/")]),
  ],
  ["on another node, with shared storage", true, NFS, stopping([NFS], { nodeID: "n2" })],
  ["on an absent node, with shared storage", false, NFS, stopping([NFS], { nodeID: "n3" })],
] as const) {
  test(`a task ${expected ? "waits" : "does not wait"} for a stopping writer ${what}`, () => {
    assert.equal(waits(databaseOn(mount), [other]), expected);
  });
}

test("a service that already runs beside the stopping writer does not wait, unless it is a job", () => {
  const service = databaseOn(DATA);
  const beside = (own: TaskInit, task = {}) =>
    waits(
      service,
      [stopping([DATA]), taskOf(service, { slot: 2, nodeID: "n1", ...own })],
      stoppingWritersBefore,
      task,
    );
  assert.equal(beside({}), false);
  assert.equal(beside({}, { jobIteration: 1 }), true);
  assert.equal(beside({ state: "preparing" }), true);
  assert.equal(beside({ nodeID: "n2" }), true);
});

test("a task waits for a stopping database on its shared storage, also on an absent node", () => {
  const service = databaseOn(NFS, { global: true });
  const after = (mount: Mount, init: TaskInit) =>
    waits(service, [stopping([mount], { nodeID: "n3", ...init })], sharedDatabasesBefore);
  assert.equal(after(NFS, DATABASE), true);
  assert.equal(after(NFS, { ...DATABASE, serviceID: "db" }), true);
  assert.equal(
    after(NFS, { ...DATABASE, orchestration: { database: "shared", isGivenUp: true } }),
    false,
  );
  assert.equal(after({ ...NFS, source: "other" }, DATABASE), false);
  assert.equal(after(DATA, DATABASE), false);
});

/** Whether a new task keeps the order to run that a plan has given it. */
function starts(service: Service, init: TaskInit, old: TaskInit): boolean {
  const task = taskOf(service, { state: "new", ...init });
  const waiting = { ...task, desiredState: "ready" } as const;
  const snapshot = storeWith(NODES, [service], [waiting, taskOf(service, old)]);
  const context = {
    snapshot,
    service,
    nodes: new Map(NODES.map((node) => [node.id, node])),
    tasksOfNode: (id: string) => snapshot.tasksOfNode(id),
    deadlines: new Deadlines({ nowMs: Date.parse(task.updatedAt), monotonicMs: 0 }, new Delays()),
    nextRevision: snapshot.nextRevision,
    awaitsDependencies: false,
  };
  return guardStep(context, snapshot, [task])[0]?.desiredState === "running";
}

const START_FIRST = {
  updateConfig: {
    parallelism: 1,
    failureAction: "pause",
    maxFailureRatio: 0,
    order: "start-first",
  },
} as const;
const OVERLAPPING = databaseOn(DATA, { spec: START_FIRST });
const CACHE = { ...START_FIRST, labels: { "weft.failover.after": "0" } };
const READ_ONLY = { ...DATA, readOnly: true };

for (const [what, expected, service, init] of [
  ["a writer with start-first", false, OVERLAPPING, {}],
  ["a global database", false, databaseOn(NFS, { global: true, isDatabase: true }), {}],
  ["a writer with stop-first", true, databaseOn(DATA), {}],
  ["a global writer with stop-first", true, databaseOn(DATA, { global: true }), {}],
  ["a replica of a known database", true, { ...OVERLAPPING, isDatabase: true }, {}],
  ["a job", true, OVERLAPPING, { jobIteration: 1 }],
  ["a reader", true, databaseOn(READ_ONLY, { spec: START_FIRST }), {}],
  ["a cache", true, databaseOn(DATA, { spec: CACHE }), {}],
] as const) {
  test(`${what} ${expected ? "needs no" : "waits for the"} report about its image before it starts beside another task`, () => {
    const preparing = { nodeID: "n1", state: "preparing", ...init } as const;
    assert.equal(starts(service, preparing, { nodeID: "n2", slot: 2 }), expected);
  });
}

test("a writer with start-first starts once it is prepared, or its old task has ended", () => {
  assert.ok(starts(OVERLAPPING, { nodeID: "n1", state: "ready" }, { nodeID: "n1" }));
  assert.ok(
    starts(OVERLAPPING, { nodeID: "n1", state: "preparing" }, { nodeID: "n1", state: "failed" }),
  );
});

const REPLACEMENT = { orchestration: { origin: "move" } } as const;
const ORIGINAL = { nodeID: "n3", orchestration: { isGivenUp: true } } as const;

test("a writer's replacement waits for a node, because the absent one may return with the original", () => {
  const mounts = [{ ...mountOf("settings"), target: "/etc/db", readOnly: true }, DATA];
  const service = databaseOn(DATA, { task: { containerSpec: { image: "db", mounts } } });
  assert.ok(!starts(service, REPLACEMENT, ORIGINAL));
  assert.ok(starts(service, { ...REPLACEMENT, nodeID: "n1", state: "assigned" }, ORIGINAL));
});

for (const [what, mount, init, old] of [
  ["it only reads", READ_ONLY, REPLACEMENT, ORIGINAL],
  ["it follows no failover", DATA, { orchestration: { origin: "restart" } }, ORIGINAL],
  ["the original has ended", DATA, REPLACEMENT, { ...ORIGINAL, state: "failed" }],
  ["the original's node is ready", DATA, REPLACEMENT, { nodeID: "n2" }],
  ["the absent task is another replica", DATA, REPLACEMENT, { ...ORIGINAL, slot: 2 }],
] as const) {
  test(`a replacement gets its order to run before it has a node if ${what}`, () => {
    assert.ok(starts(databaseOn(mount), init, old));
  });
}
