/** The seeds of `make test`, and the proof that a seed decides a whole run. */
import "./platform/install.ts";
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { queryObjects } from "node:v8";
import { NODE } from "../../../src/lab/node-command.ts";

// The product has to load after the platform.
const { runSeed, simulate } = await import("./run.ts");
const { failureText, replayText } = await import("./report.ts");
const { create } = await import("./operations/services.ts");
const { webSpec } = await import("./operations/specs.ts");
const { World } = await import("./world/world.ts");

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
  const [node = "", ...flags] = NODE;
  const main = [...flags, `${import.meta.dirname}/main.ts`, "--seed", "3", "--size", "3/3"];
  const { stdout } = await promisify(execFile)(node, main, { maxBuffer: 2 ** 30 });
  assert.equal(
    stdout.split("\n").at(-2),
    `history ${world.history.digest} of ${world.events} events`,
  );
});

test("a broken promise ends the run, with its seed and the last steps", async () => {
  const run = { seed: 7, size: { nodes: 1, managers: 1 } };
  const outcome = await simulate(run, async ({ cluster, random, converge }) => {
    await create(cluster, random, webSpec(1));
    await converge();
    cluster.calm = { entries: new Set(cluster.nodes), ports: new Map([["web1", 8080]]) };
    for (const program of cluster.programs) program.listen(false);
    await cluster.world.sleep(1_000);
  });
  const [cause = "", ...history] = failureText(outcome).split("\n");
  assert.match(cause, /^seed 7 fails at .* a client of web1 at n1:8080 is refused/);
  assert.ok(history.some((line) => line.includes("docker service create")));
  assert.equal(replayText(outcome), "make search REPLAY='seeds 7 --size=1/1'");
});

test("finished runs leave the memory, so that a search can last a night", async () => {
  const worldsAfter = async (seeds: number[]) => {
    for (const seed of seeds)
      await simulate({ seed, size: { nodes: 1, managers: 1 } }, ({ converge }) => converge());
    return queryObjects(World, { format: "count" });
  };
  const before = await worldsAfter([1]);
  const added = (await worldsAfter([2, 3, 4])) - before;
  // The stack can still refer to the last run.
  assert.ok(added <= 1, `${added} of 3 runs are still in memory`);
});
