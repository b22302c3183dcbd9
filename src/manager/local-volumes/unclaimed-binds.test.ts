import assert from "node:assert/strict";
import { test } from "node:test";
import type { CopyWriter, Node } from "../../shared/cluster/objects.ts";
import {
  claimOf,
  databaseOn,
  globalWriter,
  mountOf,
  nodeWith,
  recordOf,
  replicaWriter,
  storeWith,
  taskOf,
} from "./testing/stored-copies.ts";
import { claimRecordedBinds } from "./unclaimed-binds.ts";
import { claimantOf, placedClaims } from "./volume-claims.ts";

const SERVICE = databaseOn(mountOf("/srv"));

const written = (id: string, writer: CopyWriter, fields = {}, init = {}) =>
  nodeWith(id, [recordOf("/srv", [writer], fields)], init);
const EARLIER = written("n2", replicaWriter(1));

const ROWS: readonly (readonly [string, readonly Node[], ...string[]])[] = [
  ["the directory with its latest files", [written("n1", replicaWriter(2)), EARLIER], "db.1 n1"],
  [
    "no directory that was left empty",
    [written("n1", replicaWriter(2), { content: "none" }), EARLIER],
    "db.1 n2",
  ],
  ["no directory on shared storage", [written("n1", replicaWriter(2), { isShared: true })]],
  [
    "a directory whose loss is open",
    [written("n1", replicaWriter(2), { isMissing: true, loss: "open" }), EARLIER],
    "db.1 n1",
  ],
  [
    "no directory whose loss is accepted",
    [written("n1", replicaWriter(2), { isMissing: true, loss: "accepted" }), EARLIER],
    "db.1 n2",
  ],
  [
    "no directory that a user has given up",
    [written("n1", replicaWriter(2), { forgottenTasks: ["t2"] }), EARLIER],
    "db.1 n2",
  ],
  [
    "a directory that it has written after a user gave it up",
    [
      written("n1", replicaWriter(3), {
        writers: [replicaWriter(2, { slot: 2 }), replicaWriter(3)],
        forgottenTasks: ["t2"],
      }),
      EARLIER,
    ],
    "db.1 n1",
    "db.2 n1 added",
  ],
  [
    "no other directory than its claimed one",
    [
      written("n1", replicaWriter(2)),
      written("n2", replicaWriter(1), {}, { volumeClaims: [claimOf("/srv")] }),
    ],
    "db.1 n2",
  ],
  ["no named volume", [written("n1", replicaWriter(1), { volume: "data" })]],
  ["no directory of a job", [written("n1", replicaWriter(1, { slot: 0 }))]],
  ["no directory of a global service", [written("n1", globalWriter(1))]],
  [
    "no directory of a removed service",
    [written("n1", replicaWriter(1, { serviceID: "removed" }))],
  ],
];

for (const [what, nodes, ...expected] of ROWS) {
  test(`a replica of 0.8.0 claims ${what}`, () => {
    const tx = storeWith(nodes, [SERVICE]);
    claimRecordedBinds(tx);
    const claims = placedClaims(tx).map(
      ({ claim, place }) => `${claimantOf(claim)} ${place.name}${claim.isAdded ? " added" : ""}`,
    );
    assert.deepEqual(claims.sort(), expected);
  });
}

test("neither the first replica of 0.8.0 nor a wanted one counts as added", () => {
  for (const [slot, replicas] of [
    [1, 0],
    [2, 2],
  ] as const) {
    const tx = storeWith(
      [written("n1", replicaWriter(1, { slot }))],
      [databaseOn(mountOf("/srv"), { replicas })],
    );
    claimRecordedBinds(tx);
    assert.deepEqual(
      placedClaims(tx).map(({ claim }) => claim),
      [claimOf("/srv", { slot })],
    );
  }
});

test("only a task of 0.8.0 that waits on an empty directory is placed anew", () => {
  const waiting = { nodeID: "n1", state: "preparing", requiredBinds: ["/srv"] } as const;
  const tasks = [
    taskOf(SERVICE, { ...waiting, id: "waits" }),
    taskOf(SERVICE, { ...waiting, id: "runs", state: "running" }),
    taskOf(SERVICE, { ...waiting, id: "stops", desiredState: "shutdown" }),
    taskOf(SERVICE, { ...waiting, id: "job", jobIteration: 1 }),
    taskOf(SERVICE, { id: "starts", nodeID: "n1", state: "preparing" }),
  ];
  const tx = storeWith([nodeWith("n1"), EARLIER], [SERVICE], tasks);
  claimRecordedBinds(tx);
  const dismissed = tx.list("task").filter(({ orchestration }) => orchestration?.isDismissed);
  assert.deepEqual(
    dismissed.map(({ id }) => id),
    ["waits"],
  );
});
