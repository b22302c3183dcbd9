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
import { sharedDatabasesBefore, stoppingWritersBefore } from "./volume-guard.ts";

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
