import assert from "node:assert/strict";
import { it } from "node:test";
import type { Json } from "../../base/data/decode.ts";
import { converted } from "./testing/conversion.ts";

const command = ["seed"];

function findingsOn(seed: Json, other: Json = {}) {
  const { lost, notes } = converted({ seed, other: { restart: "always", ...other } });
  return { lost, notes };
}

it("a program of the file's own without restart is listed, because it may be meant to run once", () => {
  for (const seed of [{ command }, { entrypoint: command }, { build: { context: "." } }]) {
    assert.deepEqual(findingsOn(seed).lost, ["seed.restart"]);
  }
});

it("a server without restart gets a note", () => {
  const noted = { lost: [], notes: ["seed"] };
  assert.deepEqual(findingsOn({}), noted);
  assert.deepEqual(findingsOn({ command, ports: [{ target: 80 }] }), noted);
  assert.deepEqual(findingsOn({ command }, { environment: { URL: "redis://seed" } }), noted);
  assert.deepEqual(findingsOn({ command, healthcheck: { test: ["CMD", "true"] } }).lost, []);
});

it("a file that states its intention is not listed", () => {
  const depends_on = { seed: { condition: "service_completed_successfully" } };
  const none = { lost: [], notes: [] };
  assert.deepEqual(findingsOn({ command }, { depends_on }), none);
  assert.deepEqual(findingsOn({ command, restart: "on-failure" }), none);
  assert.deepEqual(findingsOn({ command, deploy: { mode: "replicated-job" } }), none);
  assert.deepEqual(findingsOn({ command, restart: "no" }), { lost: [], notes: ["seed.restart"] });
});
