import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeRecords } from "../../shared/cluster/volumes/record-format.ts";
import { isWorthKeeping, lossesOn } from "./losses.ts";
import {
  earlierNodeOf,
  globalWriter,
  nodeWith,
  recordOf,
  replicaWriter,
  storeWith,
} from "./testing/stored-copies.ts";

const [GLOBAL, REPLICA] = [globalWriter(1), replicaWriter(2)];
const LOST = { isMissing: true, loss: "open" } as const;
const FILLED = recordOf("data", [GLOBAL]);
const { content: _, ...UNSEEN } = FILLED;

for (const [what, expected, record] of [
  ["has files", true, FILLED],
  ["its node has not looked into", true, UNSEEN],
  ["has vanished with its files", true, { ...FILLED, ...LOST }],
  ["is empty", false, { ...FILLED, content: "none" }],
  ["has vanished without an open loss", false, { ...FILLED, isMissing: true }],
] as const) {
  test(`a copy that ${what} is ${expected ? "" : "not "}worth keeping`, () => {
    assert.deepEqual(decodeRecords([record]).map(isWorthKeeping), [expected]);
  });
}

for (const [what, isLost, record] of [
  ["a global service's files", true, FILLED],
  [
    "files that a global service and a replica have written",
    true,
    recordOf("data", [GLOBAL, REPLICA]),
  ],
  ["a replica's files, for which its claim waits", false, recordOf("data", [REPLICA])],
  ["a volume on shared storage", false, { ...FILLED, isShared: true }],
  ["a volume in which no files were seen", false, UNSEEN],
  ["files whose loss was settled before", false, { ...FILLED, isMissing: true }],
] as const) {
  test(`a reinstalled host has ${isLost ? "a" : "no"} loss for ${what}`, () => {
    const node = nodeWith("n1", [recordOf("logs", [GLOBAL], LOST)]);
    const losses = lossesOn(storeWith([earlierNodeOf("n1", [record]), node], []), node);
    assert.deepEqual(
      losses.map(({ volume }) => volume),
      isLost ? ["logs", "data"] : ["logs"],
    );
  });
}

test("a removed node has no losses", () => {
  assert.deepEqual(lossesOn(storeWith([earlierNodeOf("n1", [FILLED])], []), undefined), []);
});
