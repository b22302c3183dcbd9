import assert from "node:assert/strict";
import { test } from "node:test";
import type { StatsAnswer } from "../../../daemon/api/weft/reports/stats-answer.ts";
import { describeStats } from "./stats-table.ts";

const USED = { CPUPercent: 12.44, MemoryBytes: 1.5 * 2 ** 20, Restarts: 2 };
const HOST = { Tasks: 1, CPUs: 2, MemoryTotalBytes: 2 ** 32 };
const ANSWER: StatsAnswer = {
  At: 0,
  Services: [{ ID: "s", Name: "web", Tasks: 2, ...USED }],
  Tasks: [
    { ID: "t10", Name: "web.10", ServiceID: "s", NodeID: "b", Restarts: 0 },
    { ID: "t9", Name: "web.9", ServiceID: "s", NodeID: "a", MemoryLimitBytes: 2 ** 26, ...USED },
  ],
  Nodes: [
    { ID: "b", Hostname: "n2", ...HOST, Restarts: 0, Problem: "it is down" },
    { ID: "a", Hostname: "n1", ...HOST, ...USED },
  ],
};
const NOTE = ["", "node n2 is not measured: it is down"];

test("each table is sorted, and names the nodes that its figures lack", () => {
  assert.deepEqual(describeStats(ANSWER, "service"), [
    "SERVICE   TASKS   CPU     MEMORY   RESTARTS",
    "web       2       12.4%   1.5MiB   2",
    ...NOTE,
  ]);
  assert.deepEqual(describeStats(ANSWER, "task"), [
    "TASK     NODE   CPU     MEMORY / LIMIT   RESTARTS",
    "web.9    n1     12.4%   1.5MiB / 64MiB   2",
    "web.10   n2     -       -                0",
    ...NOTE,
  ]);
  assert.deepEqual(describeStats(ANSWER, "node"), [
    "NODE   TASKS   CPU / TOTAL    MEMORY / TOTAL   RESTARTS",
    "n1     1       12.4% / 200%   1.5MiB / 4GiB    2",
    "n2     1       - / 200%       - / 4GiB         0",
    ...NOTE,
  ]);
});
