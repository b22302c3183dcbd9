import assert from "node:assert/strict";
import { test } from "node:test";
import { type FactName, type FactReader, type FactsOf, FactTable, type Writers } from "./facts.ts";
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
  facts.set("engineDescription", undefined);
  assert.deepEqual(seen, ["first 7", "second 0", "second 1"]);
  assert.equal(facts.now.mesh, mesh, "the very same object");
});

test("facts that were read stay as they were", () => {
  const facts = new FactTable({ mesh: makeMesh(1) });
  const before = facts.now;
  facts.set("mesh", makeMesh(2));
  assert.deepEqual([before.mesh?.revision, facts.now.mesh?.revision], [1, 2]);
});

// The compiler checks the rest of this file.

/** The facts of a part that another part writes too. */
type SharedBy<Part extends keyof Writers> = Writers[Part] & Writers[Exclude<keyof Writers, Part>];
type None<Names extends never> = Names;
export type FactsWithTwoWriters = None<{ [Part in keyof Writers]: SharedBy<Part> }[keyof Writers]>;
export type FactsWithoutWriter = None<Exclude<FactName, Writers[keyof Writers]>>;

export function partsWriteOnlyTheirFacts(table: FactTable, reader: FactReader): unknown {
  const facts = table.of("NodeVolumes");
  facts.set("volumes", []);
  // @ts-expect-error: the fact is another part's.
  facts.set("gone", []);
  // @ts-expect-error: the value is another fact's.
  facts.set("csi", ["v1"]);
  // @ts-expect-error: a reader changes nothing.
  reader.set("volumes", []);
  // @ts-expect-error: a part cannot ask for more than the agent gives it.
  const more: FactsOf<"NodeVolumes" | "Worker"> = facts;
  // @ts-expect-error: only the agent has the whole table.
  const whole: FactTable = facts;
  return [more, whole];
}
