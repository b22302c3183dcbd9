import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeID } from "../../base/ids.ts";
import { onlyCopiesOn } from "./only-copies.ts";
import {
  claimOf,
  databaseOn,
  globalWriter,
  mountOf,
  nodeWith,
  recordOf,
  replicaWriter,
  storeWith,
} from "./testing/stored-copies.ts";

const DATA = mountOf("data");
const [ONE, TWO] = [databaseOn(DATA), databaseOn(DATA, { replicas: 2 })];
const GLOBAL = databaseOn(DATA, { global: true });
const CACHE = databaseOn(DATA, { spec: { labels: { "weft.failover.after": "0" } } });

const claiming = (id: string, fields = {}) =>
  nodeWith(id, [], { volumeClaims: [claimOf("data", fields)] });
const leaving = (fields = {}) =>
  claiming("n2", { left: [{ nodeID: "n1" as NodeID, name: "n1", ...fields }] });
const written = (id: string, fields = {}, init = {}) =>
  nodeWith(id, [recordOf("data", [globalWriter(1)], fields)], init);
const FORGOTTEN = { spareCopies: [{ volume: "data", state: "forgotten" }] };
const ADDED = { slot: 2, isAdded: true };

for (const [what, isOnly, services, nodes] of [
  ["a replica's copy", true, [ONE], [claiming("n1")]],
  ["a stopped replica's copy", true, [databaseOn(DATA, { replicas: 0 })], [claiming("n1")]],
  ["a copy that a replica has left", true, [ONE], [nodeWith("n1"), leaving()]],
  [
    "a left copy whose files a user has copied",
    false,
    [ONE],
    [nodeWith("n1"), leaving({ isCopied: true })],
  ],
  ["an added replica's copy", true, [TWO], [claiming("n1", ADDED)]],
  ["the copy of an added replica that is gone", false, [ONE], [claiming("n1", ADDED)]],
  ["a removed service's copy", false, [], [claiming("n1")]],
  ["a cache", false, [CACHE], [claiming("n1")]],
  [
    "a replica's record without a claim",
    false,
    [ONE],
    [nodeWith("n1", [recordOf("data", [replicaWriter(1)])])],
  ],
  ["a global service's last copy", true, [GLOBAL], [written("n1"), nodeWith("n2")]],
  ["one of a global service's two copies", false, [GLOBAL], [written("n1"), written("n2")]],
  [
    "a global service's copy beside an empty one",
    true,
    [GLOBAL],
    [written("n1"), written("n2", { content: "none" })],
  ],
  [
    "a global service's copy beside a lost one",
    true,
    [GLOBAL],
    [written("n1"), written("n2", { isMissing: true })],
  ],
  [
    "a global service's copy beside one that is given up",
    true,
    [GLOBAL],
    [written("n1"), written("n2", {}, FORGOTTEN)],
  ],
  [
    "a global service's copy beside another service's",
    true,
    [GLOBAL],
    [written("n1"), written("n2", { writers: [globalWriter(2, { service: "other" })] })],
  ],
] as const) {
  test(`${what} is ${isOnly ? "lost" : "no loss"} with its node`, () => {
    const copies = onlyCopiesOn(storeWith(nodes, services), nodes[0]);
    assert.deepEqual(
      copies.map(({ volume }) => volume),
      isOnly ? ["data"] : [],
    );
  });
}
