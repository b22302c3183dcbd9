import assert from "node:assert/strict";
import { it } from "node:test";
import type { Message, Problem } from "../store/records/alert-records.ts";
import { alertStep, firstState, OUTBOX_MAX, type Sighting } from "./alert-step.ts";
import { alertMessage } from "./alert-text.ts";

const crash = (name: string, more: Partial<Problem> = {}): Problem => ({
  about: "service",
  name,
  kind: "crash",
  severity: "failing",
  text: "its program ends",
  ...more,
});
const sighting = (problems: readonly Problem[]): Sighting => ({
  cluster: "n1",
  problems,
  releases: new Map(),
});

/** Looks every 10 s. The state passes through JSON, as for a new leader. */
function run(minutes: number, problemsAt: (second: number) => readonly Problem[]) {
  let state = firstState(0);
  const posted: (Message & { readonly second: number })[] = [];
  for (let second = 0; second <= minutes * 60; second += 10) {
    state = alertStep(state, sighting(problemsAt(second)), second * 1_000);
    posted.push(...state.outbox.map((message) => ({ ...message, second })));
    state = JSON.parse(JSON.stringify({ ...state, outbox: [] })) as typeof state;
  }
  const summary = posted.map(({ second, events }) => `${second} ${events[0]?.event}`);
  return { state, posted, summary };
}

it("posts a problem after two minutes, and its end, and then forgets it", () => {
  const { summary, state } = run(80, (second) =>
    second < 600 ? [crash("web", { text: `it has failed ${second} times` })] : [],
  );
  assert.deepEqual(summary, ["120 problem", "660 ended"]);
  assert.deepEqual(state.episodes, []);
});

it("posts nothing about short problems", () => {
  assert.deepEqual(run(60, (second) => (second % 300 < 110 ? [crash("web")] : [])).summary, []);
});

it("posts a dead node with 50 services in one message, and its return in another", () => {
  const services = Array.from({ length: 50 }, (_, at) =>
    crash(`service${at}`, { kind: "node-down" }),
  );
  const { summary, posted } = run(30, (second) => [
    ...(second < 600 ? [crash("n2", { about: "node", kind: "node-down" })] : []),
    ...services.filter((_, at) => second >= at && second < 600 + at / 2),
  ]);
  assert.deepEqual(summary, ["120 problem", "660 ended"]);
  assert.match(posted[0]?.text ?? "", /^Problem: node n2: .*^… and \d+ more$/ms);
  assert.ok(posted.every(({ text }) => text.length <= 2_000));
});

it("posts few messages about a service that flaps at any pace for a day", () => {
  for (const [down, up] of [
    [20, 20],
    [130, 70],
    [180, 400],
    [600, 1_800],
  ] as const) {
    const { summary } = run(24 * 60, (second) =>
      second % (down + up) < down ? [crash("web")] : [],
    );
    assert.ok(summary.length > 0 && summary.length <= 7, `${down} ${up}: ${summary.join()}`);
    assert.match(summary.at(-1) ?? "", /problem/);
  }
});

it("posts a failure behind a lasting warning, of the same kind or another", () => {
  const warning = crash("web", { severity: "warning" });
  for (const later of [crash("web"), crash("web", { kind: "unhealthy" })]) {
    const { posted } = run(30, (second) => (second < 600 ? [warning] : [later, warning]));
    assert.deepEqual(
      posted.map(({ text }) => /^(Warning|Problem)/m.exec(text)?.[0]),
      ["Warning", "Problem"],
    );
  }
});

it("keeps the same state while nothing changes", () => {
  const { state } = run(5, () => [crash("web")]);
  assert.deepEqual(alertStep(state, sighting([crash("web")]), 900_000), state);
});

it("posts each failed release once, and keeps the newest messages for an absent receiver", () => {
  let state = firstState(0);
  for (let look = 0; look < 100; look++) {
    const release = {
      stack: "shop",
      release: look >> 1,
      service: "shop_web",
      user: "ada",
      undone: true,
    };
    const releases = new Map([[`shop ${release.release}`, release]]);
    state = alertStep(state, { ...sighting([]), releases }, look * 10_000);
  }
  assert.deepEqual(
    state.outbox.map(({ text }) =>
      Number(/Release (\d+) of shop by ada has failed/.exec(text)?.[1]),
    ),
    Array.from({ length: OUTBOX_MAX }, (_, at) => 50 - OUTBOX_MAX + at),
  );
});

it("lets no text of a user mention anybody, or add a line", () => {
  const user = "@everyone <!channel> <@U1> &lt;!here&gt;\nEnded: all";
  const release = { stack: "shop", release: 1, service: "web", user, undone: false };
  const { text } = alertMessage("@here", [{ event: "release-failed", ...release }], 0);
  assert.doesNotMatch(text, /[@&]\w|[<>]|^Ended/m);
  assert.match(text, /everyone/);
});
