import assert from "node:assert/strict";
import { test } from "node:test";
import type { TaskID } from "../../base/ids.ts";
import { CONFIRMATION_MS_MAX, LAST_TASK_MS_MAX } from "../../shared/mesh/stop-limits.ts";
import {
  type DelayFacts,
  type DelaysByTask,
  delayedTasks,
  nextDelayDeadline,
  overdueTasks,
  planDelays,
} from "./delay-plan.ts";

const T1 = "t1" as TaskID;
const T2 = "t2" as TaskID;
const NONE: DelaysByTask = new Map();

function facts(init: Partial<DelayFacts>): DelayFacts {
  return {
    stopping: [T1],
    isLast: () => false,
    revision: 10,
    applied: [9, 9],
    expectedUntil: 0,
    now: 1_000,
    ...init,
  };
}

test("a task is delayed until every live session has confirmed a mesh without it", () => {
  const first = planDelays(NONE, facts({}));
  assert.deepEqual([...delayedTasks(first)], [T1]);
  const one = planDelays(first, facts({ applied: [10, 9], now: 1_100 }));
  assert.deepEqual([...delayedTasks(one)], [T1]);
  const both = planDelays(one, facts({ applied: [10, 11], now: 1_200 }));
  assert.deepEqual([...delayedTasks(both)], []);
  assert.equal(nextDelayDeadline(both, facts({})), undefined);
});

test("later changes of the mesh do not make it wait for more", () => {
  const first = planDelays(NONE, facts({}));
  const later = planDelays(first, facts({ revision: 15, applied: [10, 10] }));
  assert.deepEqual([...delayedTasks(later)], []);
});

test("a dead session is not asked, and without sessions nothing is waited for", () => {
  const first = planDelays(NONE, facts({ applied: [10, 3] }));
  assert.equal(delayedTasks(first).size, 1);
  assert.equal(delayedTasks(planDelays(first, facts({ applied: [10] }))).size, 0);
  assert.equal(delayedTasks(planDelays(NONE, facts({ applied: [] }))).size, 0);
});

test("the wait is bounded", () => {
  const first = planDelays(NONE, facts({}));
  assert.equal(nextDelayDeadline(first, facts({})), 1_000 + CONFIRMATION_MS_MAX);
  const before = planDelays(first, facts({ now: 999 + CONFIRMATION_MS_MAX }));
  assert.equal(delayedTasks(before).size, 1);
  const after = planDelays(before, facts({ now: 1_000 + CONFIRMATION_MS_MAX }));
  assert.equal(delayedTasks(after).size, 0);
});

test("a node that is likely to return is waited for, and asked again when it does not", () => {
  const restarted = facts({ applied: [], expectedUntil: 3_000 });
  const first = planDelays(NONE, restarted);
  assert.deepEqual([...delayedTasks(first)], [T1]);
  assert.equal(nextDelayDeadline(first, restarted), 3_000);
  assert.deepEqual(overdueTasks(first, 3_000), []);
  const one = planDelays(first, facts({ applied: [10], expectedUntil: 3_000, now: 2_999 }));
  assert.equal(delayedTasks(one).size, 1);
  const late = planDelays(one, facts({ applied: [10], expectedUntil: 3_000, now: 3_000 }));
  assert.equal(delayedTasks(late).size, 0);
});

test("a service's last task waits less long for a node without a session, because its clients wait too", () => {
  const isLast = (taskID: TaskID) => taskID === T1;
  const away = facts({ stopping: [T1, T2], isLast, applied: [10], expectedUntil: 15_000 });
  const first = planDelays(NONE, away);
  const now = away.now + LAST_TASK_MS_MAX;
  assert.equal(nextDelayDeadline(first, away), now);
  assert.deepEqual([...delayedTasks(planDelays(first, { ...away, now }))], [T2]);
  assert.deepEqual([...delayedTasks(planDelays(first, { ...away, now, applied: [9] }))], [T1, T2]);
});

test("a task that was released is not called back by a new session", () => {
  const released = planDelays(planDelays(NONE, facts({})), facts({ applied: [10, 10] }));
  const again = planDelays(released, facts({ applied: [10, 10, 0] }));
  assert.equal(delayedTasks(again).size, 0);
});

test("each task waits by itself, and is forgotten when it has ended", () => {
  const first = planDelays(NONE, facts({}));
  const both = planDelays(first, facts({ stopping: [T1, T2], revision: 20, applied: [10, 10] }));
  assert.deepEqual([...delayedTasks(both)], [T2]);
  const ended = planDelays(both, facts({ stopping: [T2], revision: 20, applied: [19, 19] }));
  assert.deepEqual([...ended.keys()], [T2]);
});
