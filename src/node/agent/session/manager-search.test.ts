import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { ManagerSearch } from "./manager-search.ts";

/** A searching node whose peer gives these answers. */
function searching(answers: string[]) {
  const [clock, tried] = [new FakeClock(), [] as string[]];
  let serve = async (payload: Buffer): Promise<Buffer> => payload;
  const search = new ManagerSearch({
    clock,
    random: { next: () => 0 },
    channel: {
      request: async () => Buffer.from(answers.shift() ?? ""),
      serve: (answer) => (serve = answer),
    },
    peers: () => ["peer"],
    known: () => ["10.0.0.1:2377"],
    tryManager: (addr) => tried.push(addr),
  });
  search.start();
  async function askAll(): Promise<void> {
    while (answers.length > 0) {
      clock.advance(5_000);
      await setImmediate();
    }
  }
  return { search, clock, tried, askAll, answer: async () => String(await serve(Buffer.of())) };
}

test("a node tries only new and valid addresses", async () => {
  const invalid = "example.com:2377 10.0.0.2 10.0.0.2:0 10.0.0.2:70000 fd00::2:2377 unix:/run/a:1";
  const { tried, askAll } = searching([invalid, "", "10.0.0.1:2377 [fd00::2]:2377"]);
  await askAll();
  assert.deepEqual(tried, ["[fd00::2]:2377"]);
});

test("a peer cannot make a node try addresses without end", async () => {
  const { tried, askAll } = searching(Array.from({ length: 20 }, (_, at) => `10.0.1.${at}:2377`));
  await askAll();
  assert.equal(tried.length, 8);
});

test("only a node with a session names its managers, and it asks nothing", async () => {
  const { search, clock, answer } = searching([]);
  search.setManagers(["10.0.0.1:2377", "10.0.0.2:2377"]);
  assert.equal(await answer(), "");
  search.stop();
  assert.equal(await answer(), "10.0.0.1:2377 10.0.0.2:2377");
  assert.deepEqual(clock.pending(), []);
});
