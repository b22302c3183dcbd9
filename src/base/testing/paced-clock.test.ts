import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { pacedClock } from "./paced-clock.ts";

test("a deadline does not pass while the process stands still, but afterwards", async () => {
  let isLate = false;
  pacedClock.timer("deadline", 50, () => (isLate = true));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
  await pause(1);
  assert.equal(isLate, false);
  while (!isLate) await pause(1);
});
