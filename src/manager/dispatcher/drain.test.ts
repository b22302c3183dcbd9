import assert from "node:assert/strict";
import { test } from "node:test";
import type { TaskID } from "../../base/ids.ts";
import { CONFIRMATION_MS_MAX, LAST_TASK_MS_MAX } from "../../shared/mesh/stop-limits.ts";
import {
  type HoldFacts,
  type Holds,
  heldTasks,
  nextHoldDeadline,
  overdueTasks,
  planHolds,
} from "./drain.ts";

const T1 = "t1" as TaskID;
const T2 = "t2" as TaskID;
const NONE: Holds = new Map();

function facts(init: Partial<HoldFacts>): HoldFacts {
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

test("a task is held until every live session has confirmed a mesh without it", () => {
  const first = planHolds(NONE, facts({}));
  assert.deepEqual([...heldTasks(first)], [T1]);
  const one = planHolds(first, facts({ applied: [10, 9], now: 1_100 }));
  assert.deepEqual([...heldTasks(one)], [T1]);
  const both = planHolds(one, facts({ applied: [10, 11], now: 1_200 }));
  assert.deepEqual([...heldTasks(both)], []);
  assert.equal(nextHoldDeadline(both, facts({})), undefined);
});

test("later changes of the mesh do not make it wait for more", () => {
  const first = planHolds(NONE, facts({}));
  const later = planHolds(first, facts({ revision: 15, applied: [10, 10] }));
  assert.deepEqual([...heldTasks(later)], []);
});

test("a dead session is not asked, and without sessions nothing is waited for", () => {
  const first = planHolds(NONE, facts({ applied: [10, 3] }));
  assert.equal(heldTasks(first).size, 1);
  assert.equal(heldTasks(planHolds(first, facts({ applied: [10] }))).size, 0);
  assert.equal(heldTasks(planHolds(NONE, facts({ applied: [] }))).size, 0);
});

test("the wait is bounded", () => {
  const first = planHolds(NONE, facts({}));
  assert.equal(nextHoldDeadline(first, facts({})), 1_000 + CONFIRMATION_MS_MAX);
  const before = planHolds(first, facts({ now: 999 + CONFIRMATION_MS_MAX }));
  assert.equal(heldTasks(before).size, 1);
  const after = planHolds(before, facts({ now: 1_000 + CONFIRMATION_MS_MAX }));
  assert.equal(heldTasks(after).size, 0);
});

test("a node that is likely to return is waited for, and asked again when it does not", () => {
  const restarted = facts({ applied: [], expectedUntil: 3_000 });
  const first = planHolds(NONE, restarted);
  assert.deepEqual([...heldTasks(first)], [T1]);
  assert.equal(nextHoldDeadline(first, restarted), 3_000);
  assert.deepEqual(overdueTasks(first, 3_000), []);
  const one = planHolds(first, facts({ applied: [10], expectedUntil: 3_000, now: 2_999 }));
  assert.equal(heldTasks(one).size, 1);
  const late = planHolds(one, facts({ applied: [10], expectedUntil: 3_000, now: 3_000 }));
  assert.equal(heldTasks(late).size, 0);
});

test("a service's last task waits less long for a node without a session, because its clients wait too", () => {
  const isLast = (taskID: TaskID) => taskID === T1;
  const away = facts({ stopping: [T1, T2], isLast, applied: [10], expectedUntil: 15_000 });
  const first = planHolds(NONE, away);
  const now = away.now + LAST_TASK_MS_MAX;
  assert.equal(nextHoldDeadline(first, away), now);
  assert.deepEqual([...heldTasks(planHolds(first, { ...away, now }))], [T2]);
  assert.deepEqual([...heldTasks(planHolds(first, { ...away, now, applied: [9] }))], [T1, T2]);
});

test("a task that was released is not called back by a new session", () => {
  const released = planHolds(planHolds(NONE, facts({})), facts({ applied: [10, 10] }));
  const again = planHolds(released, facts({ applied: [10, 10, 0] }));
  assert.equal(heldTasks(again).size, 0);
});

test("each task waits by itself, and is forgotten when it has ended", () => {
  const first = planHolds(NONE, facts({}));
  const both = planHolds(first, facts({ stopping: [T1, T2], revision: 20, applied: [10, 10] }));
  assert.deepEqual([...heldTasks(both)], [T2]);
  const ended = planHolds(both, facts({ stopping: [T2], revision: 20, applied: [19, 19] }));
  assert.deepEqual([...ended.keys()], [T2]);
});
