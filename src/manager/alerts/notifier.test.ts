import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { type Problem, putNotifySettings } from "../store/records/alert-records.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { LOOK_MS, Notifier } from "./notifier.ts";

const PROBLEM: Problem = {
  about: "node",
  name: "n2",
  kind: "node-down",
  severity: "failing",
  text: "down",
};

async function cluster() {
  const clock = new FakeClock();
  const store = createMemoryStore({ clock });
  const settings = { receiver: { url: "http://chat/", sinceMs: 1 }, heartbeat: "http://beat/" };
  await store.update((tx) => putNotifySettings(tx, settings));
  const world = { problems: [PROBLEM], isAway: false, events: [] as string[], beats: 0 };
  const lead = () => {
    const notifier = new Notifier({
      store,
      clock,
      log: silentLogger,
      look: () => ({ cluster: "n1", problems: world.problems, releases: new Map() }),
      call: async (_url, message) => {
        if (message === undefined) world.beats++;
        else if (world.isAway) throw new Error("away");
        else world.events.push(...message.events.map(({ event }) => event));
      },
    });
    notifier.start();
    return notifier;
  };
  const wait = async (minutes: number) => {
    for (let ms = 0; ms < minutes * 60_000; ms += LOOK_MS) {
      clock.advance(LOOK_MS);
      for (let turn = 0; turn < 10; turn++) await setImmediate();
    }
  };
  return { store, world, lead, wait };
}

it("a leader that changes every minute posts a problem once", async () => {
  const { world, lead, wait } = await cluster();
  for (let term = 0; term < 6; term++) {
    const notifier = lead();
    await wait(1);
    await notifier.stop();
  }
  assert.deepEqual([world.events, world.beats], [["problem"], 6]);
});

it("a receiver that was away gets the messages in order, also from the next leader", async () => {
  const { world, lead, wait } = await cluster();
  world.isAway = true;
  const first = lead();
  await wait(3);
  world.problems = [];
  await wait(3);
  assert.deepEqual([first.failureOf("http://chat/"), world.beats], ["away", 6]);
  await first.stop();
  world.isAway = false;
  const second = lead();
  await wait(3);
  await second.stop();
  assert.deepEqual(world.events, ["problem", "ended"]);
});

it("a store that takes no write does not silence the leader", async (t) => {
  const { store, world, lead, wait } = await cluster();
  t.mock.method(store, "update", () => Promise.reject(new Error("the disk is full")));
  const notifier = lead();
  await wait(5);
  await notifier.stop();
  assert.deepEqual(world.events, ["problem"]);
});
