import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { DeadEndpoints } from "./dead-endpoints.ts";

test("endpoints that answer are asked rarely after a while, and often again once one is silent", async (t) => {
  const clock = new FakeClock();
  const asked: number[] = [];
  let answers = true;
  const endpoint = { taskID: "t1", address: "10.255.0.9", nodeIndex: 2, state: "live" } as const;
  const suspect = {
    overlayAddress: "10.255.0.2",
    endpoints: [endpoint],
    overlayOnlyTasks: [],
    hidesSilent: true,
  };
  const dead = new DeadEndpoints({
    clock,
    log: silentLogger,
    suspects: () => [suspect],
    onRound: () => {},
    probe: {
      askProgram: async () => "refused",
      answers: async () => {
        asked.push(clock.monotonic());
        return answers;
      },
    },
  });
  t.after(() => dead.stop());
  const pass = async (ms: number) => {
    for (let at = 0; at < ms; at += 100) {
      clock.advance(100);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  dead.markDirty();
  await pass(60_000);
  assert(asked.length < 35, `${asked.length} questions in a minute`);
  answers = false;
  await pass(3_000);
  assert.deepEqual(dead.silent(), ["t1"]);
});
