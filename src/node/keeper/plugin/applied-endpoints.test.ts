import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { createLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { APPLIED_MS_MAX, AppliedEndpoints } from "./applied-endpoints.ts";

function withDaemon() {
  const clock = new FakeClock();
  const logged: string[] = [];
  const log = createLogger({ level: "warn", write: (line) => void logged.push(line) });
  const applied = new AppliedEndpoints({ clock, log });
  applied.noteDaemon(true);
  return { applied, clock, logged };
}

const stateOf = (wait: Promise<void>) =>
  Promise.race([wait.then(() => "starts"), settled("waits")]);

test("a container waits for its own endpoint, whose confirmation may come first", async () => {
  const { applied, clock, logged } = withDaemon();
  const [one, two] = [applied.untilApplied("one"), applied.untilApplied("two")];
  applied.confirm(["one", "three"]);
  const states = await Promise.all([one, two, applied.untilApplied("three")].map(stateOf));
  assert.deepEqual(states, ["starts", "waits", "starts"]);
  applied.confirm(["two"]);
  assert.equal(await stateOf(two), "starts");
  clock.advance(APPLIED_MS_MAX);
  await settled();
  assert.deepEqual(logged, []);
});

test("no container waits for a daemon that is gone", async () => {
  const { applied } = withDaemon();
  const earlier = applied.untilApplied("one");
  applied.noteDaemon(false);
  assert.equal(await stateOf(earlier), "starts");
  assert.equal(await stateOf(applied.untilApplied("two")), "starts");
});

test("a daemon that hangs delays a container for a limited time, and the log says so", async () => {
  const { applied, clock, logged } = withDaemon();
  const wait = applied.untilApplied("one");
  clock.advance(APPLIED_MS_MAX - 1);
  assert.equal(await stateOf(wait), "waits");
  clock.advance(1);
  assert.equal(await stateOf(wait), "starts");
  assert.match(logged.join(), /before it has its virtual IPs.*endpointID=one/);
});
