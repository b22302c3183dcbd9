import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { UnavailableError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { MovedManagers } from "./moved-managers.ts";

const [OLD, NEW] = ["192.0.2.1:2400", "192.0.2.9:2400"];

/** The manager "b" is stored at OLD, and answers at these addresses. */
function setUp(...answering: readonly string[]) {
  const world = { answering, stored: { b: OLD } };
  const clock = new FakeClock();
  const moved = new MovedManagers({
    clock,
    log: silentLogger,
    stored: () => world.stored,
    connect: async ({ addr }) => {
      if (world.answering.includes(addr)) return new PassThrough();
      throw new UnavailableError("no answer");
    },
  });
  moved.noteSource("b", "::ffff:192.0.2.9");
  return { world, clock, moved };
}

test("a manager is found at the source of its connections, until the store has another address", async () => {
  const { world, moved } = setUp(NEW);
  await moved.connect("b");
  assert.deepEqual(moved.addresses, { b: NEW });
  world.stored = { b: "192.0.2.20:2400" };
  assert.deepEqual(moved.addresses, world.stored);
});

test("the source counts only if the manager answers there, and not at its stored address", async () => {
  const both = setUp(OLD, NEW).moved;
  await both.connect("b");
  assert.deepEqual(both.addresses, { b: OLD });
  const neither = setUp().moved;
  await assert.rejects(neither.connect("b"), UnavailableError);
  assert.deepEqual(neither.addresses, { b: OLD });
});

test("a manager that answers at its stored address again is known there", async () => {
  const { world, clock, moved } = setUp(NEW);
  await moved.connect("b");
  for (const answering of [[NEW], [OLD, NEW]]) {
    world.answering = answering;
    clock.advance(6_000);
    await setImmediate();
    assert.deepEqual(moved.addresses, { b: answering[0] });
  }
});
