import assert from "node:assert/strict";
import { test } from "node:test";
import { aNode, aService, aTask, stateWith } from "../testing/ui-objects.ts";
import type { LogMessage, UIState } from "../ui-state.ts";
import { LINES_KEPT, logAfter, logStatus, NO_LOG, sourcesAfter } from "./log-view.ts";

test("a log keeps its newest lines, and the reason for its end", () => {
  const lines = Array.from(
    { length: LINES_KEPT + 3 },
    (_, n): LogMessage => ({ kind: "line", line: { stream: "stdout", time: "", text: `${n}` } }),
  );
  const end = { kind: "end", reason: "interrupted", isFinal: false } as const;
  const batches = [[{ kind: "open" } as const], lines.slice(0, -1), lines.slice(-1), [end]];
  const { lines: kept, ...rest } = batches.reduce(logAfter, NO_LOG);
  assert.deepEqual([kept.length, kept[0]?.text], [LINES_KEPT, "3"]);
  assert.deepEqual(rest, { dropped: 3, isOpen: true, pauses: 0, end });
});

test("a log that is read again has no line twice", () => {
  const line = { kind: "line", line: { stream: "stdout", time: "1", text: "" } } as const;
  const once = logAfter(NO_LOG, [{ kind: "open" }, line]);
  const ended = logAfter(once, [{ kind: "end", reason: "", isFinal: false }]);
  assert.deepEqual(logAfter(ended, [{ kind: "open" }, line]), once);
});

test("the lines of several tasks are in the order of their times", () => {
  const messages = ["1", "4", "", "2", "3"].map(
    (time) => ({ kind: "line", line: { stream: "stdout", time, text: "" } }) as const,
  );
  assert.deepEqual(
    logAfter(NO_LOG, messages).lines.map(({ time }) => time),
    ["1", "2", "3", "4", ""],
  );
});

test("a log lacks the lines of a removed node, also after the cluster has forgotten its task", () => {
  const [web, task] = [aService("web"), aTask("a", { NodeID: "id" })];
  const node = aNode("id", { Hostname: "n2" });
  const statuses = (...states: readonly UIState[]) => {
    let sources = {};
    return states.map((state) => {
      const subject = { serviceID: "web", taskID: "a", state, isOutdated: false, isBehind: false };
      sources = sourcesAfter(sources, subject);
      return logStatus({ ...NO_LOG, isOpen: true }, subject, sources);
    });
  };
  const [running, missing] = [stateWith(web, node, task), "Lines are missing: no answer from n2."];
  assert.deepEqual(statuses(running, stateWith(web, task), stateWith(web)), [
    "Following.",
    missing,
    missing,
  ]);
  assert.deepEqual(statuses(running, stateWith(web)), ["Following.", missing]);
  assert.deepEqual(statuses(running, stateWith(web, node), stateWith(web)).slice(1), [
    "The task has ended.",
    "The task has ended.",
  ]);
});
