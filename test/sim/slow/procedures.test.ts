import "../cluster/platform/install.ts";
import assert from "node:assert/strict";
import { test } from "node:test";

// The product has to load after the platform.
const { failureText } = await import("../cluster/report.ts");
const { play } = await import("../procedures/play.ts");
const { PROCEDURES } = await import("../procedures/table.ts");

for (const [name, procedure] of Object.entries(PROCEDURES)) {
  const { needs } = procedure;
  // With `leave`, the other procedures start a task without its files.
  for (const policy of needs ? (["stay"] as const) : (["stay", "leave"] as const)) {
    test(`${name}: ${needs ? `needs '${needs.command}'` : "works"} with ${policy}`, async () => {
      const outcome = await play(procedure, policy);
      if (outcome.error !== undefined) assert.fail(failureText(outcome));
    });
  }
}

test("at least 28 of the 38 procedures work as typed", () => {
  const all = Object.values(PROCEDURES);
  assert.equal(all.length, 38);
  assert.ok(all.filter(({ needs }) => needs === undefined).length >= 28);
});
