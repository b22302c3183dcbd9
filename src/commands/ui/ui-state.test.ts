import assert from "node:assert/strict";
import { test } from "node:test";
import { HISTORY_STEP_MS } from "../../shared/mesh/traffic-history.ts";
import { stateWith } from "./testing/ui-objects.ts";
import { applyChange, differences } from "./ui-state.ts";

const EMPTY = stateWith();

test("a difference, applied, gives the new objects and keeps the others as they are", () => {
  const node = (ID: string, State: string) => ({ ID, State }) as never;
  const before = { a: node("a", "ready"), b: node("b", "ready"), c: node("c", "ready") };
  const after = { a: node("a", "ready"), b: node("b", "down"), d: node("d", "ready") };
  const nodes = differences(before, after);
  assert.deepEqual(nodes, { b: after.b, c: null, d: after.d });
  const state = applyChange(
    { ...EMPTY, nodes: before },
    { at: 1, nodes: nodes ?? {}, silentNodes: [], carried: {} },
  );
  assert.deepEqual(state.nodes, after);
  assert.equal(state.nodes["a"], before.a);
  assert.equal(differences(after, after), undefined);
});

test("traffic is summed in steps of 15 seconds, and steps of more than 15 minutes ago go", () => {
  let state = EMPTY;
  for (let at = 0; at <= 70 * HISTORY_STEP_MS; at += HISTORY_STEP_MS / 3) {
    state = applyChange(state, { at, silentNodes: [], carried: { "tcp/80": [2, 10] } });
  }
  assert.equal(state.steps.length, 60);
  assert.deepEqual(state.steps.at(-2)?.ports, { "tcp/80": [6, 30] });
});

test("a rate follows what a port carries, and ends with it", () => {
  let state = EMPTY;
  const pass = (seconds: number, connections: number) => {
    for (let n = 0; n < seconds; n++) {
      const carried = connections === 0 ? {} : { "tcp/80": [connections, 0] as const };
      state = applyChange(state, { at: state.at + 1_000, silentNodes: [], carried });
    }
    return state.rates?.["tcp/80"]?.[0] ?? 0;
  };
  assert.equal(pass(3, 10), 10);
  assert.ok(pass(5, 20) > 18);
  assert.equal(pass(20, 0), 0);
});
