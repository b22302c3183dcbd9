/** Random operations on a service and its nodes, and the number of serving tasks that they may cost at once. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Node, ServiceSpec, Task } from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { makePort } from "../../shared/cluster/testing/factories.ts";
import { SimulatedCluster } from "./testing/simulated-cluster.ts";

const REPLICAS = 3;
/** Shorter in total than the wait for a successor. */
const WAIT_MS_MAX = 4_000;

const operation = fc.record({
  kind: fc.constantFrom(
    ...(["update", "update", "rollback", "scale", "drain", "drain", "pause", "activate"] as const),
    ...(["exclude", "include", "slow", "quick", "failHealthCheck"] as const),
    ...(["die", "return", "wait", "restart"] as const),
  ),
  pick: fc.nat(1_000),
  /** The next operation comes while the loops still handle this one. */
  turnsMax: fc.option(fc.nat(8), { nil: undefined, freq: 6 }),
});
type Operation = typeof operation extends fc.Arbitrary<infer T> ? T : never;

/** The healthy tasks must stay, although the plan to remove them was made before one failed. */
const FAILS_WHILE_SCALED: Operation[] = [
  { kind: "scale", pick: 0, turnsMax: 0 },
  { kind: "failHealthCheck", pick: 0, turnsMax: undefined },
];

for (const [order, missing] of [
  ["stop-first", 1],
  ["start-first", 0],
] as const)
  test(`${order}, a service loses at most ${missing} serving tasks at once, apart from those that leave first`, async () => {
    await fc.assert(
      fc.property(
        fc.array(operation, { maxLength: 14 }),
        fc.boolean(),
        async (operations, plansInTurns) => {
          await using cluster = await SimulatedCluster.of(["n1", "n2", "n3", "n4"], {
            plansInTurns,
          });
          const config = { parallelism: 1, order, failureAction: "continue" } as const;
          const spec = { updateConfig: config, rollbackConfig: config };
          const task = { placement: { constraints: ["node.labels.closed!=yes"] } };
          const ports = [makePort()];
          await cluster.createService({ id: "s", replicas: REPLICAS, ports, spec, task });
          const watch = new Watch(cluster);
          cluster.store.subscribe(() => watch.onEvent());
          for (const [number, each] of operations.entries()) {
            cluster.turnsMax = each.turnsMax;
            await apply(cluster, each, number);
            await cluster.settle();
          }
          assert.ok(watch.most <= missing, `${watch.most} were missing`);
        },
      ),
      { numRuns: 80, examples: [[FAILS_WHILE_SCALED, true]] },
    );
  });

/** Counts slots that served and do not any more, without those whose task failed or left a closed node first. */
class Watch {
  most = 0;
  readonly #cluster: SimulatedCluster;
  #serving: readonly Task[];
  /** Slots that served and have not failed since. */
  #owed: number;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
    this.#serving = cluster.running("s");
    this.#owed = slotsOf(this.#serving).size;
  }

  onEvent(): void {
    const snapshot = this.#cluster.store.view();
    const before = this.#serving;
    this.#serving = this.#cluster.running("s");
    const slots = slotsOf(this.#serving);
    const isStopFirst = snapshot.get("service", "s")?.spec.updateConfig?.order === "stop-first";
    const mayLeaveFirst = ({ nodeID }: Task) => {
      const { availability, labels } = snapshot.get("node", nodeID ?? "")?.spec ?? {};
      return (
        isStopFirst && slots.size > 0 && (availability === "drain" || labels?.["closed"] === "yes")
      );
    };
    // A wanted task that does not serve any more has failed, or its node has.
    const lost = before.filter(({ id, slot }) => {
      const task = snapshot.get("task", id);
      return !slots.has(slot) && task !== undefined && (isWanted(task) || mayLeaveFirst(task));
    });
    const asked = snapshot.get("service", "s")?.spec.mode.replicated?.replicas ?? 0;
    const left = this.#owed - slotsOf(lost).size;
    this.#owed = Math.min(asked, Math.max(left, slots.size));
    this.most = Math.max(this.most, this.#owed - slots.size);
  }
}

function slotsOf(tasks: readonly Task[]): ReadonlySet<number | undefined> {
  return new Set(tasks.map(({ slot }) => slot));
}

async function apply(cluster: SimulatedCluster, { kind, pick }: Operation, number: number) {
  const nodes = cluster.store.view().list("node");
  const node = nodes[pick % nodes.length];
  assert.ok(node);
  const hasOther = nodes.some((other) => other !== node && isOpen(other));
  const change = (part: Partial<ServiceSpec>) =>
    cluster.updateService("s", (spec) => ({ ...spec, ...part }));
  switch (kind) {
    case "update": {
      const service = cluster.store.view().get("service", "s");
      assert.ok(service);
      const containerSpec = { image: `v${number}` };
      return change({ taskTemplate: { ...service.spec.taskTemplate, containerSpec } });
    }
    case "rollback":
      return cluster.rollBack("s");
    case "scale":
      return change({ mode: { replicated: { replicas: 1 + (pick % (2 * REPLICAS)) } } });
    case "drain":
    case "pause":
      if (hasOther) await cluster.changeNode(node.id, { availability: kind });
      return;
    case "activate":
      await cluster.changeNode(node.id, { availability: "active" });
      return;
    case "exclude":
      if (hasOther) await cluster.changeNode(node.id, { labels: { closed: "yes" } });
      return;
    case "include":
      await cluster.changeNode(node.id, { labels: {} });
      return;
    case "slow":
      cluster.slow.add(node.id);
      return;
    case "quick":
      cluster.slow.clear();
      return;
    case "failHealthCheck": {
      const running = cluster.running("s");
      const task = running[pick % (running.length || 1)];
      if (task === undefined) return;
      // The task takes time to stop.
      cluster.slow.add(task.nodeID ?? "");
      await cluster.failHealthCheck(task.id);
      return;
    }
    case "die":
      if (hasOther) await cluster.changeNode(node.id, { state: "down" });
      return;
    case "return":
      await cluster.changeNode(node.id, { state: "ready" });
      return;
    case "restart":
      // All nodes are unknown until they connect again, one after another.
      await doubtAll(cluster);
      await cluster.restart();
      for (const { id, status } of cluster.store.view().list("node")) {
        if (status.state === "unknown") await cluster.changeNode(id, { state: "ready" });
      }
      return;
    case "wait":
      await cluster.advance(pick % WAIT_MS_MAX);
  }
}

function isOpen({ spec, status }: Node): boolean {
  const isClosed = spec.labels["closed"] === "yes";
  return spec.availability === "active" && status.state === "ready" && !isClosed;
}

async function doubtAll(cluster: SimulatedCluster) {
  await cluster.store.update((tx) => {
    for (const node of tx.list("node")) {
      if (node.status.state !== "ready") continue;
      tx.put("node", { ...node, status: { ...node.status, state: "unknown" } });
    }
  });
}
