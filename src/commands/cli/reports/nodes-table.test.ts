import assert from "node:assert/strict";
import { test } from "node:test";
import { describeNodes } from "./nodes-table.ts";

const NODE = { Availability: "active", Addr: "", Message: "", Causes: [] };
const LEADER = { ...NODE, ID: "a", Hostname: "n1", Role: "manager", Leader: true, State: "ready" };
const WORKER = { ...NODE, ID: "b", Hostname: "n2", Role: "worker", Leader: false, State: "down" };

test("each node has its version, or the reason why it is unknown", () => {
  const leader = { ...LEADER, Version: "0.3.0" };
  assert.deepEqual(describeNodes([leader, WORKER]), [
    "NODE   HOSTNAME   ROLE     STATE   VERSION",
    "a      n1         leader   ready   0.3.0",
    "b      n2         worker   down    unknown",
    "",
    "unknown: only a leader with Weft 0.3.0 or newer records the version when a node connects",
  ]);
  assert.equal(describeNodes([leader]).length, 2);
});
