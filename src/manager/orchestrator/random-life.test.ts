import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { ServiceSpec } from "../../shared/cluster/objects.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { makeNode, makePort } from "../../shared/cluster/testing/factories.ts";
import { SimulatedCluster } from "./testing/simulated-cluster.ts";

/** Longer than any delay or limit in these runs. */
const LONG_MS = 100_000;
const SLOW_ROUNDS_MAX = 40;

const operation = fc.record({
  kind: fc.constantFrom(
    "create",
    "scale",
    "update",
    "publish",
    "force",
    "remove",
    "fail",
    "drain",
    "pause",
    "activate",
    "down",
    "up",
    "lock",
    "join",
    "leave",
    "wait",
    "restart",
    "rollback",
    "break",
    "limit",
    "failHealthCheck",
    "slow",
    "quick",
    "exclude",
    "include",
  ),
  pick: fc.nat(1_000),
  amount: fc.nat(5),
  /** The next operation comes while the loops still handle this one. */
  turnsMax: fc.option(fc.nat(12), { nil: undefined }),
});
/** An image whose tasks fail at once. */
const BROKEN = "broken";
const VOLUME = { type: "volume", source: "data", target: "/data" } as const;
const OPEN_ONLY = { constraints: ["node.labels.closed!=yes"] };

type Operation = { readonly kind: string; readonly pick: number; readonly amount: number };

test("after any sequence of failures and repairs, every service is as requested", async () => {
  await fc.assert(
    fc.property(
      fc.array(operation, { maxLength: 25 }),
      fc.boolean(),
      async (operations, plansInTurns) => {
        await using cluster = await SimulatedCluster.of(["n1", "n2", "n3"], { plansInTurns });
        cluster.fates.set(BROKEN, "failed");
        for (const [number, each] of operations.entries()) {
          cluster.turnsMax = each.turnsMax;
          await apply(cluster, each, number);
          await cluster.settle();
        }
        cluster.turnsMax = undefined;
        await heal(cluster);
        assertHealthy(cluster);
        await cluster.store.update((tx) => {
          for (const service of tx.list("service")) tx.delete("service", service.id);
        });
        assert.deepEqual((await cluster.settle()).list("task"), [], "nothing is left behind");
      },
    ),
    { numRuns: 60 },
  );
});

async function apply(cluster: SimulatedCluster, { kind, pick, amount }: Operation, number: number) {
  const snapshot = cluster.store.view();
  const some = <T>(list: readonly T[]): T | undefined => list[pick % (list.length || 1)];
  const service = some(snapshot.list("service"));
  const node = some(snapshot.list("node"));
  const task = some(snapshot.list("task").filter(({ status }) => status.state === "running"));
  const change = async (to: (spec: ServiceSpec) => ServiceSpec) => {
    if (service) await cluster.updateService(service.id, to);
  };
  switch (kind) {
    case "create": {
      const order = pick % 2 ? "start-first" : "stop-first";
      const ports =
        [[], [makePort({ publishedPort: 8000 + number })], [makePort({ publishMode: "host" })]][
          pick % 3
        ] ?? [];
      const updateConfig = {
        parallelism: amount % 3,
        delay: amount * 1e9,
        order,
        failureAction: (["continue", "pause", "rollback"] as const)[pick % 5] ?? "continue",
      } as const;
      await cluster.createService({
        id: `s${number}`,
        replicas: amount,
        global: pick % 4 === 0,
        ports,
        spec: { updateConfig, rollbackConfig: updateConfig },
        task: {
          ...(pick % 2 ? { placement: OPEN_ONLY } : {}),
          containerSpec: { image: "v0", mounts: pick % 7 < 3 ? [VOLUME] : [] },
        },
      });
      return;
    }
    case "scale":
      if (service?.spec.mode.replicated)
        await change((spec) => ({ ...spec, mode: { replicated: { replicas: amount } } }));
      return;
    case "update":
      return change((spec) => ({
        ...spec,
        taskTemplate: {
          ...spec.taskTemplate,
          containerSpec: { ...spec.taskTemplate.containerSpec, image: `v${number}` },
        },
      }));
    case "rollback":
      if (service) await cluster.rollBack(service.id);
      return;
    case "break":
      return change((spec) => ({
        ...spec,
        taskTemplate: { ...spec.taskTemplate, containerSpec: { image: BROKEN } },
      }));
    case "limit":
      return change((spec) => ({
        ...spec,
        taskTemplate: { ...spec.taskTemplate, placement: { maxReplicas: 1 + (amount % 2) } },
      }));
    case "failHealthCheck":
      if (task) await cluster.failHealthCheck(task.id);
      return;
    case "slow":
      if (node) cluster.slow.add(node.id);
      return;
    case "quick":
      cluster.slow.clear();
      return;
    case "exclude":
      if (node) await cluster.changeNode(node.id, { labels: { closed: "yes" } });
      return;
    case "include":
      if (node) await cluster.changeNode(node.id, { labels: {} });
      return;
    case "publish":
      return change((spec) => ({
        ...spec,
        endpointSpec: { mode: "vip", ports: [makePort({ publishedPort: 8000 + number })] },
      }));
    case "force":
      return change((spec) => ({
        ...spec,
        taskTemplate: { ...spec.taskTemplate, forceUpdate: number },
      }));
    case "remove":
      if (service) await cluster.store.update((tx) => tx.delete("service", service.id));
      return;
    case "restart":
      return cluster.restart();
    case "fail":
      if (task) await cluster.endTask(task.id, "failed");
      return;
    case "drain":
    case "pause":
      if (node) await cluster.changeNode(node.id, { availability: kind });
      return;
    case "activate":
      if (node) await cluster.changeNode(node.id, { availability: "active" });
      return;
    case "down":
      if (node) await cluster.changeNode(node.id, { state: "down" });
      return;
    case "up":
      if (node) await cluster.changeNode(node.id, { state: "ready" });
      return;
    case "lock":
      await cluster.store.update((tx) => {
        const known = tx.get("node", node?.id ?? "");
        if (known === undefined) return;
        const lostTasks = task !== undefined && amount > 2 ? [task.id] : [];
        tx.put("node", { ...known, status: { ...known.status, state: "unknown", lostTasks } });
      });
      return;
    case "join":
      await cluster.store.update((tx) => tx.put("node", makeNode({ id: `n${number + 10}` })));
      return;
    case "leave":
      if (node && snapshot.list("node").length > 1) {
        await cluster.changeNode(node.id, { state: "down" });
        await cluster.store.update((tx) => tx.delete("node", node.id));
      }
      return;
    default:
      await cluster.advance(amount * (pick % 2 ? 2_500 : 10_000));
  }
}

async function heal(cluster: SimulatedCluster): Promise<void> {
  cluster.slow.clear();
  for (const { id } of cluster.store.view().list("node")) {
    await cluster.changeNode(id, { availability: "active", state: "ready", labels: {} });
  }
  // The user repairs broken services and limits.
  for (const { id } of cluster.store.view().list("service")) {
    await cluster.updateService(id, (spec) => ({
      ...spec,
      taskTemplate: {
        ...spec.taskTemplate,
        containerSpec:
          spec.taskTemplate.containerSpec.image === BROKEN
            ? { image: "repaired" }
            : spec.taskTemplate.containerSpec,
        placement: {},
      },
    }));
  }
  // A service with a host-mode port and more replicas than nodes waits for ever.
  const nodes = cluster.store.view().list("node").length;
  for (const { id, spec } of cluster.store.view().list("service")) {
    const replicas = Math.min(nodes, spec.mode.replicated?.replicas ?? 0);
    if (replicas < (spec.mode.replicated?.replicas ?? 0)) {
      await cluster.updateService(id, (old) => ({ ...old, mode: { replicated: { replicas } } }));
    }
  }
  // Two services with the same host-mode port, or start-first on every node, can wait for each other for ever.
  for (const { id, spec } of cluster.store.view().list("service")) {
    if (spec.endpointSpec?.ports.some(({ publishMode }) => publishMode === "host")) {
      await cluster.store.update((tx) => tx.delete("service", id));
    }
  }
  for (let round = 0; round < SLOW_ROUNDS_MAX; round++) await cluster.advance(LONG_MS / 10);
}

function assertHealthy(cluster: SimulatedCluster): void {
  const snapshot = cluster.store.view();
  const nodes = snapshot.list("node").length;
  for (const service of snapshot.list("service")) {
    const text = `${service.spec.name}: ${JSON.stringify(snapshot.tasksOfService(service.id).map(({ slot, nodeID, desiredState, status, orchestration }) => ({ slot, nodeID, desiredState, state: status.state, err: status.err, orchestration })))}`;
    const running = cluster.running(service.id);
    assert.equal(running.length, service.spec.mode.replicated?.replicas ?? nodes, text);
    assert.equal(
      snapshot.tasksOfService(service.id).filter((task) => !hasEnded(task)).length,
      running.length,
      text,
    );
    for (const task of running) {
      assert.deepEqual(task.spec.containerSpec, service.spec.taskTemplate.containerSpec, text);
      assert.equal(
        task.networksAttachments.length > 0 || !service.spec.endpointSpec?.ports.length,
        true,
        text,
      );
    }
    const places = running.map(({ slot, nodeID }) => slot ?? nodeID);
    assert.equal(new Set(places).size, places.length, text);
    assert.notEqual(service.updateStatus?.state, "updating", text);
  }
}
