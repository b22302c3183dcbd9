import assert from "node:assert/strict";
import { test } from "node:test";
import { closest, closestAction } from "./typos.ts";

const CHOICES = ["doctor", "docker-socket", "mesh", "trace", "reset", "restore", "data-dir", "ui"];

for (const [typed, meant] of [
  ["docter", "doctor"],
  ["dcotor", "doctor"],
  ["doktr", undefined],
  ["Mesh", "mesh"],
  ["mseh", "mesh"],
  ["restor", "restore"],
  ["DATA_DIR", "data-dir"],
  ["socket", "docker-socket"],
  ["tra", "trace"],
  ["doc", undefined],
  ["", undefined],
  ["status", undefined],
  ["x".repeat(1_000_000), undefined],
] as const) {
  test(`"${typed.slice(0, 12)}" stands for ${meant ?? "no choice"}`, () => {
    assert.equal(closest(typed, CHOICES), meant);
  });
}

test("no action is suggested for a word with another meaning", () => {
  const actions = "restore reset import unlock move on off set no-logs demo".split(" ");
  for (const word of "restart revert export lock remove no get logs demote".split(" "))
    assert.equal(closestAction(word, actions), undefined, word);
  assert.deepEqual(
    ["of", "retsore", "imp"].map((word) => closestAction(word, actions)),
    ["off", "restore", "import"],
  );
});
