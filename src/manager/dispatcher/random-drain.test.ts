/** The promise "no lost request" during random operations with slow nodes: no kernel forwards to a task that has stopped. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { isTerminal, type ServiceSpec, type TaskState } from "../../shared/cluster/objects.ts";
import { makeOverlay, makePort, type ServiceInit } from "../../shared/cluster/testing/factories.ts";
import { type MeshTable, meshOf } from "../../shared/mesh/mesh-table.ts";
import { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import type { StoreEvent } from "../store/store.ts";
import { type DelaysByTask, delayedTasks, planDelays, unrecordedReleases } from "./delay-plan.ts";
import { updateLast } from "./mesh/last-tasks.ts";
import { NO_CLUSTER_MESH, updateMesh } from "./mesh/mesh-of-store.ts";
import { stoppingEndpoints } from "./mesh/queries.ts";
import { assignmentsOfNode } from "./node-assignments.ts";
import { recordReleases } from "./release-writer.ts";

const NODES = ["n1", "n2", "n3"];
const LAN = "lan";
const updatedBy = (order: "start-first" | "stop-first") => ({
  spec: { updateConfig: { parallelism: 1, order } },
});
const portAt = (publishedPort: number) => [makePort({ publishedPort })];
const SERVICES: Readonly<Record<string, ServiceInit>> = {
  published: { ...updatedBy("start-first"), replicas: 3, ports: portAt(8_080) },
  inner: {
    ...updatedBy("start-first"),
    replicas: 3,
    task: { networks: [{ target: LAN, aliases: [] }] },
  },
  single: { ...updatedBy("stop-first"), replicas: 1, ports: portAt(9_000) },
  /** Two of it must never run at once. */
  data: {
    ...updatedBy("stop-first"),
    replicas: 1,
    ports: portAt(9_001),
    task: { containerSpec: { image: "db", mounts: [{ type: "volume", target: "/data" }] } },
  },
};
const NO_EVIDENCE = { suspicions: new Map(), lost: new Set<never>(), answering: new Set<never>() };

const operation = fc.record({
  kind: fc.constantFrom(
    ...(["update", "scale", "drain", "activate", "failHealthCheck", "publish"] as const),
    ...(["late", "late", "prompt", "die", "return"] as const),
  ),
  pick: fc.nat(1_000),
  /** The next operation comes while all are still at this one. */
  turnsMax: fc.option(fc.nat(12), { nil: undefined }),
});
type Operation = typeof operation extends fc.Arbitrary<infer T> ? T : never;

test("a task is stopped once no kernel forwards to it", async () => {
  await fc.assert(
    fc.property(fc.array(operation, { maxLength: 14 }), async (operations) => {
      await using cluster = await SimulatedCluster.of(NODES);
      await cluster.store.update((tx) => tx.put("network", makeOverlay({ id: LAN, name: LAN })));
      const kernels = new Kernels(cluster);
      for (const [id, init] of Object.entries(SERVICES)) {
        await cluster.createService({ id, ...init });
      }
      for (const [number, each] of operations.entries()) {
        cluster.turnsMax = each.turnsMax;
        await apply(cluster, kernels, each, number);
        await cluster.settle();
      }
      assert.deepEqual(kernels.missed, []);
      cluster.turnsMax = undefined;
      kernels.late.clear();
      const { delays } = kernels;
      await cluster.settle();
      assert.deepEqual(
        delayedTasks(kernels.delays),
        new Set(),
        `delayed for ever, after ${delays.size}`,
      );
    }),
    { numRuns: 40 },
  );
});

/** The dispatcher's pass, and what the kernels have applied of it. */
class Kernels {
  /** Tasks that stopped while a kernel still forwarded to them. */
  readonly missed: string[] = [];
  /** Nodes that have not applied the newest mesh yet. */
  readonly late = new Set<string>();
  delays: DelaysByTask = new Map();
  readonly #cluster: SimulatedCluster;
  readonly #applied = new Map<string, MeshTable>();
  #mesh = NO_CLUSTER_MESH;
  #sent = new Map<string, TaskState>();

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
    cluster.beforeTurn = () => this.#pass();
    cluster.requested = ({ id }) => this.#sent.get(id);
    cluster.store.subscribe((event) => this.#onEvent(event));
  }

  #pass(): void {
    const { store, clock } = this.#cluster;
    const snapshot = store.view();
    const here = snapshot.list("node").filter(({ status }) => status.state === "ready");
    for (const { id } of here) if (!this.late.has(id)) this.#applied.set(id, this.#mesh);
    const last = updateLast(new Map(), snapshot, NO_EVIDENCE, "all");
    this.#mesh = updateMesh(this.#mesh, snapshot, { ...NO_EVIDENCE, last }, "all");
    this.delays = planDelays(this.delays, {
      stopping: stoppingEndpoints(snapshot, this.#mesh),
      isLast: () => false,
      revision: this.#mesh.revision,
      applied: here.map(({ id }) => this.#applied.get(id)?.revision ?? 0),
      expectedUntil: 0,
      now: clock.monotonic(),
    });
    const unrecorded = unrecordedReleases(this.delays, snapshot);
    void store.update((tx) => recordReleases(tx, unrecorded));
    const delayed = new Set([...delayedTasks(this.delays), ...unrecorded]);
    this.#cluster.isLast = ({ id }) => last.has(id);
    const assignments = here.flatMap(({ id }) => [
      ...assignmentsOfNode(snapshot, id, { delayed, last }),
    ]);
    this.#sent = new Map(assignments.map(([id, { task }]) => [id, task.desiredState]));
  }

  #onEvent({ changes }: StoreEvent): void {
    const snapshot = this.#cluster.store.view();
    for (const change of changes) {
      if (change.kind !== "task" || change.action !== "update") continue;
      const { object, old } = change;
      if (old.status.state !== "running" || !isTerminal(object.status.state)) continue;
      for (const [nodeID, mesh] of this.#applied) {
        if (snapshot.get("node", nodeID)?.status.state !== "ready") continue;
        if (liveIn(mesh).has(object.id)) this.missed.push(`${object.id} by ${nodeID}`);
      }
    }
  }
}

function liveIn(table: MeshTable): ReadonlySet<string> {
  const all = meshOf(table).networks.flatMap((network) => network.services);
  const live = all.flatMap(({ endpoints }) => endpoints.filter(({ state }) => state === "live"));
  return new Set(live.map(({ taskID }) => taskID));
}

async function apply(
  cluster: SimulatedCluster,
  kernels: Kernels,
  { kind, pick }: Operation,
  number: number,
) {
  const ids = Object.keys(SERVICES);
  const id = ids[pick % ids.length] ?? "";
  const node = NODES[pick % NODES.length] ?? "";
  const change = (part: Partial<ServiceSpec>) =>
    cluster.updateService(id, (spec) => ({ ...spec, ...part }));
  switch (kind) {
    case "update":
      return cluster.updateService(id, (spec) => ({
        ...spec,
        taskTemplate: {
          ...spec.taskTemplate,
          containerSpec: { ...spec.taskTemplate.containerSpec, image: `v${number}` },
        },
      }));
    case "scale":
      return change({ mode: { replicated: { replicas: pick % 6 } } });
    case "publish": {
      // Each service alternates between two ports of its own, because the API refuses a conflict.
      const publishedPort = 8_000 + (pick % (2 * ids.length));
      return change({ endpointSpec: { mode: "vip", ports: [makePort({ publishedPort })] } });
    }
    case "drain":
    case "activate": {
      const availability = kind === "drain" ? "drain" : "active";
      await cluster.changeNode(node, { availability });
      return;
    }
    case "failHealthCheck": {
      const [task] = cluster.running(id);
      if (task !== undefined) await cluster.failHealthCheck(task.id);
      return;
    }
    case "late":
      kernels.late.add(node);
      return;
    case "prompt":
      kernels.late.clear();
      return;
    case "die":
    case "return":
      await cluster.changeNode(node, { state: kind === "die" ? "down" : "ready" });
      return;
  }
}
