import assert from "node:assert/strict";
import { it } from "node:test";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { Monitor } from "./monitor.ts";

it("a monitor is started again if the kernel cannot start a process", async () => {
  const clock = new FakeClock();
  let gaps = 0;
  const components = { clock, log: silentLogger, onLine: () => {}, onGap: () => gaps++ };
  // Node.js throws for this command, as it does without memory for a process.
  const monitor = new Monitor(components, ["true\0"]);
  monitor.start();
  assert.equal(gaps, 1);
  clock.advance(250);
  assert.equal(gaps, 3);
  await monitor.stop();
  assert.deepEqual(clock.pending(), []);
});
