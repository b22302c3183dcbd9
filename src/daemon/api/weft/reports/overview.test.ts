import assert from "node:assert/strict";
import { it } from "node:test";
import { defined } from "../../../../base/data/defined.ts";
import { oneOffTask } from "../../../../manager/one-offs/one-off-task.ts";
import { putRelease } from "../../../../manager/store/records/releases.ts";
import {
  putSnapshotResults,
  putSnapshotSettings,
} from "../../../../manager/store/records/snapshot-records.ts";
import { createMemoryStore } from "../../../../manager/store/testing/memory-store.ts";
import {
  makeNode,
  makePort,
  makeService,
  makeTask,
} from "../../../../shared/cluster/testing/factories.ts";
import type { KernelMesh, KernelTraffic } from "../../../../shared/mesh/kernel-mesh.ts";
import { historyOf, marksOf, overviewOf } from "./overview.ts";

const NOW = Date.parse("2026-01-01T12:00:00Z");

const carried = (taskID: string, publishedPort: number): KernelTraffic["endpoints"][number] => ({
  protocol: "tcp",
  publishedPort,
  taskID,
  connections: 2,
  receivedBytes: 10,
  sentBytes: 90,
});

const kernel = (traffic?: Partial<KernelTraffic>): KernelMesh => ({
  revision: 1,
  ports: [],
  routed: [],
  connections: {},
  ...defined({ traffic: traffic && { endpoints: [], history: [], ...traffic } }),
});

it("counts the task of a lost node among those that a global service wants", async () => {
  const store = createMemoryStore();
  await store.update((tx) => {
    tx.put("service", makeService({ id: "agent", name: "agent", global: true }));
    for (const [id, state] of [
      ["n1", "ready"],
      ["n2", "down"],
    ] as const) {
      tx.put("node", makeNode({ id, state }));
      const { slot: _slot, ...task } = makeTask({ id: `t-${id}`, serviceID: "agent", nodeID: id });
      tx.put("task", task);
    }
  });
  const { Running, Desired, Summary } = overviewOf(store.view(), new Map(), NOW).Services[0] ?? {};
  assert.deepEqual([Running, Desired, Summary], [1, 2, "1 of 2 tasks running"]);
  await store.close();
});

it("shows nodes, services and tasks, and what each node's ports carried", async () => {
  const store = createMemoryStore();
  const service = makeService({
    id: "web",
    name: "web",
    task: { containerSpec: { image: "nginx:1@sha256:abc" } },
  });
  const ended = (minutesAgo: number) => ({
    state: "failed" as const,
    message: "started",
    err: "exit 1",
    timestamp: new Date(NOW - minutesAgo * 60_000).toISOString(),
  });
  await store.update((tx) => {
    const node = makeNode({ id: "n1", description: { version: "0.2.0" } });
    tx.put("node", { ...node, networkProblems: ["7946/udp is closed"] });
    tx.put("service", service);
    tx.put("task", { ...makeTask({ id: "t1", serviceID: "web", madeAt: 2 }), status: ended(1) });
    tx.put("task", { ...makeTask({ id: "t2", serviceID: "web", madeAt: 1 }), status: ended(20) });
  });
  const kernels = new Map([
    ["n1", kernel({ endpoints: [carried("t1", 80), carried("t2", 80), carried("t1", 443)] })],
    ["older", kernel()],
  ]);
  const overview = overviewOf(store.view(), kernels, NOW);
  assert.equal(overview.Nodes[0]?.Message, "7946/udp is closed");
  assert.equal(overview.Nodes[0]?.Version, "0.2.0");
  assert.equal(overview.Services[0]?.Image, "nginx:1");
  assert.deepEqual(
    overview.Tasks.map(({ ID, Message }) => [ID, Message]),
    [["t1", "exit 1"]],
    "a task that ended 20 minutes ago is left out",
  );
  assert.deepEqual(overview.Traffic, {
    n1: { "tcp/80": [4, 200], "tcp/443": [2, 100] },
    older: {},
  });
  await store.close();
});

it("shows each stack's newest release, and the release that runs", async () => {
  const store = createMemoryStore();
  const labels = { "com.docker.stack.namespace": "shop" };
  const web = (image: string) => {
    const service = makeService({ id: "web", name: "web", task: { containerSpec: { image } } });
    return { ...service, spec: { ...service.spec, labels } };
  };
  const [createdAt, at] = ["2026-01-01T11:00:00Z", "2026-01-01T11:01:00Z"];
  const origin = { stack: "shop", user: "ada@laptop", files: [], choices: {}, createdAt };
  const shown = () => overviewOf(store.view(), new Map(), NOW).Releases;
  await store.update((tx) => {
    tx.put("service", web("web:1"));
    putRelease(tx, {
      ...origin,
      number: 1,
      specs: [web("web:1").spec],
      state: { kind: "good", at },
    });
  });
  assert.deepEqual(shown(), { shop: { Number: 1, Result: "good", Since: at, Running: 1 } });
  await store.update((tx) =>
    putRelease(tx, {
      ...origin,
      number: 2,
      specs: [web("web:2").spec],
      state: { kind: "under way", way: { services: [], payloads: [] } },
    }),
  );
  assert.deepEqual(shown(), {
    shop: { Number: 2, Result: "under way", Since: createdAt, Running: 1 },
  });
  await store.close();
});

it("shows the last complete snapshot and the problems of snapshots, and a worker no error", async () => {
  const store = createMemoryStore();
  await store.update((tx) => tx.put("node", makeNode()));
  const shown = (isForWorker = false) => overviewOf(store.view(), new Map(), NOW, isForWorker);
  assert.equal(shown().Snapshots, undefined);
  await store.update((tx) => {
    const access = { repository: "/backup", password: "", variables: {} };
    putSnapshotSettings(tx, { ...access, schedule: "0 3 * * *", sinceMs: NOW, requests: 0 });
    putSnapshotResults(tx, { completeAtMs: NOW - 1_000, upkeepError: "hunter2" });
  });
  assert.deepEqual(shown().Snapshots, { CompleteAt: NOW - 1_000 });
  assert.match(shown().Nodes[0]?.Causes[0]?.Problem ?? "", /repository has failed: hunter2/);
  assert.equal(shown(true).Nodes[0]?.Causes[0]?.Kind, "snapshot");
  assert.doesNotMatch(JSON.stringify(shown(true)), /hunter2/);
  await store.close();
});

it("shows a task of 'weft run' with its node, and a job's task without a number", async () => {
  const store = createMemoryStore();
  const [node, service] = [makeNode(), makeService({ name: "web" })];
  const now = new Date(NOW).toISOString();
  const task = oneOffTask(service, { service: "web", command: [] }, { slot: undefined, now });
  await store.update((tx) => {
    tx.put("node", node);
    tx.put("task", { ...task, nodeID: node.id });
    tx.put("task", makeTask({ slot: 0, jobIteration: 0 }));
  });
  const { Nodes, Tasks } = overviewOf(store.view(), new Map(), NOW);
  const Name = `web-run-${task.id.slice(0, 8)}`;
  assert.deepEqual(Nodes[0]?.OneOffs, [{ ID: task.id, ServiceID: service.id, Name, State: "new" }]);
  assert.deepEqual(
    Tasks.map(({ Slot }) => Slot),
    [undefined],
  );
  await store.close();
});

it("shows the ports at which tasks listen on the hosts' network", async () => {
  const store = createMemoryStore();
  const spec = { mode: "vip", ports: [makePort({ publishMode: "host" })] } as const;
  const endpoint = { spec, ports: [], virtualIPs: [] };
  await store.update((tx) =>
    tx.put("service", makeService({ task: { networks: [{ target: "host" }] }, endpoint })),
  );
  const [service] = overviewOf(store.view(), new Map(), NOW).Services;
  const shown = { Protocol: "tcp", PublishedPort: 80, TargetPort: 80, Mode: "host" };
  assert.deepEqual(service?.Ports, [shown]);
  await store.close();
});

it("sums the history of all nodes", () => {
  const step = (at: number) => ({ at, ports: [{ port: "tcp/80", connections: 1, bytes: 5 }] });
  const kernels = [
    kernel({ history: [step(15), step(30)] }),
    kernel({ history: [step(0), step(15)] }),
  ];
  assert.deepEqual(historyOf(kernels), [
    { At: 0, Ports: { "tcp/80": [1, 5] } },
    { At: 15, Ports: { "tcp/80": [2, 10] } },
    { At: 30, Ports: { "tcp/80": [1, 5] } },
  ]);
});

it("marks updates and node failures of the last 15 minutes", () => {
  const event = (
    Type: "service" | "node",
    ID: string,
    attributes: Record<string, string>,
    at: number,
  ) => ({
    Type,
    Action: "update" as const,
    scope: "swarm" as const,
    time: at / 1_000,
    Actor: { ID, Attributes: { name: ID, ...attributes } },
    timeNano: at * 1e6,
  });
  const events = [
    event("node", "n1", { "state.new": "down", "state.old": "ready" }, NOW - 20 * 60_000),
    event("node", "n1", { "state.new": "ready", "state.old": "down" }, NOW - 1_000),
    event("node", "n1", { "availability.new": "drain" }, NOW),
    event("service", "web", { "updatestate.new": "updating" }, NOW),
  ];
  assert.deepEqual(marksOf(events, NOW), [
    { At: NOW - 1_000, ID: "n1", Name: "n1", Kind: "node", State: "ready" },
    { At: NOW, ID: "web", Name: "web", Kind: "service", State: "updating" },
  ]);
});
