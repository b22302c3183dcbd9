import assert from "node:assert/strict";
import { test } from "node:test";
import { renderWear } from "./table.ts";

test("a gauge grows if its last third is above its second, whatever the first was", () => {
  const rounds = [1, 2, 3].map((round) => [
    { name: "leak", unit: "count", value: 500 + round } as const,
    { name: "cache", unit: "bytes", value: Math.min(round, 2) * 1_024 + round } as const,
  ]);
  const table = renderWear({ starts: 15, rounds });
  assert.match(table, /leak +501 +502 +503 +YES/);
  assert.match(table, /cache +1 KiB +2 KiB +2 KiB +no/);
});
