import assert from "node:assert/strict";
import { test } from "node:test";
import { growingGauges, renderWear } from "./table.ts";

test("a gauge grows if its last third is above its second, whatever the first was", () => {
  const rounds = [1, 2, 3].map((round) => [
    { name: "leak", unit: "count", value: 500 + round } as const,
    { name: "cache", unit: "bytes", value: Math.min(round, 2) * 1_024 + round } as const,
  ]);
  const table = renderWear({ starts: 15, rounds });
  assert.match(table, /leak +501 +502 +503 +YES/);
  assert.match(table, /cache +1 KiB +2 KiB +2 KiB +no/);
  assert.deepEqual(growingGauges({ starts: 15, rounds }), ["leak"]);
});

test("a count that varies grows only beyond its earlier readings", () => {
  const readings = {
    varies: [9, 9, 9, 5, 5, 7, 7, 7, 5],
    leaks: [5, 5, 5, 5, 5, 7, 8, 8, 5],
  };
  const rounds = readings.varies.map((_, at) =>
    Object.entries(readings).map(
      ([name, values]) => ({ name, unit: "count", value: values[at] ?? 0 }) as const,
    ),
  );
  const table = renderWear({ starts: 45, rounds });
  assert.match(table, /varies +9 +5 +7 +no/);
  assert.match(table, /leaks +5 +5 +8 +YES/);
});
