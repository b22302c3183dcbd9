import assert from "node:assert/strict";
import { test } from "node:test";
import { SimulatedCluster } from "../../orchestrator/testing/simulated-cluster.ts";
import { body, ReleasedStack } from "../../releases/testing/released-stack.ts";
import { diagnoser } from "../diagnosis.ts";

test("a rollback keeps its cause after it has removed the failed task's slot", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const updateConfig = { parallelism: 1, order: "start-first", failureAction: "rollback" } as const;
  await cluster.createService({ id: "web", spec: { updateConfig } });
  const { store, clock } = cluster;
  cluster.pulled.add("v2");
  await cluster.updateService("web", (spec) => ({
    ...spec,
    mode: { replicated: { replicas: 2 } },
    taskTemplate: { ...spec.taskTemplate, containerSpec: { image: "v2" } },
  }));
  const tasks = (await cluster.settle()).tasksOfService("web");
  const added = tasks.find(({ spec }) => spec.containerSpec.image === "v2") ?? assert.fail();
  const status = { ...added.status, state: "rejected", err: "No such image: v2" } as const;
  await store.update((tx) => tx.put("task", { ...added, status }));
  await cluster.settle();
  const snapshot = await cluster.advance(60_000);
  const service = snapshot.get("service", "web") ?? assert.fail();
  assert.equal(snapshot.get("task", added.id), undefined);
  assert.equal(service.updateStatus?.message, "rollback completed");
  assert.deepEqual(
    diagnoser(snapshot, clock.now())(service).causes.map(({ problem }) => problem),
    ["the last update was rolled back: No such image: v2"],
  );
});

test("a paused update gets the advice to roll back only if no undo follows", async () => {
  const adviceWith = async (more: Record<string, object>) => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([body("web", "v1")]);
    await stack.commit([body("web", "crash", more)]);
    const { store, clock } = stack.cluster;
    const fixes = new Set<string>();
    await stack.wait(60, () => {
      const { causes } = diagnoser(store.view(), clock.now())(stack.service("web"));
      for (const { kind, fix } of causes) if (kind === "update-paused") fixes.add(fix);
    });
    return [...fixes].join("\n");
  };
  assert.equal(
    await adviceWith({}),
    "If the failures continue, the cluster undoes release 2 by itself.",
  );
  assert.match(
    await adviceWith({ UpdateConfig: { FailureAction: "pause" } }),
    /^Update the service again .*docker service rollback shop_web'\.$/,
  );
});
