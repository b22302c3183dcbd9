import assert from "node:assert/strict";
import { test } from "node:test";
import { NotFoundError, UnavailableError } from "../../../base/errors.ts";
import type {
  WhyAnswer,
  WhyCause,
  WhyService,
} from "../../../daemon/api/weft/reports/why-answer.ts";
import { awaitVerdict } from "./why-wait.ts";

function answer(...services: readonly Partial<WhyService>[]): WhyAnswer {
  const base = { Name: "web", Condition: "healthy", Summary: "", Restarts: 0, Causes: [] } as const;
  return {
    Services: services.map((one, at) => ({ ...base, ID: `${at}`, Deploy: "done", ...one })),
    Nodes: [],
    Outdated: false,
  };
}

const Causes = [{ Problem: "it crashes" } as WhyCause];
const PENDING = answer({ Deploy: "pending" });
const DONE = answer({ Deploy: "done" });
const CRASHING = answer({ Deploy: "pending", Causes });
const UNDONE = answer({ Deploy: "done", Rollback: "manual" });
const ROLLING_BACK = answer({ Deploy: "pending", Rollback: "automatic" });
const OUTDATED = { ...DONE, Outdated: true };
const AWAY = new UnavailableError("no daemon");

/** Waits for 10 s. Each second has one answer, and the last one repeats. */
async function outcomeOf(...answers: readonly (WhyAnswer | Error)[]): Promise<string> {
  let second = 0;
  const clock = {
    monotonic: () => second * 1_000,
    sleep: async (ms: number) => (second += ms / 1_000),
  };
  const ask = async () => {
    const next = answers[Math.min(second, answers.length - 1)] ?? assert.fail();
    if (next instanceof Error) throw next;
    return next;
  };
  return await awaitVerdict({ ask, clock, limitMs: 10_000, report: () => {} }).then(
    ({ status }) => `${status} after ${second} s`,
    (error: Error) => error.message,
  );
}

test("the wait outlasts a passing problem, an election and a restart of the daemon", async () => {
  assert.equal(await outcomeOf(OUTDATED, CRASHING, AWAY, PENDING, DONE), "0 after 4 s");
});

test("one failed service ends the wait, and one that is done does not", async () => {
  assert.equal(await outcomeOf(answer({ Deploy: "pending" }, { Deploy: "failed" })), "1 after 0 s");
  assert.equal(await outcomeOf(answer({ Deploy: "pending" }, { Deploy: "done" })), "4 after 10 s");
});

test("the end of the time is never a success", async () => {
  const sickNode = { ...answer(), Nodes: [{ ID: "", Hostname: "n2", Causes }] };
  for (const last of [CRASHING, ROLLING_BACK, sickNode])
    assert.equal(await outcomeOf(last), "1 after 10 s");
  for (const last of [OUTDATED, AWAY]) assert.equal(await outcomeOf(PENDING, last), "3 after 10 s");
});

test("a rollback during the wait fails it, also if another deploy follows", async () => {
  assert.equal(await outcomeOf(PENDING, UNDONE), "1 after 1 s");
  assert.equal(await outcomeOf(ROLLING_BACK, PENDING, DONE), "1 after 2 s");
});

test("a user can wait for a rollback by hand", async () => {
  assert.equal(
    await outcomeOf(answer({ Deploy: "pending", Rollback: "manual" }), UNDONE),
    "0 after 1 s",
  );
});

test("a missing daemon and a removed stack give no verdict", async () => {
  assert.equal(await outcomeOf(AWAY, DONE), "no daemon");
  assert.equal(await outcomeOf(PENDING, new NotFoundError("gone"), DONE), "gone");
});
