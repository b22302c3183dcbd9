import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { seededRandom } from "../../../base/testing/seeded-random.ts";
import { DelayedAnswers } from "./delayed-answers.ts";
import { lookUp } from "./lookup.ts";
import { NameIndex } from "./name-index.ts";
import type { NameEntry } from "./name-sets.ts";

const TASK = "10.0.1.5";
const STARTING = { delayed: true, addresses: [TASK], members: [TASK] } as const;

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

test("a query waits while its service has no task or only a starting one, and gets the task that serves", async () => {
  const { clock, set, ask } = setUp({ delayed: true });
  const answer = ask();
  clock.advance(8_000);
  set(STARTING);
  set({ addresses: ["10.0.1.6"] });
  assert.deepEqual(await answer, ["10.0.1.6"]);
  assert.equal(ask(), undefined);
});

test("a starting task's peers get its address at once, and other clients before they give up", async () => {
  const { clock, ask } = setUp(STARTING);
  assert.equal(ask(TASK), undefined);
  const answer = ask();
  clock.advance(4_000);
  assert.deepEqual(await answer, [TASK]);
});

test("queries do not wait for ever for a daemon that has stopped", () => {
  const { clock, ask } = setUp(STARTING);
  clock.advance(60_000);
  assert.equal(ask(), undefined);
});
