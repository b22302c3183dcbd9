/** The order of handovers. test/netns/slow/floating-flows.test.ts has their flows. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { OldHolder } from "./old-holder.ts";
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

test("a second node waits for an unfinished handover until that is 4 s old", async () => {
  const { list, pass, guarded } = oldHolder();
  void list(2);
  await pass(3_000);
  void list(3);
  await pass(999);
  assert.deepEqual(guarded, [2]);
  await pass(1);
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
