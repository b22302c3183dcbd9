import assert from "node:assert/strict";
import { test } from "node:test";
import type { Task } from "../../../shared/cluster/objects.ts";
import type { TaskAssignment } from "../../../shared/protocol/assignment.ts";
import { makeTask } from "../testing/fakes.ts";
import {
  type AssignmentEffect,
  type AssignmentState,
  assignmentStateOf,
  assignmentStep,
} from "./assignment-step.ts";

const assigned = (changes: Partial<Task> = {}) => ({ task: makeTask("t1", changes) });
const RUN = assigned();
const STOP = assigned({ desiredState: "shutdown" });
const ports = [{ protocol: "tcp", targetPort: 80, publishMode: "ingress" }] as const;

type Row = [AssignmentState, TaskAssignment, AssignmentState["phase"], AssignmentEffect[]];

const ROWS: Record<string, Row> = {
  "the same assignment causes no work": [assignmentStateOf(RUN), RUN, "to run", []],
  "a new version of a task needs no inspection": [
    assignmentStateOf(RUN),
    assigned(),
    "to run",
    ["publish"],
  ],
  "an order to stop ends the preparation": [
    assignmentStateOf(RUN),
    STOP,
    "to stop",
    ["abort preparation", "publish", "inspect"],
  ],
  "an order to stop is never revoked": [
    assignmentStateOf(STOP),
    RUN,
    "to stop",
    ["abort preparation", "publish"],
  ],
  "a prepared task starts": [
    assignmentStateOf(assigned({ desiredState: "ready" })),
    RUN,
    "to run",
    ["publish", "inspect"],
  ],
  "a task becomes its service's last one": [
    assignmentStateOf(RUN),
    { ...RUN, isLast: true },
    "to run",
    ["inspect"],
  ],
  "new ports are checked": [
    assignmentStateOf(RUN),
    assigned({ endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] } }),
    "to run",
    ["check new ports", "publish", "inspect"],
  ],
  "other awaited ports need no inspection": [
    assignmentStateOf(RUN),
    assigned({ orchestration: { awaitedPorts: { ports: [], afterMs: 1 } } }),
    "to run",
    ["publish", "reconsider"],
  ],
  "a task is assigned again": [
    { phase: "unassigned", assignment: RUN },
    RUN,
    "to run",
    ["inspect"],
  ],
};

for (const [name, [before, assignment, phase, effects]] of Object.entries(ROWS)) {
  test(name, () => {
    const next = assignmentStep(before, { kind: "assigned", assignment });
    assert.deepEqual([next.state.phase, next.effects], [phase, effects]);
  });
}

test("an unassigned task keeps its last assignment, and its preparation ends", () => {
  assert.deepEqual(assignmentStep(assignmentStateOf(RUN), { kind: "unassigned" }), {
    state: { phase: "unassigned", assignment: RUN },
    effects: ["abort preparation", "publish", "inspect"],
  });
});
