import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { defined } from "../../base/data/defined.ts";
import { UPDATE_STATES } from "../../shared/cluster/objects.ts";
import { inRange, type ScalePolicy } from "../../shared/cluster/services/scale-labels.ts";
import { makeService } from "../../shared/cluster/testing/factories.ts";
import { decide, pauseOf, SURVEY_MS } from "./decide.ts";
import { type Load, loadOf, taskLoadOf } from "./task-loads.ts";

const SURVEYS = 120;
const between = (min: number, max: number) =>
  fc.integer({ min: 100 * min, max: 100 * max }).map((hundredths) => hundredths / 100);
const services = fc
  .record({
    min: fc.integer({ min: 1, max: 4 }),
    span: fc.nat(30),
    cores: between(0.1, 2),
    first: fc.nat(20),
  })
  .map(({ min, span, cores, first }) => {
    const policy = { min, max: min + span, cores };
    return { policy, first: inRange(policy, first) };
  });
const roomFor = (tasks: number) => ({ tasks });

type Use = (task: {
  survey: number;
  slot: number;
  ageMs: number;
  replicas: number;
}) => number | undefined;

/** The replicas at first, and after each change in 20 minutes. */
function play({ policy, first }: { policy: ScalePolicy; first: number }, use: Use): number[] {
  const numbers = [first];
  let starts = Array.from({ length: first }, () => 0);
  let loads: Load[] = [];
  for (let survey = 0; survey < SURVEYS; survey++) {
    const [nowMs, replicas] = [survey * SURVEY_MS, starts.length];
    const tasks = starts.map((firstSeenMs, slot) => {
      const cores = use({ survey, slot, replicas, ageMs: nowMs - firstSeenMs });
      return cores === undefined ? undefined : { firstSeenMs, cores, counter: undefined };
    });
    loads.push(loadOf(tasks, nowMs));
    const to = decide({ policy, replicas, loads, roomFor })?.change?.to;
    if (to === undefined) continue;
    numbers.push(to);
    starts = Array.from({ length: to }, (_, slot) => starts[slot] ?? nowMs + SURVEY_MS);
    if (to > replicas) loads = [];
  }
  return numbers;
}

test("a steady load that drifts by 4% moves the replicas in one direction, to a fitting number", async () => {
  const drifts = fc.array(between(0.96, 1.04), { minLength: 3, maxLength: 3 });
  await fc.assert(
    fc.property(services, between(0, 30), drifts, (service, needed, drift) => {
      const { policy } = service;
      const numbers = play(
        service,
        ({ survey, replicas }) =>
          (needed * policy.cores * (drift[Math.floor(survey / 40)] ?? 1)) / replicas,
      );
      const directions = numbers.slice(1).map((to, index) => to > (numbers[index] ?? 0));
      assert.ok(new Set(directions).size <= 1, numbers.join());
      const last = numbers.at(-1) ?? 0;
      assert.ok(
        last >= inRange(policy, needed * 0.85) && last <= inRange(policy, needed * 1.2 + 1),
      );
    }),
  );
});

test("starts of 40 s and peaks of 20 s cause no growth", async () => {
  await fc.assert(
    fc.property(services, between(0, 1), between(1, 8), (service, share, burst) => {
      const numbers = play(service, ({ ageMs, survey }) =>
        ageMs <= 40_000 || survey % 10 > 7 ? burst : share * service.policy.cores,
      );
      assert.equal(Math.max(...numbers), service.first);
    }),
  );
});

test("the long starts of added tasks cause no further growth", () => {
  const service = { policy: { min: 1, max: 50, cores: 0.5 }, first: 1 };
  const use: Use = ({ survey, slot, ageMs, replicas }) => {
    if (survey < 20) return 0;
    return slot > 0 && ageMs < 150_000 ? 2 : 1 / replicas;
  };
  assert.deepEqual(play(service, use), [1, 2]);
});

test("missing figures change nothing, even if the known tasks are idle or carry all of the load", async () => {
  await fc.assert(
    fc.property(services, between(0, 1), fc.nat(28), (service, share, gap) => {
      const numbers = play(service, ({ survey, slot, replicas }) => {
        if (slot === 0 && survey % (gap + 1) === 0) return undefined;
        return slot === 1 ? share * replicas * service.policy.cores : 0;
      });
      assert.deepEqual(numbers, [service.first]);
    }),
  );
});

test("the maximum and a minute without figures are obstacles, and a wrong number is corrected", () => {
  const after = (replicas: number, least: number, most: number) =>
    decide({
      policy: { min: 2, max: 3, cores: 1 },
      replicas,
      loads: Array.from({ length: 6 }, () => ({ least, most, counted: replicas })),
      roomFor,
    });
  assert.deepEqual(after(3, 9, 9), { obstacle: { kind: "maximum" } });
  assert.deepEqual(after(3, 0, Number.POSITIVE_INFINITY), { obstacle: { kind: "no-figures" } });
  assert.equal(after(1, 0, 0)?.change?.to, 2);
});

test("a hold and every incomplete update pause the scaling", () => {
  const free = UPDATE_STATES.filter(
    (state) => !pauseOf(makeService({ updateStatus: { state, message: "" } })),
  );
  assert.deepEqual(free, ["completed", "rollback_completed"]);
  assert.equal(
    pauseOf(makeService({ spec: { labels: { "weft.hold": "prepared" } } })),
    "the service is held",
  );
});

test("a task's load is its average, or the short sample of 0.3.0 and of a restarted daemon", () => {
  const usage = { taskID: "t", nanoCPUs: 2e9, memoryBytes: 0 };
  const before = taskLoadOf(undefined, { ...usage, counter: { cpuMs: 500, atMs: 5_000 } }, 0);
  const counters = [{ cpuMs: 3_500, atMs: 15_000 }, undefined, { cpuMs: 3_500, atMs: 900 }];
  assert.deepEqual(
    counters.map((counter) => taskLoadOf(before, { ...usage, ...defined({ counter }) }, 1).cores),
    [0.3, 2, 2],
  );
});
