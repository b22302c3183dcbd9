/** The check against endless writes finds a loop that a test adds to the leader. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { failureText } from "../report.ts";
import { simulate } from "../run.ts";

async function failureWithLoop(pauseMs: number): Promise<string> {
  const run = { seed: 1, size: { nodes: 1, managers: 1 } };
  const outcome = await simulate(run, async ({ cluster, converge }) => {
    await converge();
    const { leader, world } = cluster;
    const store = leader?.weft?.manager()?.store;
    const loop = async () => {
      for (let count = 0; ; count++) {
        await store?.update((tx) => {
          for (const node of tx.list("node"))
            tx.put("node", { ...node, spec: { ...node.spec, labels: { count: `${count}` } } });
        });
        await world.sleep(pauseMs);
      }
    };
    leader?.daemon?.post(0, () => void loop());
    await world.sleep(1_000);
    await converge();
  });
  assert.notEqual(outcome.error, undefined);
  return failureText(outcome);
}

test("a control loop that writes without a pause ends the run", async () => {
  assert.match(
    await failureWithLoop(0),
    /^seed 1 fails .* the managers write \d+ times within 10 s/,
  );
});

test("a control loop that writes twice a second keeps the cluster from converging", async () => {
  assert.match(await failureWithLoop(500), /^seed 1 fails .* the managers keep writing/);
});
