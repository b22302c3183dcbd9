import assert from "node:assert/strict";
import { test } from "node:test";
import { FactTable } from "./facts.ts";
import { makeMesh } from "./testing/fakes.ts";

test("watchers of a field see its new value, and nothing of other fields or the same value", () => {
  const facts = new FactTable();
  const seen: string[] = [];
  facts.watch(["mesh"], () => seen.push(`first ${facts.now.mesh?.revision}`));
  facts.watch(["lostLinks", "mesh"], () => seen.push(`second ${facts.now.lostLinks.size}`));
  const mesh = makeMesh(7);
  facts.set("mesh", mesh);
  facts.set("mesh", mesh);
  facts.set("lostLinks", new Set(["10.0.0.7"]));
  facts.set("engine", undefined);
  assert.deepEqual(seen, ["first 7", "second 0", "second 1"]);
  assert.equal(facts.now.mesh, mesh, "the very same object");
});

test("facts that were read stay as they were", () => {
  const facts = new FactTable({ mesh: makeMesh(1) });
  const before = facts.now;
  facts.set("mesh", makeMesh(2));
  assert.deepEqual([before.mesh?.revision, facts.now.mesh?.revision], [1, 2]);
});
