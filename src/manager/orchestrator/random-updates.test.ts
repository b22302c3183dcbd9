/** Rapid updates whose images may come late or never. The service's data allows only one task at a time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { makePort } from "../../shared/cluster/testing/factories.ts";
import { SimulatedCluster } from "./testing/simulated-cluster.ts";

const NODES = ["n1", "n2"];
/** One more than an update replaces at once, so an update can begin while the previous one is incomplete. */
const REPLICAS = 2;
/** Shorter in total than the time that a successor waits for its predecessor. */
const WAIT_MS_MAX = 4_000;

const operation = fc.record({
  kind: fc.constantFrom(
    ...(["update", "update", "rollback", "late", "missing", "there"] as const),
    ...(["slow", "quick", "wait", "restart"] as const),
  ),
  pick: fc.nat(1_000),
  turnsMax: fc.option(fc.nat(8), { nil: undefined }),
});
type Operation = typeof operation extends fc.Arbitrary<infer T> ? T : never;

/** Alternates between two images while a node is slow. */
const BACK_AND_FORTH: readonly Operation[] = [
  { kind: "update", pick: 1, turnsMax: 8 },
  { kind: "slow", pick: 0, turnsMax: undefined },
  { kind: "update", pick: 0, turnsMax: undefined },
  { kind: "update", pick: 1, turnsMax: undefined },
  { kind: "update", pick: 0, turnsMax: undefined },
];

test("stop-first never runs two tasks of a slot at once, and the last available image runs in the end", async () => {
  await fc.assert(
    fc.property(
      fc.array(operation, { maxLength: 14 }),
      fc.boolean(),
      async (operations, plansInTurns) => {
        await using cluster = await SimulatedCluster.of(NODES, { plansInTurns });
        const config = { parallelism: 1, order: "stop-first", failureAction: "continue" } as const;
        await cluster.createService({
          id: "s",
          replicas: REPLICAS,
          ports: [makePort()],
          spec: { updateConfig: config, rollbackConfig: config },
          task: { containerSpec: { image: "v0" } },
        });
        let most = 0;
        cluster.store.subscribe(() => {
          const tasks = cluster.store.view().tasksOfService("s");
          const running = tasks.filter(({ status }) => status.state === "running");
          most = Math.max(most, running.length - new Set(running.map(({ slot }) => slot)).size);
        });
        for (const each of operations) {
          cluster.turnsMax = each.turnsMax;
          await apply(cluster, each);
          await cluster.settle();
        }
        cluster.turnsMax = undefined;
        for (const obstacles of [cluster.slow, cluster.pulled, cluster.missing]) obstacles.clear();
        await cluster.settle();
        for (let waits = 0; waits < 4; waits++) await cluster.advance(5_000);
        const wanted = cluster.store.view().get("service", "s")?.spec.taskTemplate.containerSpec;
        const images = cluster.running("s").map(({ spec }) => spec.containerSpec.image);
        assert.deepEqual([images, most], [Array(REPLICAS).fill(wanted?.image), 0]);
      },
    ),
    { numRuns: 60, examples: [false, true].map((each) => [BACK_AND_FORTH.slice(), each]) },
  );
});

async function apply(cluster: SimulatedCluster, { kind, pick }: Operation): Promise<unknown> {
  const image = `v${pick % 4}`;
  const node = NODES[pick % NODES.length] ?? "";
  switch (kind) {
    case "update":
      return cluster.updateService("s", (spec) => ({
        ...spec,
        taskTemplate: { ...spec.taskTemplate, containerSpec: { image } },
      }));
    case "rollback":
      return cluster.rollBack("s");
    case "late":
      return cluster.pulled.add(image);
    case "missing":
      return cluster.missing.add(image);
    case "there":
      cluster.pulled.delete(image);
      return cluster.missing.delete(image);
    case "slow":
      return cluster.slow.add(node);
    case "quick":
      return cluster.slow.delete(node);
    case "wait":
      return cluster.advance(pick % WAIT_MS_MAX);
    case "restart":
      return cluster.restart();
  }
}
