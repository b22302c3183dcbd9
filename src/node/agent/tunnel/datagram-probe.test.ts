import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { pacedClock } from "../../../base/testing/paced-clock.ts";
import { checksumsArrive, datagramArrives } from "./datagram-probe.ts";

/** Whether those with and without checksums are refused, time after time. */
const CASES = [
  ["all is well", [true], [], true],
  ["a refusal was lost", [false, true], [true], true],
  ["only those without arrive", [false, false], [true], false],
  ["a firewall is silent", [false], [false], undefined],
] as const;

for (const [what, withChecksum, without, expected] of CASES) {
  test(`checksums, where ${what}: ${expected}`, async () => {
    const clock = new FakeClock();
    const refusals = { with: [...withChecksum] as boolean[], without: [...without] as boolean[] };
    const found = checksumsArrive("10.255.0.3", clock, undefined, async (_address, checksum) => {
      queueMicrotask(() => queueMicrotask(() => queueMicrotask(() => clock.advance(2_000))));
      const refused = (checksum ? refusals.with : refusals.without).shift();
      assert.ok(refused !== undefined, "the client is closed than that");
      return refused;
    });
    assert.equal(await found, expected);
    assert.deepEqual(refusals, { with: [], without: [] });
  });
}

test("this host's kernel refuses a datagram to a closed port", async () => {
  // The clock's own timers keep no process alive.
  const alive = setInterval(() => {}, 1_000);
  assert.equal(await checksumsArrive("127.0.0.1", pacedClock), true);
  assert.equal(await datagramArrives("127.0.0.1", 1_450, pacedClock), true);
  assert.equal(await datagramArrives("127.0.0.1", 70_000, pacedClock), false, "too long a packet");
  clearInterval(alive);
});
