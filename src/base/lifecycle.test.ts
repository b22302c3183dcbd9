import assert from "node:assert/strict";
import { it } from "node:test";
import { messageOf } from "./errors.ts";
import { Reconciler, stopAll } from "./lifecycle.ts";
import { FakeClock } from "./testing/fake-clock.ts";

it("stops all of them after a failure, and rejects with the first failure", async () => {
  const stopped: string[] = [];
  const stop = (name: string, error?: Error) => async () => {
    stopped.push(name);
    if (error !== undefined) throw error;
  };
  const stops = [
    stop("a"),
    stop("b", new Error("first")),
    stop("c", new Error("second")),
    stop("d"),
  ];
  await assert.rejects(stopAll(stops), { message: "first" });
  assert.deepEqual(stopped, ["a", "b", "c", "d"]);
  await stopAll([stop("e"), () => undefined]);
});

it("reports the same failure once, and again after another failure or a success", async () => {
  const reported: string[] = [];
  let fault: string | undefined;
  const loop = new Reconciler({
    pass: async () => {
      if (fault !== undefined) throw new Error(fault);
    },
    onError: (error) => void reported.push(messageOf(error)),
  });
  for (fault of ["full", "full", "away", "away", undefined, "away"]) {
    loop.markDirty();
    await loop.idle();
  }
  assert.deepEqual(reported, ["full", "away", "away"]);
  await loop.stop();
});

it("repeats a failed pass after a pause of its clock", async () => {
  const clock = new FakeClock();
  let passes = 0;
  const loop = new Reconciler({
    clock,
    retryMs: 5_000,
    pass: async () => {
      passes += 1;
      if (passes < 3) throw new Error("not yet");
    },
    onError: () => {},
  });
  loop.markDirty();
  for (const expected of [1, 2, 3, 3]) {
    await loop.idle();
    assert.equal(passes, expected);
    clock.advance(4_999);
    await loop.idle();
    assert.equal(passes, expected);
    clock.advance(1);
  }
  await loop.stop();
});

it("serves other work between two passes", async () => {
  let passes = 0;
  const loop = new Reconciler({
    pass: async () => {
      passes += 1;
      if (passes < 10) loop.markDirty();
    },
    onError: () => {},
  });
  loop.markDirty();
  await new Promise((resolve) => setImmediate(resolve));
  await new Promise((resolve) => setImmediate(resolve));
  assert.ok(passes < 10, String(passes));
  await loop.idle();
  assert.equal(passes, 10);
});
