import assert from "node:assert/strict";
import { test } from "node:test";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { Heartbeats } from "./heartbeat.ts";

test("the period grows from 200 nodes on up to Docker's, and both waits grow by as much", () => {
  const timesOf = (size: number) => {
    const { periodMs, graceMs, patienceMs } = new Heartbeats(createMemoryStore(), "n1", {
      size,
    }).timing("n2");
    return [periodMs, graceMs, patienceMs];
  };
  assert.deepEqual([200, 400, 1_000, 10_000].map(timesOf), [
    [1_000, 2_250, 15_000],
    [2_000, 3_250, 16_000],
    [5_000, 6_250, 19_000],
    [5_000, 6_250, 19_000],
  ]);
});

test("a node does not become late when most other sessions end", () => {
  const sessions = { size: 1_000 };
  const heartbeats = new Heartbeats(createMemoryStore(), "n1", sessions);
  const { nextMs, graceMs } = heartbeats.answer("n2");
  assert.ok(nextMs >= 3_750);
  assert.equal(graceMs, 2_250);
  sessions.size = 3;
  assert.ok(heartbeats.timing("n2").periodMs >= nextMs);
});
