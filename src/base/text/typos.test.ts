import assert from "node:assert/strict";
import { test } from "node:test";
import { closest } from "./typos.ts";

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
