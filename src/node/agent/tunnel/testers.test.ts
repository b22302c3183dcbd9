import assert from "node:assert/strict";
import { test } from "node:test";
import { makeNode } from "../../datapath/testing/datapath-views.ts";
import { testersOf } from "./testers.ts";

function testers(suspect: number, size: number, down: readonly number[] = []): number[] {
  const nodes = Array.from({ length: size }, (_, at) => makeNode(size - at)).map((node) =>
    down.includes(node.index) ? { ...node, down: true as const } : node,
  );
  return testersOf(makeNode(suspect), nodes).map(({ index }) => index);
}

test("in a small cluster, all other nodes test a suspect", () => {
  assert.deepEqual(testers(2, 3), [3, 1]);
  assert.deepEqual(testers(1, 5), [2, 3, 4, 5]);
});

test("in a large cluster, four nodes do", () => {
  assert.deepEqual(testers(98, 100), [99, 100, 1, 2]);
});

test("a node that is down tests nobody, and is still tested", () => {
  assert.deepEqual(testers(5, 30, [5, 6, 8]), [7, 9, 10, 11]);
});
