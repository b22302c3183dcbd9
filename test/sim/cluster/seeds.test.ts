/** The seeds of `make test`, and the proof that a seed decides a whole run. */
import "./platform/install.ts";
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";

// The product has to load after the platform.
const { runSeed } = await import("./run.ts");
const { failureText, replayText } = await import("./report.ts");

/** The sizes are fixed, so that this file costs about the same when a change gives the seeds another meaning. */
const RUNS = [
  { seed: 1, size: { nodes: 1, managers: 1 } },
  { seed: 2, size: { nodes: 3, managers: 1 }, keepsRoles: true },
];

async function pass(run: (typeof RUNS)[number]) {
  const outcome = await runSeed(run);
  if (outcome.error !== undefined) assert.fail(`${failureText(outcome)}\n${replayText(outcome)}`);
  return outcome;
}

for (const run of RUNS) {
  test(`seed ${run.seed} keeps all promises at size ${run.size.nodes}/${run.size.managers}`, async () => {
    await pass(run);
  });
}

test("two runs of a seed have the same history, also in separate processes", async () => {
  // This process has run other seeds before, and the other process has not.
  const { world } = await pass({ seed: 3, size: { nodes: 3, managers: 3 } });
  const main = [`${import.meta.dirname}/main.ts`, "--seed", "3", "--size", "3/3"];
  const { stdout } = await promisify(execFile)(process.execPath, main, { maxBuffer: 2 ** 30 });
  assert.equal(
    stdout.split("\n").at(-2),
    `history ${world.history.digest} of ${world.events} events`,
  );
});
