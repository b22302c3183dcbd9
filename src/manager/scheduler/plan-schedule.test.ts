import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { NetworkID, NodeID } from "../../base/ids.ts";
import { processorTime } from "../../base/testing/processor-time.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { parseGenericResources } from "../../shared/cluster/nodes/generic-resources.ts";
import type { Labels, Task } from "../../shared/cluster/objects.ts";
import {
  makeNode,
  makeOverlay,
  makePort,
  makeService,
  makeTask,
  type NodeInit,
  type TaskInit,
} from "../../shared/cluster/testing/factories.ts";
import type { Snapshot } from "../store/store.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { HomeWaits } from "./home-waits.ts";
import { inOrder, isPending, planSchedule } from "./plan-schedule.ts";
import {
  FAILURE_WINDOW_MS,
  FAILURES_MAX,
  LACKING_WINDOW_MS,
  RecentFailures,
} from "./recent-failures.ts";

async function snapshotOf(nodes: readonly NodeInit[], tasks: readonly Task[]): Promise<Snapshot> {
  const store = createMemoryStore();
  await store.update((tx) => {
    for (const node of nodes) tx.put("node", makeNode(node));
    for (const task of tasks) tx.put("task", task);
  });
  return store.view();
}

const pending = (init: TaskInit): Task => makeTask({ serviceID: "s", state: "pending", ...init });

async function schedule(nodes: readonly NodeInit[], tasks: readonly Task[]) {
  return planned(await snapshotOf(nodes, tasks));
}

/** Plans all pending tasks at once. */
function planned(snapshot: Snapshot, failures = new RecentFailures(), nowMs = 0): readonly Task[] {
  const { tasks } = planSchedule(snapshot, inOrder(snapshot.list("task").filter(isPending)), {
    failures,
    waits: new HomeWaits(),
    lookWaits: new HomeWaits(),
    nowMs,
    monotonicMs: nowMs,
    isOutOfTime: () => false,
    onFailure: (_task, error) => {
      throw error;
    },
  });
  return tasks;
}

const three = [{ id: "n1" }, { id: "n2" }, { id: "n3" }];
const hostPort = {
  spec: { mode: "vip", ports: [] },
  ports: [makePort({ publishMode: "host" })],
  virtualIPs: [],
} as const;

/** A request for generic resources, with the node's offer as its counterpart. */
const generic = (...terms: string[]) => ({ genericResources: parseGenericResources(terms) });

const refusals: readonly (readonly [string, readonly NodeInit[], TaskInit, string])[] = [
  ["no node at all", [], {}, "no suitable node"],
  [
    "a drained one",
    [{ availability: "drain" }],
    {},
    "no suitable node (1 node not available for new tasks)",
  ],
  [
    "paused, down and not yet ready ones",
    [{ availability: "pause" }, { state: "down" }, { state: "unknown" }],
    {},
    "no suitable node (3 nodes not available for new tasks)",
  ],
  [
    "too little memory",
    three,
    { spec: { resources: { reservations: { memoryBytes: 9 * 1024 ** 3 } } } },
    "no suitable node (insufficient resources on 3 nodes)",
  ],
  [
    "no GPU",
    three,
    { spec: { resources: { reservations: generic("gpu=1") } } },
    "no suitable node (insufficient resources on 3 nodes)",
  ],
  [
    "the commonest reason first",
    [...three, { availability: "drain" }],
    { spec: { resources: { reservations: { nanoCPUs: 5e9 } } } },
    "no suitable node (insufficient resources on 3 nodes; 1 node not available for new tasks)",
  ],
  [
    "constraints",
    three,
    { spec: { placement: { constraints: ["node.labels.ssd==true"] } } },
    "no suitable node (scheduling constraints not satisfied on 3 nodes)",
  ],
  [
    "platform",
    [{}],
    { spec: { placement: { platforms: [{ architecture: "arm64", os: "linux" }] } } },
    "no suitable node (unsupported platform on 1 node)",
  ],
  [
    "plugin",
    [
      {
        description: {
          engine: { engineVersion: "", labels: {}, plugins: [{ type: "Log", name: "json-file" }] },
        },
      },
    ],
    { spec: { logDriver: { name: "fluentd" } } },
    "no suitable node (missing plugin on 1 node)",
  ],
  [
    "forbidden options, and a missing device",
    [
      { description: { forbidsContainerOptions: true, devices: { "/dev/a": true } } },
      { description: { devices: { "/dev/a": false } } },
    ],
    { spec: { containerSpec: { image: "a", labels: { "weft.container.devices": "/dev/a" } } } },
    "no suitable node (container options forbidden on 1 node; missing device on 1 node)",
  ],
  [
    "a global task's own node",
    three,
    { nodeID: "n2", spec: { placement: { constraints: ["node.id==n1"] } } },
    "no suitable node (scheduling constraints not satisfied on 1 node)",
  ],
];
for (const [name, nodes, task, expected] of refusals) {
  test(`refused: ${name}`, async () => {
    const [result] = await schedule(nodes, [pending(task)]);
    assert.ok(result);
    assert.equal(result.status.state, "pending");
    assert.equal(result.status.message, "pending task scheduling");
    assert.equal(result.status.err, expected);
    assert.deepEqual(await schedule(nodes, [result]), [], "and not written again");
  });
}

test("one task per node with host-mode ports or max replicas, and the others wait with the reason", async () => {
  const tasks = [1, 2, 3, 4].map((slot) => pending({ slot, endpoint: hostPort }));
  const placed = await schedule(three, tasks);
  assert.deepEqual(
    placed.slice(0, 3).map(({ nodeID }) => nodeID),
    ["n1", "n2", "n3"],
  );
  assert.equal(
    placed[3]?.status.err,
    "no suitable node (host-mode port already in use on 3 nodes)",
  );
  const limited = [1, 2].map((slot) => pending({ slot, spec: { placement: { maxReplicas: 1 } } }));
  const [, second] = await schedule([{ id: "n1" }], limited);
  assert.equal(second?.status.err, "no suitable node (max replicas per node limit exceed)");
});

test("a stopping task holds its host port until it has stopped", async () => {
  const old = makeTask({ nodeID: "n1", desiredState: "shutdown", endpoint: hostPort });
  const waiting = pending({ endpoint: hostPort });
  const [refused] = await schedule([{ id: "n1" }], [old, waiting]);
  assert.match(refused?.status.err ?? "", /host-mode port/);
  const ended = { ...old, status: { ...old.status, state: "shutdown" as const } };
  const [placed] = await schedule([{ id: "n1" }], [ended, waiting]);
  assert.equal(placed?.status.message, "scheduler assigned task to node");
});

test("tasks go to nodes with the fewest tasks of the service, then with the fewest in total", async () => {
  const running = [
    makeTask({ serviceID: "s", nodeID: "n1" }),
    makeTask({ serviceID: "other", nodeID: "n2" }),
    makeTask({ serviceID: "gone", nodeID: "n3", desiredState: "shutdown", state: "shutdown" }),
  ];
  const placed = await schedule(three, [...running, ...[2, 3, 4].map((slot) => pending({ slot }))]);
  assert.deepEqual(
    placed.map(({ nodeID }) => nodeID),
    ["n3", "n2", "n1"],
  );
});

test("preferences spread tasks over a label's values before nodes", async () => {
  const nodes = [
    { id: "a1", labels: { zone: "a" } },
    { id: "a2", labels: { zone: "a" } },
    { id: "a3", labels: { zone: "a" } },
    { id: "b1", labels: { zone: "b" } },
  ];
  const preferences = [{ spread: { spreadDescriptor: "node.labels.zone" } }];
  const tasks = Array.from({ length: 6 }, (_, i) =>
    pending({ slot: i + 1, spec: { placement: { preferences } } }),
  );
  const placed = await schedule(nodes, tasks);
  const onB = placed.filter(({ nodeID }) => nodeID === "b1").length;
  assert.equal(onB, 3);
});

test("a node where the service keeps failing is avoided for five minutes", async () => {
  const snapshot = await snapshotOf(
    [{ id: "n1" }, { id: "n2" }],
    [makeTask({ serviceID: "s", nodeID: "n2" }), pending({ slot: 2 })],
  );
  const failures = new RecentFailures();
  for (let i = 0; i < FAILURES_MAX; i++)
    failures.record(makeTask({ serviceID: "s", nodeID: "n1" }), 1_000);
  const at = (nowMs: number) => planned(snapshot, failures, nowMs)[0]?.nodeID;
  assert.equal(at(2_000), "n2");
  assert.equal(at(2_000 + FAILURE_WINDOW_MS), "n1");
});

test("a thousand tasks are placed evenly on a hundred nodes in less than a second", async () => {
  const nodes = Array.from({ length: 100 }, (_, i) => ({ id: `n${i}` }));
  const tasks = Array.from({ length: 1_000 }, (_, i) =>
    pending({
      slot: i + 1,
      spec: {
        placement: { constraints: ["node.role==worker"] },
        resources: { reservations: { memoryBytes: 1024 ** 2 } },
      },
    }),
  );
  const snapshot = await snapshotOf(nodes, tasks);
  const usedMs = processorTime();
  const placed = planned(snapshot);
  const took = usedMs();
  assert.ok(took < 1_000, `${took} ms`);
  const perNode = new Map<string, number>();
  for (const { nodeID = "" } of placed) perNode.set(nodeID, (perNode.get(nodeID) ?? 0) + 1);
  assert.deepEqual(new Set(perNode.values()), new Set([10]));
});

test("constraints, reservations, limits and host ports are always respected", async () => {
  const node = fc.record({
    zone: fc.constantFrom("a", "b"),
    memoryBytes: fc.integer({ min: 0, max: 4 }),
    availability: fc.constantFrom("active", "drain"),
  });
  const need = fc.record({
    serviceID: fc.constantFrom("s1", "s2"),
    zone: fc.constantFrom(undefined, "a", "b"),
    memoryBytes: fc.integer({ min: 0, max: 3 }),
    host: fc.boolean(),
    maxReplicas: fc.integer({ min: 0, max: 2 }),
  });
  await fc.assert(
    fc.property(
      fc.array(node, { maxLength: 6 }),
      fc.array(need, { maxLength: 12 }),
      async (nodes, needs) => {
        const tasks = needs.map(({ serviceID, zone, memoryBytes, host, maxReplicas }, i) =>
          pending({
            serviceID,
            slot: i + 1,
            ...(host ? { endpoint: hostPort } : {}),
            spec: {
              resources: { reservations: { memoryBytes } },
              placement: {
                maxReplicas,
                ...(zone ? { constraints: [`node.labels.zone==${zone}`] } : {}),
              },
            },
          }),
        );
        const inits = nodes.map(({ zone, memoryBytes, availability }, i) => ({
          id: `n${i}`,
          labels: { zone },
          availability: availability as "active" | "drain",
          description: { resources: { memoryBytes } },
        }));
        const placed = (await schedule(inits, tasks)).filter(
          ({ status }) => status.state === "assigned",
        );
        for (const init of inits) {
          const here = placed.filter(({ nodeID }) => nodeID === init.id);
          const memory = here.reduce(
            (sum, { spec }) => sum + (spec.resources?.reservations?.memoryBytes ?? 0),
            0,
          );
          assert.ok(memory <= init.description.resources.memoryBytes);
          assert.ok(here.filter(({ endpoint }) => endpoint !== undefined).length <= 1);
          assert.ok(here.length === 0 || init.availability === "active");
          for (const { spec, serviceID } of here) {
            assert.ok(meetsExpressions(spec.placement?.constraints, makeNode(init)));
            const limit = spec.placement?.maxReplicas ?? 0;
            const later = here.filter((each) => each.serviceID === serviceID).length;
            assert.ok(
              limit === 0 ||
                later <= limit ||
                here.some((each) => each.spec.placement?.maxReplicas !== limit),
            );
          }
        }
      },
    ),
  );
});

test("a plugin installed as an image is found with and without its tag", async () => {
  const plugins = [{ type: "Log", name: "loki:latest" }];
  const nodes = [{ description: { engine: { engineVersion: "", labels: {}, plugins } } }];
  for (const name of ["loki", "loki:latest"]) {
    const [placed] = await schedule(nodes, [pending({ spec: { logDriver: { name } } })]);
    assert.equal(placed?.status.state, "assigned", name);
  }
});

test("a task of an encrypted network goes only to nodes that can encrypt", async () => {
  const key = { generation: 1, publicKey: "" };
  const able = { encryption: { keys: [key], sendsWith: 1 } };
  const problem = "has no WireGuard in its kernel";
  const nodes: readonly NodeInit[] = [
    { id: "n1", hostname: "one", description: { encryption: { keys: [], sendsWith: 0, problem } } },
    { id: "n2", hostname: "two" },
  ];
  const snapshot = async (more: readonly NodeInit[], driverOptions: Labels) => {
    const store = createMemoryStore();
    const network = { id: "lan" as NetworkID, name: "lan" };
    await store.update((tx) => {
      tx.put("network", makeOverlay({ id: "lan", spec: { driverOptions } }));
      for (const node of [...nodes, ...more]) tx.put("node", makeNode(node));
      tx.put("task", pending({ networksAttachments: [{ network, addresses: [] }] }));
    });
    return store.view();
  };
  const [refused] = planned(await snapshot([], { encrypted: "" }));
  assert.equal(
    refused?.status.err,
    "no suitable node (no encryption on 2 nodes: one has no WireGuard in its kernel, two has not reported whether it can encrypt)",
  );
  const [placed] = planned(await snapshot([{ id: "n3", description: able }], { encrypted: "" }));
  assert.equal(placed?.nodeID, "n3");
  const [plain] = planned(await snapshot([], {}));
  assert.ok(plain?.nodeID !== undefined, "other networks need no encryption");
});

test("the reason of a global service's task names only the task's own node", async () => {
  const problem = "has no WireGuard in its kernel";
  const nodes = ["n1", "n2"].map(
    (id): NodeInit => ({
      id,
      hostname: id,
      description: { encryption: { keys: [], sendsWith: 0, problem } },
    }),
  );
  const store = createMemoryStore();
  const network = { id: "lan" as NetworkID, name: "lan" };
  await store.update((tx) => {
    tx.put("network", makeOverlay({ id: "lan", spec: { driverOptions: { encrypted: "" } } }));
    for (const node of nodes) {
      tx.put("node", makeNode(node));
      const nodeID = node.id as NodeID;
      const networksAttachments = [{ network, addresses: [] }];
      tx.put("task", pending({ id: `of-${node.id}`, nodeID, networksAttachments }));
    }
  });
  assert.deepEqual(
    planned(store.view())
      .map(({ status }) => status.err ?? "")
      .toSorted(),
    [
      `no suitable node (no encryption on 1 node: n1 ${problem})`,
      `no suitable node (no encryption on 1 node: n2 ${problem})`,
    ],
  );
});

test("each task gets its own generic resources, until it has ended", async () => {
  const offer = {
    description: { ...makeNode().description, resources: generic("gpu=a", "gpu=b") },
  };
  const reservations = generic("gpu=1");
  const tasks = ["t1", "t2", "t3"].map((id, index) =>
    pending({ id, slot: index + 1, spec: { resources: { reservations } } }),
  );
  const namesOf = (planned: readonly Task[]) =>
    planned.map((task) => task.assignedGenericResources?.[0]?.namedResourceSpec?.value);
  const node = { id: "n1", ...offer } as NodeInit;
  const first = await schedule([node], tasks);
  assert.deepEqual(namesOf(first), ["a", "b", undefined]);
  assert.match(first[2]?.status.err ?? "", /insufficient resources on 1 node/);
  const ended = first.map((task) =>
    task.id === "t1" ? { ...task, status: { ...task.status, state: "failed" as const } } : task,
  );
  assert.deepEqual(namesOf(await schedule([node], ended)), ["a"]);
});

test("tasks with a device wait for each ready node's report, and spread over the nodes that have it", async () => {
  const spec = { containerSpec: { image: "a", labels: { "weft.container.devices": "/dev/a" } } };
  const placedWith = async (third: NodeInit) => {
    const store = createMemoryStore();
    await store.update((tx) => {
      tx.put("service", makeService({ id: "s", task: spec }));
      tx.put("node", makeNode({ id: "n1", description: { devices: { "/dev/a": false } } }));
      tx.put("node", makeNode({ id: "n2", description: { devices: { "/dev/a": true } } }));
      tx.put("node", makeNode({ id: "n3", ...third }));
      for (const slot of [1, 2]) tx.put("task", pending({ slot, spec }));
    });
    return planned(store.view()).map(({ nodeID }) => nodeID);
  };
  assert.deepEqual(await placedWith({}), []);
  assert.deepEqual(await placedWith({ description: { devices: { "/dev/a": true } } }), [
    "n2",
    "n3",
  ]);
  assert.deepEqual(await placedWith({ state: "down" }), ["n2", "n2"]);
});

test("after one failure for a GPU, a node is used only if no other is left, whatever the preferences", async () => {
  const spec = {
    containerSpec: { image: "a", labels: { "weft.container.gpus": "all" } },
    placement: { maxReplicas: 2, preferences: [{ spread: { spreadDescriptor: "node.id" } }] },
  };
  const failures = new RecentFailures();
  const status = { findings: { missing: "device" } } as const;
  failures.record(makeTask({ serviceID: "s", nodeID: "n1", state: "failed", spec, status }), 0);
  const tasks = [1, 2, 3].map((slot) => ({
    ...pending({ slot, spec }),
    specVersion: { index: 99 },
  }));
  const snapshot = await snapshotOf(three.slice(0, 2), tasks);
  const nodes = () => planned(snapshot, failures).map(({ nodeID }) => nodeID);
  assert.deepEqual(nodes(), ["n2", "n2", "n1"]);
  failures.prune(LACKING_WINDOW_MS);
  assert.deepEqual(nodes(), ["n1", "n2", "n1"]);
});
