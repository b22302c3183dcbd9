import assert from "node:assert/strict";
import { it } from "node:test";
import { UnavailableError } from "../../base/errors.ts";
import type { WhyService } from "../../daemon/api/weft/reports/why-answer.ts";
import type { ReleaseAnswer } from "../../daemon/api/weft/stacks/stack-answers.ts";
import type { PlannedService } from "../../manager/releases/plan-answer.ts";
import { progressLines } from "../deploy/deploy-text.ts";
import { awaitRelease } from "./release-wait.ts";

type Second =
  readonly [releases: readonly ReleaseAnswer[], services: readonly WhyService[]] | "away";

const release = (
  number: number,
  Result: ReleaseAnswer["Result"],
  more: Partial<ReleaseAnswer> = {},
): ReleaseAnswer => ({ Number: number, CreatedAt: "", User: "bob", Files: [], Result, ...more });
const service = (
  Deploy: "pending" | "done" | "failed",
  more: Partial<WhyService> = {},
): WhyService => ({
  ID: "web",
  Name: "shop_web",
  Condition: "healthy",
  Summary: "",
  Restarts: 0,
  Causes: [],
  Deploy,
  ...more,
});
const CRASH = {
  Kind: "crash",
  Severity: "failing",
  Problem: "it exits",
  Fix: "",
  TaskIDs: [],
  NodeIDs: [],
  Ports: [],
} as const;
const GOOD = release(1, "good", { Runs: true });
const STARTING: Second = [[release(2, "under way"), GOOD], [service("pending")]];

/** Waits for release 2. The cluster has one state in each second, and keeps the last one. */
async function wait(
  seconds: readonly Second[],
  Services: readonly PlannedService[] = [],
  limitMs = 60_000,
) {
  let nowMs = 0;
  let watched: readonly string[] = [];
  const ask = async (path: string) => {
    const second = seconds[Math.floor(nowMs / 1_000)] ?? seconds.at(-1) ?? assert.fail();
    if (second === "away") throw new UnavailableError("no leader");
    return path.endsWith("/releases")
      ? second[0]
      : { Services: second[1], Nodes: [], Outdated: false };
  };
  const outcome = await awaitRelease({
    stack: "shop",
    committed: { Release: 2, IsNew: true, Services, Refusals: [], Others: [], Warnings: [] },
    limitMs,
    ask,
    clock: { monotonic: () => nowMs, sleep: async (ms) => (nowMs += ms) },
    watch: (lines) => void (watched = lines),
  });
  return { ...outcome, text: outcome.lines.join("\n"), nowMs, watched };
}

it("a colleague's healthy deploy is not the result of one's own release", async () => {
  const replaced = release(2, "replaced", { Reason: "bob has deployed release 3" });
  const { status, text } = await wait([
    STARTING,
    [[release(3, "good"), replaced], [service("done")]],
  ]);
  assert.deepEqual([status, text], [1, "Release 2 was replaced: bob has deployed release 3."]);
});

it("the wait outlasts one crash and an election", async () => {
  const paused: Second = [[release(2, "under way")], [service("failed")]];
  const { status } = await wait([paused, "away", [[release(2, "good")], [service("done")]]]);
  assert.equal(status, 0);
});

it("a failed release ends after its undo, and names what has stayed", async () => {
  const Stayed = [{ Service: "shop_db", As: "database" }] as const;
  const Failure = { Service: "shop_web", IsUndone: true, Stayed };
  const releases = [release(2, "failed", { Reason: "shop_web: it has failed", Failure }), GOOD];
  const undo = (Deploy: "pending" | "failed"): Second => [
    releases,
    [service(Deploy, { Rollback: "automatic" })],
  ];
  const { status, text, nowMs } = await wait([
    STARTING,
    undo("pending"),
    undo("pending"),
    undo("failed"),
  ]);
  assert.deepEqual([status, nowMs], [1, 3_000]);
  assert.match(
    text,
    /^Release 2 has failed: .*\n +shop_db +stays: a newer image .*\nThe other services are back at their earlier versions\.\n.*'weft rollback shop --force'\.$/,
  );
});

it("the report has the error of a service that the undo has removed", async () => {
  const Causes = [{ Problem: "it exits", Fix: "", Output: { Of: "log", Lines: ["missing URL"] } }];
  const Failure = { Service: "shop_new", TaskID: "t", IsUndone: true, Stayed: [], Causes };
  const releases = [release(2, "failed", { Reason: "shop_new: it has failed", Failure }), GOOD];
  const { text } = await wait([[releases, [service("done")]]]);
  assert.match(
    text,
    /\| missing URL\n\nRelease 2 has failed: .*\nThe services are back at release 1\.$/,
  );
});

it("the wait calls a failed job failed after the undo too", async () => {
  const Failure = { Service: "shop_job", IsUndone: true, Stayed: [] };
  const services = [service("done", { Name: "shop_job" }), service("done")];
  const { watched } = await wait([[[release(2, "failed", { Failure }), GOOD], services]]);
  assert.deepEqual(watched, ["  shop_job  failed: ", "  shop_web  done: "]);
});

it("a task's error is printed whole only once", async () => {
  const Problem = "it cannot start: a conflict. Move the file";
  const Causes = [{ ...CRASH, Problem }];
  const Failure = { Service: "shop_web", Error: Problem, IsUndone: true, Stayed: [], Causes };
  const undone = service("failed", { Causes: [{ ...CRASH, Kind: "rolled-back", Problem }] });
  const { text } = await wait([[[release(2, "failed", { Failure }), GOOD], [undone]]]);
  const progress = progressLines([service("pending", { Causes }), undone]).join("\n");
  assert.equal(`${progress}${text}`.match(/Move the file/g)?.length, 1);
  assert.equal(progress.match(/a conflict/g)?.length, 1);
});

it("the report does not say that the services are back while one still fails", async () => {
  const Failure = { Service: "shop_web", IsUndone: true, Stayed: [] };
  const releases = [release(2, "failed", { Failure }), GOOD];
  const { text } = await wait([
    [releases, [service("failed", { Rollback: "automatic", Causes: [CRASH] })]],
  ]);
  assert.match(text, /The earlier version fails too in shop_web\.$/);
});

it("a good release fails the command after a minute if another service keeps crashing", async () => {
  const side = service("pending", { ID: "side", Name: "shop_side", Causes: [CRASH] });
  const second: Second = [[release(2, "good")], [service("done"), side]];
  const { status, reason, nowMs } = await wait(
    [second],
    [{ Name: "shop_side", Action: "keep" }],
    600_000,
  );
  assert.deepEqual([status, nowMs], [1, 60_000]);
  assert.match(reason, /^release 2 is good, but there is a problem in shop_side/);
  assert.equal((await wait([second], [{ Name: "shop_side", Action: "left" }])).status, 0);
});

it("a slow release ends the wait, which names the way back", async () => {
  const { status, reason, nowMs } = await wait([STARTING]);
  assert.deepEqual([status, nowMs], [4, 60_000]);
  assert.match(reason, /continues release 2. 'weft rollback shop'/);
});

it("a canary that waits ends the wait", async () => {
  const waiting = release(2, "under way", { Canary: "shop_web" });
  assert.equal((await wait([[[waiting], [service("done")]]])).status, 0);
});

it("a failed job that a rollback has left does not fail it", async () => {
  const job = service("failed", { ID: "job", Name: "shop_job" });
  const second: Second = [[release(2, "good")], [service("done"), job]];
  assert.equal((await wait([second], [{ Name: "shop_job", Action: "job" }])).status, 0);
  assert.equal((await wait([second])).status, 1);
});

it("a result ends the wait within 250 ms, and a slow manager is asked only once a second", async () => {
  const questionsUntil = async (resultMs: number, answerMs: number) => {
    let nowMs = 0;
    const asked: number[] = [];
    const ask = async (path: string) => {
      if (!path.endsWith("/releases")) return { Services: [], Nodes: [], Outdated: false };
      asked.push(nowMs);
      const result = nowMs < resultMs ? "under way" : "good";
      nowMs += answerMs;
      return [release(2, result)];
    };
    await awaitRelease({
      stack: "shop",
      committed: { Release: 2, IsNew: true, Services: [], Refusals: [], Others: [], Warnings: [] },
      limitMs: 60_000,
      ask,
      clock: { monotonic: () => nowMs, sleep: async (ms) => (nowMs += ms) },
      watch: () => {},
    });
    return asked;
  };
  assert.deepEqual(await questionsUntil(300, 0), [0, 250, 500]);
  assert.deepEqual(await questionsUntil(2_000, 500), [0, 1_500, 3_000]);
});
