import assert from "node:assert/strict";
import { test } from "node:test";
import { lostOf, Tally } from "./tally.ts";

test("losses are counted by client and reason, and are among the sent requests", () => {
  const tally = new Tally(2);
  tally.add("curl", 0);
  tally.add("curl", 0, "error 52");
  tally.add("fetch", 0, "ECONNRESET");
  tally.add("fetch", 0, "ECONNRESET");
  const losses = { "curl error 52": 1, "fetch ECONNRESET": 2 };
  assert.deepEqual(tally.counts, { sent: 4, losses });
  assert.equal(lostOf(tally.counts), 3);
});

test("the clients are ready when each connection has had an answer", () => {
  const tally = new Tally(2);
  tally.add("curl", 0);
  tally.add("curl", 0);
  tally.add("curl", 1, "error 7");
  assert.equal(tally.isReady, false);
  tally.add("curl", 1);
  assert.equal(tally.isReady, true);
});

test("the count ends with each connection's next request, so one that hangs is lost", () => {
  const tally = new Tally(2);
  tally.add("curl", 0);
  tally.add("fetch", 0);
  tally.finish();
  tally.add("curl", 0);
  tally.add("curl", 0);
  assert.equal(tally.isFinished, false);
  tally.add("fetch", 0, "TimeoutError");
  assert.equal(tally.isFinished, true);
  assert.deepEqual(tally.counts, { sent: 4, losses: { "fetch TimeoutError": 1 } });
});
