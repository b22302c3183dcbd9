import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { seededRandom } from "../../../base/testing/seeded-random.ts";
import { DelayedAnswers } from "./delayed-answers.ts";
import { lookUp } from "./lookup.ts";
import { NameIndex } from "./name-index.ts";
import type { NameEntry } from "./name-sets.ts";

const TASK = "10.0.1.5";
const EXPECTED = { delayed: true, members: [TASK] } as const;

function setUp(first: Omit<NameEntry, "names">) {
  const clock = new FakeClock();
  const delays = new DelayedAnswers(clock);
  const index = new NameIndex({ suffix: "app", subnets: [] });
  const set = (entry: typeof first) => {
    index.change({ put: [{ id: "db", entries: [{ names: ["tasks.db"], ...entry }] }], remove: [] });
    delays.noteChange();
  };
  /** Undefined if the query does not wait. */
  const ask = (from = "10.0.1.9") => {
    const scope = { sets: [index], zone: false, client: new Set([from]) };
    const find = () => lookUp(scope, { name: "tasks.db", type: "A" }, seededRandom(1));
    return delays
      .after(find(), find)
      ?.then((found) => found.kind === "data" && found.answers.map(({ data }) => data));
  };
  set(first);
  return { clock, set, ask };
}

test("a query waits while its name has no address, and gets that of the next task", async () => {
  const { clock, set, ask } = setUp({ delayed: true });
  const answer = ask();
  clock.advance(8_000);
  set(EXPECTED);
  set({ addresses: ["10.0.1.6"] });
  assert.deepEqual(await answer, ["10.0.1.6"]);
  assert.equal(ask(), undefined);
});

test("an existing address is answered at once, also if a daemon of 0.6.0 asks for a wait", () => {
  assert.equal(setUp({ ...EXPECTED, addresses: [TASK] }).ask(), undefined);
});

test("the service's own tasks get the empty answer at once, and other clients before they give up", async () => {
  const { clock, ask } = setUp(EXPECTED);
  assert.equal(ask(TASK), undefined);
  const answer = ask();
  clock.advance(9_000);
  assert.deepEqual(await answer, []);
});

test("queries do not wait for ever for a daemon that has stopped", () => {
  const { clock, ask } = setUp(EXPECTED);
  clock.advance(60_000);
  assert.equal(ask(), undefined);
});
