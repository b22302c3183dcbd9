/** The order of handovers. test/netns/slow/floating-flows.test.ts has their flows. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { OldHolder, TURN_MS } from "./old-holder.ts";
import type { HandoverHere } from "./own-tasks.ts";

const ADDRESS = "192.0.2.50";

/** `guarded` has the nodes whose handovers have reached the kernel. A handover stays at that step, unless `assign` rejects. */
function oldHolder(assign = () => new Promise<void>(() => {})) {
  const clock = new FakeClock();
  const holder = new OldHolder({ mesh: () => undefined, clock, log: silentLogger });
  const guarded: number[] = [];
  const list = (to: number) => {
    const guard = () => {
      guarded.push(to);
      return assign();
    };
    const tables = { assign: guard, clear: async () => {} };
    const handover = { id: to, address: ADDRESS, from: 1, to };
    return holder.list({ handover, tables } as unknown as HandoverHere);
  };
  const pass = async (ms: number) => {
    clock.advance(ms);
    await turn();
  };
  return { holder, list, pass, guarded };
}

test("a second node is refused while a slow handover may still go on", async () => {
  const { list, pass, guarded } = oldHolder();
  void list(2);
  await pass(3_000);
  const second = list(3).then(() => "listed", String);
  await pass(1_000);
  assert.deepEqual(guarded, [2]);
  assert.match(await second, /another node is taking/);
  await pass(TURN_MS - 4_000);
  void list(3);
  await pass(0);
  assert.deepEqual(guarded, [2, 3]);
});

test("a second node follows a handover that has failed at once", async () => {
  const { list, guarded } = oldHolder(() => Promise.reject(new Error("no memory")));
  for (const to of [2, 3]) await assert.rejects(list(to), /no memory/);
  assert.deepEqual(guarded, [2, 3]);
});

test("a release does not wait for a handover whose list has failed", async () => {
  const { holder, list, pass } = oldHolder(() => Promise.reject(new Error("no memory")));
  await assert.rejects(list(2), /no memory/);
  let isDropped = false;
  void holder.release(ADDRESS, async () => void (isDropped = true));
  await pass(0);
  assert.equal(isDropped, true);
});
