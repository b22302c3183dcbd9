import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { StallMeter } from "./stall-meter.ts";

function setUp() {
  const clock = new FakeClock();
  const monotonic = clock.monotonic.bind(clock);
  let stalledMs = 0;
  clock.monotonic = () => monotonic() + stalledMs;
  const meter = new StallMeter(clock);
  /** Lets the process do nothing for this time, and returns what the meter finds. */
  const lostIn = (ms: number) => {
    const before = meter.lostMs();
    stalledMs += ms;
    // The timers that became due meanwhile fire.
    clock.advance(1_000);
    return meter.lostMs() - before;
  };
  return { clock, lostIn };
}

test("a process that runs loses no time, and a stall is measured too short by a tick at most", () => {
  const { clock, lostIn } = setUp();
  assert.equal(lostIn(0), 0);
  for (let each = 0; each < 20; each++) {
    clock.advance(90);
    const lostMs = lostIn(600);
    assert.ok(lostMs >= 350 && lostMs <= 600, String(lostMs));
  }
});
