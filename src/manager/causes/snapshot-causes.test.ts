import assert from "node:assert/strict";
import { test } from "node:test";
import {
  databaseOn,
  mountOf,
  nodeWith,
  storeWith,
} from "../local-volumes/testing/stored-copies.ts";
import { dueMs } from "../snapshots/snapshots.ts";
import { putSnapshotResults, putSnapshotSettings } from "../store/records/snapshot-records.ts";
import { diagnoser } from "./diagnosis.ts";
import { fixOf, snapshotCauses } from "./snapshot-causes.ts";

const HOUR_MS = 3_600_000;
const SETTINGS = {
  repository: "/backups",
  password: "a",
  variables: {},
  schedule: "0 3 * * *",
  sinceMs: 0,
  requests: 0,
};
const RUN = {
  id: "4f2a91c7",
  startedAtMs: 3 * HOUR_MS,
  endedAtMs: 4 * HOUR_MS,
  requests: 0,
  volumes: 0,
  bytes: 0,
  pauseMs: 0,
  failures: [],
};

test("a snapshot is due at its time, after a request, and an hour after the repository has failed", () => {
  assert.equal(dueMs(SETTINGS, {}), 3 * HOUR_MS);
  assert.equal(dueMs(SETTINGS, { last: RUN }), 27 * HOUR_MS);
  assert.equal(dueMs({ ...SETTINGS, requests: 1 }, { last: RUN }), 0);
  assert.equal(dueMs(SETTINGS, { last: { ...RUN, error: "refused" } }), 5 * HOUR_MS);
});

test("a snapshot is overdue six hours after its time", () => {
  const tx = storeWith([nodeWith("n1")], []);
  putSnapshotSettings(tx, SETTINGS);
  assert.deepEqual(snapshotCauses(tx, 9 * HOUR_MS), []);
  assert.match(snapshotCauses(tx, 9 * HOUR_MS + 1)[0]?.problem ?? "", /overdue/);
});

test("a volume's failure is its node's problem, and fails no deploy of its service", () => {
  const service = databaseOn(mountOf("data"), { replicas: 0 });
  const tx = storeWith([nodeWith("n1"), nodeWith("n2")], [service]);
  const failure = { volumes: ["data"], nodeID: "n2", node: "n2", services: ["db"], reason: "" };
  putSnapshotSettings(tx, SETTINGS);
  putSnapshotResults(tx, {
    last: { ...RUN, failures: [{ ...failure, tooLarge: "for the disk" }] },
  });
  const [cause] = snapshotCauses(tx, 0);
  assert.deepEqual(cause?.nodeIDs, ["n2"]);
  assert.match(cause.fix, /give db the label weft\.snapshot/);
  const { causes, remarks } = diagnoser(tx, 0)(service);
  assert.deepEqual([causes, remarks], [[], [cause.problem]]);
  tx.put("service", { ...service, spec: { ...service.spec, labels: { "weft.snapshot": "off" } } });
  assert.deepEqual(snapshotCauses(tx, 0), []);
});

test("the fix for a failure that may have passed begins with another snapshot", () => {
  const failure = { volumes: ["data"], nodeID: "n2", node: "n2", services: ["db"], reason: "" };
  assert.match(fixOf(failure), /^When the cause is gone, run 'weft snapshot now'\./);
});
