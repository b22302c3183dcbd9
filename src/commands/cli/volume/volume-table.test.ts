import assert from "node:assert/strict";
import { test } from "node:test";
import { describeVolumes } from "./volume-table.ts";

test("a row says who uses a copy, and whose data it has", () => {
  const copy = {
    Name: "data",
    NodeID: "a",
    NodeState: "ready",
    Users: [],
    KeptFor: [],
    LeftBy: [],
  };
  const Volumes = [
    { ...copy, Hostname: "n1", Users: ["db.1", "web.1"] },
    { ...copy, Hostname: "n2", NodeState: "down", KeptFor: ["db.2"], LeftBy: ["db.1"] },
  ];
  assert.deepEqual(describeVolumes({ Volumes, Unlisted: ["n3"] }), [
    "VOLUME   NODE        USERS         NOTE",
    "data     n1          db.1, web.1",
    "data     n2 (down)   -             kept for db.2; left behind by db.1",
    "",
    "only volumes of tasks are known on n3: no Engine, or too many volumes",
  ]);
});
