import assert from "node:assert/strict";
import { test } from "node:test";
import { Count } from "../../base/metrics/metrics.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { Elections, parseElectionTimeout, timingOptions } from "./elections.ts";

test("the election timeout is a duration from 1s to 10s", () => {
  assert.deepEqual(["1s", "2500ms", "10s"].map(parseElectionTimeout), [1_000, 2_500, 10_000]);
  for (const text of ["", "0", "5", "999ms", "11s", "-2s", "soon"]) {
    assert.throws(() => parseElectionTimeout(text), /must be a duration from 1s to 10s, not/);
  }
});

test("etcd gets at least the election timeout, in five or more whole heartbeat intervals", () => {
  for (const wanted of [1_000, 1_099, 1_101, 2_500, 2_501, 4_000, 10_000]) {
    const [interval = 0, timeout = 0] = timingOf(wanted);
    assert.equal(timeout % interval, 0);
    assert.ok(
      timeout >= Math.max(wanted, 5 * interval) && timeout < wanted + interval,
      `${timeout} ms`,
    );
  }
});

test("heartbeats are a tenth of the timeout, and a manager with the shortest timeout follows any leader", () => {
  assert.deepEqual(
    [timingOf(undefined), timingOf(3_000)],
    [
      [400, 4_000],
      [300, 3_000],
    ],
  );
  // The first interval may have nearly passed when a heartbeat arrives.
  assert.deepEqual(timingOf(1_000), [220, 1_100]);
  const [longest = 0] = timingOf(10_000);
  assert.ok(2 * longest < 1_100 - 220);
});

test("five elections within an hour give a warning, which ends when the leader stays", () => {
  const [clock, total] = [new FakeClock(), new Count()];
  const elections = new Elections(clock, total);
  for (const term of [7n, 7n, 8n, 8n, 12n, 13n, 14n]) elections.noteTerm(term);
  assert.deepEqual([total.value, elections.warning], [4, undefined]);
  clock.advance(50 * 60_000);
  elections.noteTerm(15n);
  assert.match(elections.warning?.problem ?? "", /5 times within an hour/);
  clock.advance(11 * 60_000);
  assert.deepEqual([total.value, elections.warning], [5, undefined]);
});

/** etcd's heartbeat interval and election timeout. */
function timingOf(electionMs: number | undefined): readonly number[] {
  return timingOptions(electionMs).map((each) => Number(each.split("=")[1]));
}
