import assert from "node:assert/strict";
import { test } from "node:test";
import type { OverviewTask } from "../../../daemon/api/weft/reports/overview-answer.ts";
import { aCause, aNode, aService, aTask, stateWith } from "../testing/ui-objects.ts";
import { lookOf, marksOfService, tasksOfService, toneOfService } from "./looks.ts";
import { mappedNodes } from "./node-list.ts";

const STATE = stateWith(
  aNode("n1"),
  aNode("dead", { State: "down" }),
  aService("web", { Causes: [aCause("nothing listens", { TaskIDs: ["named"] })] }),
);

function look(change: Partial<OverviewTask>): string {
  const { tone, word } = lookOf(aTask("a", change), STATE);
  return `${tone} ${word}`;
}

test("a task looks good only if it runs on a node that is there, and no cause names it", () => {
  assert.equal(look({}), "good running");
  assert.equal(look({ ID: "named" }), "failing running");
  assert.equal(look({ ID: "named", State: "pending", NodeID: "" }), "failing waiting");
  assert.equal(look({ State: "preparing" }), "changing starting");
  assert.equal(look({ DesiredState: "shutdown" }), "changing draining");
  assert.equal(look({ Lost: true }), "unknown lost");
  assert.equal(look({ NodeID: "dead" }), "unknown lost");
  assert.equal(look({ NodeID: "dead", DesiredState: "shutdown" }), "unknown lost");
});

test("a job's failed task differs from a completed one", () => {
  assert.equal(look({ State: "failed" }), "failing failed");
  assert.equal(look({ State: "complete" }), "done complete");
});

test("a service's tasks with problems come first, and its ended ones last", () => {
  const { tasks } = stateWith(
    aTask("ended", { Slot: 1, State: "failed" }),
    aTask("second", { Slot: 2, State: "starting" }),
    aTask("first", { Slot: 1 }),
    aTask("named", { Slot: 3 }),
    aTask("other", { ServiceID: "db" }),
  );
  const order = tasksOfService("web", { ...STATE, tasks }).map(({ ID }) => ID);
  assert.deepEqual(order, ["named", "first", "second", "ended"]);
});

test("a node's card has its present tasks, and no past failure", () => {
  const tasks = ["running", "failed", "rejected", "complete"].map((State) =>
    aTask(State, { State, DesiredState: "shutdown" }),
  );
  const [card] = mappedNodes(stateWith(aNode("n1"), ...tasks), "");
  assert.deepEqual(
    card?.tasks.map(({ word }) => word),
    ["draining"],
  );
});

test("a scheduled job gets its tick only after a run", () => {
  const waiting = aService("backup", { Condition: "scheduled" });
  assert.equal(toneOfService(waiting), "idle");
  assert.equal(toneOfService({ ...waiting, Job: { Completed: 1, Failed: 0, Total: 1 } }), "done");
});

test("a node's card has a mark for a task of 'weft run'", () => {
  const OneOffs = [{ ID: "a", ServiceID: "web", Name: "web-run-a", State: "running" }];
  assert.partialDeepStrictEqual(mappedNodes(stateWith(aNode("n1", { OneOffs })), "")[0]?.tasks, [
    { name: "web-run-a", tone: "good", serviceID: "web", isOneOff: true },
  ]);
});

test("a service's panel has the events of its own nodes only", () => {
  const marks = ["n1", "n2", "web", "db"].map(
    (ID) => ({ At: 0, ID, Name: ID, Kind: ID[0] === "n" ? "node" : "service", State: "" }) as const,
  );
  const idsOf = (id: string) =>
    marksOfService(id, { ...stateWith(aTask("a")), marks }).map(({ ID }) => ID);
  assert.deepEqual([idsOf("web"), idsOf("db")], [["n1", "web"], ["db"]]);
});
