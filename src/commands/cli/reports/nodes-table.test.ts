import assert from "node:assert/strict";
import { test } from "node:test";
import { describeNodes } from "./nodes-table.ts";

const NODE = { Availability: "active", Addr: "", Message: "", Causes: [] };
const LEADER = { ...NODE, ID: "a", Hostname: "n1", Role: "manager", Leader: true, State: "ready" };
const WORKER = { ...NODE, ID: "b", Hostname: "n2", Role: "worker", Leader: false, State: "down" };

test("each node that has connected has its version", () => {
  const leader = { ...LEADER, Version: "1.2.0" };
  assert.deepEqual(describeNodes([leader, WORKER]), [
    "NODE   HOSTNAME   ROLE     STATE   VERSION",
    "a      n1         leader   ready   1.2.0",
    "b      n2         worker   down    unknown",
  ]);
});
