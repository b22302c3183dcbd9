import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { LAST_BYTES_MS_MAX, LastBytes, STALLED_MS } from "./last-bytes.ts";

const HEADING = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt\n";
const STEP_MS = 50;

const socket = (state: string, queued: number) =>
  `   0: 0500FF0A:0050 C863A8C0:C350 ${state} ${queued.toString(16).padStart(8, "0")}:00000000 01:00000014 00000000\n`;

/** The time for which a sandbox keeps its links. `socketsAt` gives its sockets at each time. */
async function keptMs(socketsAt: (ms: number) => string, stopping = "box"): Promise<number> {
  const clock = new FakeClock();
  let ms = 0;
  const lastBytes = new LastBytes({ clock, readTables: async () => HEADING + socketsAt(ms) });
  lastBytes.expectStop(stopping);
  // A container leaves its networks one after the other.
  const left = lastBytes.untilDelivered("box").then(() => lastBytes.untilDelivered("box"));
  while ((await Promise.race([left, settled("waits")])) === "waits") {
    assert.ok(ms < 60_000, "the wait has no limit");
    ms += STEP_MS;
    clock.advance(STEP_MS);
  }
  return ms;
}

test("a stopped task keeps its links until its clients have acknowledged all data", async () => {
  for (const state of ["04", "09", "0B"]) {
    assert.equal(await keptMs((ms) => socket(state, Math.max(1, 2_001 - ms))), 2_000);
  }
});

test("a client that stalls or is too slow delays the removal only for a limited time", async () => {
  assert.equal(await keptMs(() => socket("04", 5_000)), STALLED_MS);
  assert.equal(await keptMs((ms) => socket("04", 1_000_000 - ms)), LAST_BYTES_MS_MAX);
});

test("a crash, a FIN alone, open sockets and a lost sandbox delay nothing", async () => {
  assert.equal(await keptMs(() => socket("04", 5_000), "other"), 0);
  assert.equal(await keptMs(() => socket("04", 1) + socket("01", 5_000)), 0);
  assert.equal(await keptMs(() => assert.fail("no such file")), 0);
});
