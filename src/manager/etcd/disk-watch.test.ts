import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { DiskWatch } from "./disk-watch.ts";

test("a manager with little disk space hands over once a minute, and recovers", async () => {
  const clock = new FakeClock();
  let free = 400 * 1024 ** 2;
  let handedOver = 0;
  const watch = new DiskWatch({
    directory: "/var/lib/weft/store",
    clock,
    log: silentLogger,
    handOver: async () => void (handedOver += 1),
    freeBytes: async () => free,
  });
  const wait = async (ms: number) => {
    for (let at = 0; at < ms; at += 2_000) {
      while (!clock.pending().includes("disk")) await setImmediate();
      clock.advance(2_000);
      await setImmediate();
    }
    while (!clock.pending().includes("disk")) await setImmediate();
  };
  watch.start();
  await wait(10_000);
  assert.deepEqual([watch.problem, handedOver], ["", 0]);
  free = 200 * 1024 ** 2;
  await wait(10_000);
  assert.match(watch.problem, /has 200 MB left, and etcd needs 300 MB: make room/);
  assert.equal(handedOver, 1);
  await wait(60_000);
  assert.equal(handedOver, 2);
  free = 400 * 1024 ** 2;
  await wait(2_000);
  assert.equal(watch.problem, "");
  await watch.stop();
});
