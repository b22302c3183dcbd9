import assert from "node:assert/strict";
import { test } from "node:test";
import { CheckQueue } from "./check-queue.ts";

/** Each check resolves with its place among all checks. */
function withGuesses(clients: number) {
  const queue = new CheckQueue();
  let checks = 0;
  const add = (route: string, client: string) => queue.add(route, client, async () => ++checks);
  const guesses = Array.from({ length: clients * 60 }, (_, at) => add("wiki", `${at % clients}`));
  return { add, admitted: guesses.filter((guess) => guess !== undefined) };
}

test("a login at another route waits for one guess, even if it has a guesser's address", async () => {
  const { add, admitted } = withGuesses(1_100);
  assert.equal(admitted.length, 1_024);
  assert.equal(await add("shop", "0"), 2);
  await Promise.all(admitted);
  assert.equal(await add("wiki", "0"), 1_026);
});

test("a login at the same route waits for one guess of each other client", async () => {
  assert.equal(await withGuesses(20).add("wiki", "user"), 21);
});
