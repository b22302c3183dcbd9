import assert from "node:assert/strict";
import { test } from "node:test";
import type {
  WhyAnswer,
  WhyCause,
  WhyService,
} from "../../../daemon/api/weft/reports/why-answer.ts";
import { awaitVerdict } from "./why-wait.ts";

function failed(cause: Partial<WhyCause>, Deploy: WhyService["Deploy"] = "failed"): WhyAnswer {
  const Causes = [{ Kind: "crash", Problem: "it exits", ...cause } as WhyCause];
  const service = { ID: "1", Name: "web", Condition: "failing", Summary: "", Restarts: 0 } as const;
  return { Services: [{ ...service, Causes, Deploy }], Nodes: [], Outdated: false };
}

const SILENT = failed({});
const WITH_LINE = failed({ Output: { Of: "log of web.1", Lines: ["no such table"] } });

/** Each question gets the next answer, and the last one repeats. */
async function outcomeOf(...answers: readonly (WhyAnswer | Error)[]): Promise<string> {
  let [nowMs, asked] = [0, 0];
  const clock = { monotonic: () => nowMs, sleep: async (ms: number) => (nowMs += ms) };
  const ask = async () => {
    const next = answers[Math.min(asked++, answers.length - 1)] ?? assert.fail();
    if (next instanceof Error) throw next;
    return next;
  };
  const { answer, status } = await awaitVerdict({ ask, clock, limitMs: 60_000, report: () => {} });
  return `${status} after ${nowMs} ms: ${answer.Services[0]?.Causes[0]?.Output?.Lines.join() ?? ""}`;
}

test("a failed deploy shows the last line that arrives after the failure", async () => {
  assert.equal(await outcomeOf(WITH_LINE), "1 after 0 ms: no such table");
  assert.equal(await outcomeOf(SILENT, SILENT, WITH_LINE), "1 after 1000 ms: no such table");
  const rollback = [failed({}, "pending"), failed({ Kind: "rolled-back" }), WITH_LINE];
  assert.equal(await outcomeOf(...rollback), "1 after 1500 ms: no such table");
});

test("a failure without a line stays a failure, and its wait is short", async () => {
  assert.equal(await outcomeOf(SILENT), "1 after 6000 ms: ");
  assert.equal(await outcomeOf(failed({ Kind: "cannot-start" })), "1 after 0 ms: ");
  for (const next of [new Error("no daemon"), failed({}, "pending")])
    assert.equal(await outcomeOf(SILENT, next), "1 after 500 ms: ");
});
