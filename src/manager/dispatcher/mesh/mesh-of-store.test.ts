import assert from "node:assert/strict";
import { test } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import type { ClusterID, NetworkID, TaskID } from "../../../base/ids.ts";
import type {
  DockerNodeState,
  Endpoint,
  Node,
  PortConfig,
  Task,
  TaskState,
} from "../../../shared/cluster/objects.ts";
import {
  makeCluster,
  makeNetwork,
  makeNode,
  makeOverlay,
  makePort,
  makeService,
  makeTask,
  type TaskInit,
  withoutRuntime,
} from "../../../shared/cluster/testing/factories.ts";
import { ingressOf, type Mesh } from "../../../shared/mesh/mesh.ts";
import { ingressTable, meshOf as listed, type MeshTable } from "../../../shared/mesh/mesh-table.ts";
import {
  ManagerFrameSchema,
  type Mesh as MeshMessage,
} from "../../../shared/protocol/gen/weft_pb.ts";
import { MeshInbox } from "../../../shared/protocol/inbox.ts";
import type { Store } from "../../store/store.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { DirtySet } from "../dirty-set.ts";
import type { EndpointFacts } from "./endpoint-state.ts";
import { meshFrames, NOTHING_SENT } from "./frames.ts";
import { NO_CLUSTER_MESH, updateMesh } from "./mesh-of-store.ts";

const INGRESS = "ingress-id" as NetworkID;
const OVERLAY = "overlay-id" as NetworkID;
const NO_EVIDENCE: EndpointFacts = {
  suspicions: new Map(),
  lost: new Set(),
  answering: new Set(),
  last: new Map(),
};

function endpointOf(...ports: PortConfig[]): Endpoint {
  return { spec: { mode: "vip", ports }, ports, virtualIPs: [] };
}

function meshTask(init: TaskInit & { readonly address?: string }) {
  const { address = "10.255.0.9", ...rest } = init;
  const network = { id: INGRESS, name: "ingress" };
  return makeTask({
    serviceID: "web",
    nodeID: "n1",
    networksAttachments: [{ network, addresses: [`${address}/16`] }],
    ...rest,
  });
}

function inOverlay(address: string) {
  const network = { id: OVERLAY, name: "lan" };
  return { networksAttachments: [{ network, addresses: [`${address}/24`] }] };
}

async function storeWithMesh(): Promise<Store> {
  const store = createMemoryStore();
  await store.update((tx) => {
    tx.put("cluster", makeCluster({ id: "c" as ClusterID, dataPathPort: 4790 }));
    tx.put("network", makeNetwork({ id: INGRESS }));
    for (const [index, id] of ["n1", "n2"].entries()) {
      const ingressAddress = `10.255.0.${index + 2}`;
      const addr = `192.168.99.10${index}`;
      tx.put("node", makeNode({ id, index: index + 1, ingressAddress, addr }));
    }
    tx.put("service", makeService({ id: "web", name: "web", endpoint: endpointOf(makePort()) }));
  });
  return store;
}

const meshOf = (store: Store, evidence = NO_EVIDENCE) =>
  updateMesh(NO_CLUSTER_MESH, store.view(), evidence, "all");
/** The service "web" in the ingress network. */
const webOf = (mesh: MeshTable) => ingressTable(mesh).services.get("web");

/** The mesh of a node that gets these changes, one after the other. */
function received(...meshes: readonly MeshTable[]): Mesh {
  const inbox = new MeshInbox();
  let mesh: Mesh | undefined;
  let [sent, sequence] = [NOTHING_SENT, 0];
  for (const table of meshes) {
    const next = { mesh: table, overlays: overlaysIn(table) };
    for (const frame of meshFrames(sent, next).frames) {
      const { kind } = fromBinary(ManagerFrameSchema, frame);
      sequence += 1;
      const set =
        kind.case === "overlay"
          ? inbox.receiveOverlay(kind.value, sequence)
          : inbox.receive(kind.value as MeshMessage, sequence);
      if (set.kind === "set") mesh = set.value;
    }
    sent = next;
  }
  return mesh ?? assert.fail("no complete set");
}

function overlaysIn({ networks }: MeshTable): MeshTable["networks"] {
  return new Map([...networks].filter(([, { config }]) => config.kind === "overlay"));
}

async function endpointStateOf(
  init: TaskInit,
  nodeState: DockerNodeState = "ready",
  evidence = NO_EVIDENCE,
): Promise<string | undefined> {
  const store = await storeWithMesh();
  await store.update((tx) => {
    const node = tx.get("node", "n1");
    assert.ok(node);
    tx.put("node", { ...node, status: { ...node.status, state: nodeState } });
    tx.put("task", meshTask({ id: "t1", ...init }));
  });
  return webOf(meshOf(store, evidence))?.endpoints[0]?.state;
}

test("the mesh is the network, its members and the services that publish into it", async () => {
  const store = await storeWithMesh();
  await store.update((tx) => {
    tx.put("task", meshTask({ id: "t1" }));
    tx.put("service", makeService({ id: "quiet", name: "quiet" }));
    tx.put("node", makeNode({ id: "new, without index" }));
  });
  const mesh = received(meshOf(store));
  assert.deepEqual(mesh.nodes.map(({ nodeID }) => nodeID).toSorted(), ["n1", "n2"]);
  assert.deepEqual(
    mesh.nodes.find(({ nodeID }) => nodeID === "n2"),
    {
      nodeID: "n2",
      index: 2,
      underlayAddress: "192.168.99.101",
      overlayAddress: "10.255.0.3",
      addresses: [],
    },
  );
  assert.deepEqual(mesh.networks, [
    {
      kind: "ingress",
      networkID: "ingress",
      name: "ingress",
      subnets: ["10.255.0.0/16"],
      vni: 4096,
      dataPathPort: 4790,
      containers: [],
      services: [
        {
          serviceID: "web",
          serviceName: "web",
          ports: [{ protocol: "tcp", publishedPort: 8080, targetPort: 80 }],
          endpoints: [{ taskID: "t1", address: "10.255.0.9", nodeIndex: 1, state: "live" }],
        },
      ],
    },
  ]);
});

test("a node's tunnels end at its reported address, and its own address stays the same", async () => {
  const store = await storeWithMesh();
  await store.update((tx) => {
    const node = tx.get("node", "n2") ?? assert.fail();
    tx.put("node", { ...node, status: { ...node.status, dataPathAddr: "10.1.0.2" } });
  });
  const nodes = meshOf(store).nodes;
  assert.equal(nodes.get("n2")?.underlayAddress, "192.168.99.101");
  assert.equal(nodes.get("n2")?.tunnelAddress, "10.1.0.2");
  assert.ok(!("tunnelAddress" in (nodes.get("n1") ?? {})));
  assert.deepEqual(received(meshOf(store)).nodes, [...nodes.values()]);
});

test("a tunnel's ends are of one family: that of the managers' addresses", async () => {
  const store = await storeWithMesh();
  const membersWith = async (manager: string, worker: string) => {
    await store.update((tx) => {
      for (const [id, addr] of [
        ["n1", manager],
        ["n2", worker],
      ] as const) {
        const node = tx.get("node", id) ?? assert.fail();
        const managerStatus = { leader: true, reachability: "reachable", addr } as const;
        const role = id === "n1" ? { managerStatus } : {};
        tx.put("node", { ...node, status: { ...node.status, addr }, ...role });
      }
    });
    return [...meshOf(store).nodes.keys()].toSorted();
  };
  assert.deepEqual(await membersWith("fd00::1", "fd00::2"), ["n1", "n2"]);
  assert.deepEqual(await membersWith("fd00::1", "192.168.99.101"), ["n1"]);
  assert.deepEqual(await membersWith("192.168.99.100", "fd00::2"), ["n1"]);
  assert.deepEqual(await membersWith("fd00::1", "fe80::2"), ["n1"]);
});

test("a network with a local driver is no part of the mesh", async () => {
  const store = await storeWithMesh();
  const before = [...meshOf(store).networks.keys()];
  await store.update((tx) => {
    const network = makeOverlay({ id: "vlan" });
    const spec = { ...network.spec, driver: "macvlan" };
    tx.put("network", { ...network, spec, ipam: { driver: "", config: [] }, vni: 0 });
  });
  assert.deepEqual([...meshOf(store).networks.keys()], before);
});

test("an endpoint starts, is live, is draining, or is not there", async () => {
  const lost = { ...NO_EVIDENCE, lost: new Set(["t1" as TaskID]) };
  const answering = { ...NO_EVIDENCE, answering: new Set(["t1" as TaskID]) };
  const rows: [string, TaskInit, DockerNodeState, EndpointFacts, string | undefined][] = [
    ["runs and is meant to", {}, "ready", NO_EVIDENCE, "live"],
    ["is to be stopped", { desiredState: "shutdown" }, "ready", NO_EVIDENCE, "draining"],
    ["is to be removed", { desiredState: "remove" }, "ready", NO_EVIDENCE, "draining"],
    ["starts", { state: "starting" }, "ready", NO_EVIDENCE, "starting"],
    ["was given to its node", { state: "assigned" }, "ready", NO_EVIDENCE, "starting"],
    ["waits for a node", { state: "pending" }, "ready", NO_EVIDENCE, undefined],
    ["starts on a node that is down", { state: "starting" }, "down", NO_EVIDENCE, undefined],
    [
      "starts and is to be stopped, and may be live by its node's word",
      { state: "starting", desiredState: "shutdown" },
      "ready",
      NO_EVIDENCE,
      "draining",
    ],
    ["has ended", { state: "shutdown" }, "ready", NO_EVIDENCE, undefined],
    ["is on a node in doubt", {}, "unknown", NO_EVIDENCE, "live"],
    ["is on a node in doubt and silent", {}, "unknown", lost, undefined],
    ["is on a node that is down", {}, "down", NO_EVIDENCE, undefined],
    ["answers, its node is down", {}, "down", answering, "draining"],
  ];
  for (const [name, task, node, evidence, expected] of rows) {
    assert.equal(await endpointStateOf(task, node, evidence), expected, name);
  }
});

test("connections to a node's tasks continue while only its Engine is away, and get no new ones", async () => {
  const store = await storeWithMesh();
  const stateOn = async (runtimeProblem: string, message: string) => {
    await store.update((tx) => {
      const node = makeNode({ id: "n1", index: 1, ingressAddress: "10.255.0.2" });
      const description = { ...node.description, runtimeProblem } as Node["description"];
      const status = { ...node.status, state: "down", message } as const;
      tx.put("node", { ...node, description, status } as Node);
      tx.put("task", meshTask({ id: "t1", state: "running" }));
    });
    return webOf(meshOf(store))?.endpoints[0]?.state;
  };
  const problem = "its container runtime is away: it is killed";
  assert.equal(await stateOn(problem, problem), "draining");
  assert.equal(await stateOn(problem, "heartbeat failure"), undefined, "the host has died since");
});

test("a task that survives its Engine gets new connections, while it runs and its node answers", async () => {
  const store = await storeWithMesh();
  const ready = makeNode({ id: "n1", index: 1, ingressAddress: "10.255.0.2" });
  const stateOn = async (node: Node) => {
    await store.update((tx) => {
      tx.put("node", node);
      tx.put("task", meshTask({ id: "t1", state: "running" }));
    });
    const mesh = meshOf(store);
    return [webOf(mesh)?.endpoints[0]?.state, mesh.nodes.get("n1")?.down];
  };
  const away = withoutRuntime(ready, ["t1"]);
  assert.deepEqual(await stateOn(away), ["live", undefined]);
  assert.deepEqual(await stateOn(withoutRuntime(ready, [])), ["draining", undefined]);
  const dead = { ...away, status: { ...away.status, message: "heartbeat failure" } };
  assert.deepEqual(await stateOn(dead), [undefined, true]);
});

test("during an update, tasks of the earlier spec get traffic at their own ports", async () => {
  const store = await storeWithMesh();
  const [before, now] = [makePort({ targetPort: 80 }), makePort({ targetPort: 8000 })];
  const added = makePort({ publishedPort: 9090, targetPort: 90 });
  const endpointsNow = async (image: string, ...ports: PortConfig[]) => {
    await store.update((tx) => {
      const endpoint = endpointOf(...ports);
      const service = makeService({
        id: "web",
        name: "web",
        ports,
        endpoint,
        task: imageOf(image),
      });
      tx.put("service", { ...service, specVersion: { index: 2 } });
      const endpointOfOld = { endpoint: endpointOf(before) };
      const old = meshTask({ id: "old", spec: service.spec.taskTemplate, ...endpointOfOld });
      tx.put("task", { ...old, spec: { ...old.spec, ...imageOf("v1") } });
    });
    return webOf(meshOf(store))?.endpoints.map(({ portTargets }) => portTargets);
  };
  assert.deepEqual(await endpointsNow("v2", now), [["tcp/8080/80"]]);
  assert.deepEqual(await endpointsNow("v2", before), [undefined]);
  assert.deepEqual(
    await endpointsNow("v2", makePort({ publishedPort: 8081 }), added),
    [["tcp/8081/80", "tcp/8080/80"]],
    "another port may lead where it listens already",
  );
  assert.deepEqual(
    await endpointsNow("v1", before, added),
    [undefined],
    "it stays, and serves both",
  );
});

test("a rollback keeps the old tasks' target port while the service's endpoint has the other one", async () => {
  const store = await storeWithMesh();
  const [good, bad] = [makePort({ targetPort: 80 }), makePort({ targetPort: 8000 })];
  await store.update((tx) => {
    const service = makeService({
      id: "web",
      name: "web",
      ports: [good],
      endpoint: endpointOf(bad),
    });
    tx.put("service", service);
    tx.put(
      "task",
      meshTask({ id: "old", spec: service.spec.taskTemplate, endpoint: endpointOf(good) }),
    );
  });
  assert.deepEqual(webOf(meshOf(store))?.endpoints[0]?.portTargets, ["tcp/8080/80"]);
});

const imageOf = (image: string) => ({ containerSpec: { image } });

test("a port that goes over to host mode is the mesh's until the last task that has it there runs", async () => {
  const store = await storeWithMesh();
  const inMesh = [makePort()];
  const inHostMode = [makePort({ publishMode: "host", targetPort: 8000 })];
  const specOf = (ports: readonly PortConfig[]) => ({ mode: "vip", ports }) as const;
  const service = makeService({ id: "web", name: "web", endpoint: endpointOf(...inHostMode) });
  const derived = async (update: Partial<typeof service>, ...tasks: TaskInit[]) => {
    await store.update((tx) => {
      for (const { id } of tx.list("task")) tx.delete("task", id);
      const spec = { ...service.spec, endpointSpec: specOf(inHostMode) };
      const previousSpec = { ...service.spec, endpointSpec: specOf(inMesh) };
      tx.put("service", { ...service, spec, previousSpec, specVersion: { index: 2 }, ...update });
      for (const task of tasks) tx.put("task", meshTask({ ...task, spec: spec.taskTemplate }));
    });
    const mesh = meshOf(store);
    const web = webOf(mesh) ?? assert.fail();
    assert.deepEqual(ingressOf(received(mesh)).services, [web]);
    return web;
  };
  const old = { id: "old", endpoint: endpointOf(...inMesh) };
  const next = { id: "new", endpoint: endpointOf(...inHostMode) };
  const leaving = { protocol: "tcp", publishedPort: 8080, targetPort: 8000, leaving: true };
  const updateStatus = { state: "updating", message: "" } as const;

  const both = await derived({ updateStatus }, old, next);
  assert.deepEqual(both.ports, [leaving]);
  assert.deepEqual(
    both.endpoints.map(({ taskID, portTargets }) => [taskID, portTargets]),
    [
      ["new", undefined],
      ["old", ["tcp/8080/80"]],
    ],
  );
  const last = { ...old, desiredState: "shutdown" } as const;
  const starting = { ...next, state: "starting" } as const;
  assert.deepEqual((await derived({ updateStatus }, last, starting)).ports, [leaving]);
  assert.deepEqual((await derived({ updateStatus }, last, next)).ports, []);
  assert.deepEqual((await derived({}, starting)).ports, [], "no update: it has only failed");
  await store.update((tx) => {
    const node = { id: "n1", index: 1, ingressAddress: "10.255.0.2", state: "down" } as const;
    tx.put("node", makeNode(node));
  });
  assert.deepEqual((await derived({}, old)).ports, [], "it may never be back");
});

test("clients wait for the successor of a task that was interrupted, from its end until that runs", async () => {
  const store = await storeWithMesh();
  const isAwaited = async (...tasks: readonly Task[]) => {
    await store.update((tx) => {
      for (const task of tasks) tx.put("task", task);
    });
    return webOf(meshOf(store))?.interrupted === true;
  };
  const ended = meshTask({ id: "t1", state: "failed", status: { interrupted: true } });
  const next = (state: TaskState): Task => {
    return { ...meshTask({ id: "t2", state }), orchestration: { isAwaited: true } };
  };
  assert.equal(await isAwaited(meshTask({ id: "t1" })), false);
  assert.equal(await isAwaited(ended), true, "before anybody has thought of a successor");
  assert.equal(await isAwaited({ ...ended, desiredState: "shutdown" }, next("new")), true);
  assert.equal(await isAwaited(next("starting")), true);
  assert.equal(await isAwaited(next("running")), false);
});

test("a task that is about to end with its host gets no new clients, which wait for its successor", async () => {
  const store = await storeWithMesh();
  await store.update((tx) => tx.put("task", meshTask({ id: "t1", status: { interrupted: true } })));
  assert.partialDeepStrictEqual(webOf(meshOf(store)), {
    interrupted: true,
    endpoints: [{ taskID: "t1", state: "draining" }],
  });
});

test("a successor that comes later or never is not waited for", async () => {
  for (const restartPolicy of [{ condition: "none" }, { delay: 60e9 }] as const) {
    const store = await storeWithMesh();
    const task = meshTask({ id: "t1", state: "failed", status: { interrupted: true } });
    await store.update((tx) => tx.put("task", { ...task, spec: { ...task.spec, restartPolicy } }));
    assert.equal(webOf(meshOf(store))?.interrupted, undefined);
  }
});

test("host-mode ports are not the mesh's, those of all protocols are", async () => {
  const store = await storeWithMesh();
  const ports = [
    makePort({ publishMode: "host" }),
    makePort({ publishedPort: 53, protocol: "udp" }),
    makePort({ publishedPort: 90, protocol: "sctp" }),
  ];
  await store.update((tx) => {
    tx.put("service", makeService({ id: "web", name: "web", endpoint: endpointOf(...ports) }));
  });
  assert.deepEqual(webOf(meshOf(store))?.ports, [
    { protocol: "udp", publishedPort: 53, targetPort: 80 },
    { protocol: "sctp", publishedPort: 90, targetPort: 80 },
  ]);
});

test("host-mode ports are published for live tasks, as their nodes report them; a service is known before its first task", async () => {
  const store = await storeWithMesh();
  const host = makePort({ publishMode: "host", publishedPort: 8081 });
  const derived = () => webOf(meshOf(store))?.published;
  await store.update((tx) => {
    tx.put("service", makeService({ id: "web", name: "web", endpoint: endpointOf(host) }));
  });
  assert.equal(webOf(meshOf(store))?.serviceName, "web");
  assert.equal(derived(), undefined);
  const status = { portStatus: { ports: [{ ...host, publishedPort: 32_001 }, makePort()] } };
  await store.update((tx) => {
    tx.put("task", meshTask({ id: "t1", status, networksAttachments: [] }));
    tx.put("task", meshTask({ id: "t2", status, state: "starting" }));
    tx.put("task", meshTask({ id: "t3", status, desiredState: "shutdown" }));
  });
  const expected = { protocol: "tcp", publishedPort: 32_001, targetPort: 80, nodeIndex: 1 };
  assert.deepEqual(derived(), [{ taskID: "t1", ...expected }]);
  await store.update((tx) => {
    const node = tx.get("node", "n1");
    assert.ok(node);
    tx.put("node", { ...node, status: { ...node.status, state: "down" } });
  });
  assert.equal(derived(), undefined);
  assert.equal(meshOf(store).nodes.get("n1")?.down, true);
  assert.equal(meshOf(store).nodes.get("n2")?.down, undefined);
});

test("a service on the hosts' network is known, and found at the ports where its tasks listen", async () => {
  const store = await storeWithMesh();
  const ports = [makePort({ publishMode: "host", publishedPort: 8081 })];
  const endpoint = { spec: { mode: "vip", ports }, ports: [], virtualIPs: [] } as const;
  const task = { networks: [{ target: "host" }] };
  await store.update((tx) =>
    tx.put("service", makeService({ id: "web", name: "web", task, endpoint })),
  );
  assert.equal(webOf(meshOf(store))?.serviceName, "web");
  await store.update((tx) =>
    tx.put("task", meshTask({ id: "t1", spec: task, endpoint, networksAttachments: [] })),
  );
  const { published, ports: routed, endpoints } = webOf(meshOf(store)) ?? {};
  const port = { protocol: "tcp", publishedPort: 80, targetPort: 80 };
  assert.deepEqual(published, [{ taskID: "t1", nodeIndex: 1, ...port }]);
  assert.deepEqual([routed, endpoints], [[], []]);
});

test("a removed service answers nowhere, but its connections can finish", async () => {
  const store = await storeWithMesh();
  await store.update((tx) => {
    tx.put("task", meshTask({ id: "t1", desiredState: "remove" }));
    tx.delete("service", "web");
  });
  const service = webOf(meshOf(store));
  assert.deepEqual(service?.ports, []);
  assert.equal(service?.endpoints[0]?.state, "draining");
});

test("evidence alone makes a new revision: a confirmation of the old one is none of the new", async () => {
  const store = await storeWithMesh();
  await store.update((tx) => tx.put("task", meshTask({ id: "t1" })));
  const before = meshOf(store);
  const lost = { ...NO_EVIDENCE, lost: new Set(["t1" as TaskID]) };
  const changed = {
    nodeIDs: new Set<string>(),
    serviceIDs: new Set(["web"]),
    networkIDs: new Set<string>(),
  };
  const after = updateMesh(before, store.view(), lost, changed);
  assert.ok(after.revision > before.revision);
  assert.equal(updateMesh(after, store.view(), lost, changed), after);
});

async function labelWeb(store: Store, labels: Record<string, string>): Promise<void> {
  await store.update((tx) => {
    const web = tx.get("service", "web") ?? assert.fail();
    tx.put("service", { ...web, spec: { ...web.spec, labels } });
  });
}

test("only a sticky service has slots, and only one with a canary has its share", async () => {
  const store = await storeWithMesh();
  await store.update((tx) => tx.put("task", meshTask({ id: "t1", slot: 7 })));
  const shown = () => {
    const { balance, endpoints = [] } = webOf(meshOf(store)) ?? {};
    return [balance, ...endpoints.map(({ slot, canary }) => [slot, canary])];
  };
  assert.deepEqual(shown(), [undefined, [undefined, undefined]]);
  await labelWeb(store, { "weft.balance.sticky": "client" });
  assert.deepEqual(shown(), [{ sticky: true }, [7, undefined]]);
  const canary = meshTask({ id: "t2", slot: 7, address: "10.255.0.10" });
  await store.update((tx) => tx.put("task", { ...canary, orchestration: { canaryPercent: 0 } }));
  assert.deepEqual(shown(), [{ sticky: true, canaryPercent: 0 }, [7, undefined], [7, true]]);
});

test("a node's new label changes the zones of a service that has no task there", async () => {
  const store = await storeWithMesh();
  await labelWeb(store, { "weft.balance.prefer": "zone" });
  let mesh = meshOf(store);
  const zonesAfter = async (id: string, zone: string) => {
    await store.update((tx) => {
      const node = tx.get("node", id) ?? assert.fail();
      tx.put("node", { ...node, spec: { ...node.spec, labels: { zone } } });
    });
    const none = new Set<string>();
    const change = { nodeIDs: new Set([id]), serviceIDs: none, networkIDs: none };
    mesh = updateMesh(mesh, store.view(), NO_EVIDENCE, change);
    return webOf(mesh)?.balance?.zones;
  };
  assert.deepEqual(await zonesAfter("n2", "east"), [[2]]);
  assert.deepEqual(await zonesAfter("n1", "west"), [[1], [2]]);
  assert.deepEqual(await zonesAfter("n1", "east"), [[1, 2]]);
});

const states = fc.constantFrom<TaskState>("assigned", "running", "shutdown");
const wishes = fc.constantFrom<TaskState>("running", "shutdown", "remove");
const nodeIDs = fc.constantFrom("n1", "n2", "n3");
const serviceIDs = fc.constantFrom("web", "api");
const steps = fc.oneof(
  fc.record({
    kind: fc.constant("task" as const),
    id: fc.constantFrom("t1", "t2", "t3"),
    state: states,
    desiredState: wishes,
    nodeID: nodeIDs,
    serviceID: serviceIDs,
    slot: fc.integer({ min: 1, max: 2 }),
  }),
  fc.record({ kind: fc.constant("taskGone" as const), id: fc.constantFrom("t1", "t2", "t3") }),
  fc.record({ kind: fc.constant("service" as const), id: serviceIDs, port: fc.nat(3) }),
  fc.record({ kind: fc.constant("serviceGone" as const), id: serviceIDs }),
  fc.record({
    kind: fc.constant("node" as const),
    id: nodeIDs,
    index: fc.integer({ min: 1, max: 3 }),
    state: fc.constantFrom<DockerNodeState>("ready", "down", "unknown"),
  }),
  fc.record({ kind: fc.constant("nodeGone" as const), id: nodeIDs }),
  fc.record({ kind: fc.constant("network" as const), there: fc.boolean() }),
);
type Step = typeof steps extends fc.Arbitrary<infer T> ? T : never;

async function take(store: Store, step: Step): Promise<void> {
  await store.update((tx) => {
    switch (step.kind) {
      case "task":
        tx.put("task", meshTask({ ...step, ...(step.slot === 1 ? {} : inOverlay("10.0.1.7")) }));
        break;
      case "taskGone":
        tx.delete("task", step.id);
        break;
      case "service": {
        const endpoint = endpointOf(makePort({ publishedPort: 8080 + step.port }));
        const networks = step.port === 0 ? [] : [{ target: "lan", aliases: [`a${step.port}`] }];
        const init = { id: step.id, name: step.id, endpoint, task: { networks } };
        tx.put("service", makeService(init));
        break;
      }
      case "serviceGone":
        tx.delete("service", step.id);
        break;
      case "node": {
        const { id, index, state } = step;
        tx.put("node", makeNode({ id, index, state, ingressAddress: `10.255.1.${index}` }));
        break;
      }
      case "nodeGone":
        tx.delete("node", step.id);
        break;
      case "network":
        if (step.there) tx.put("network", makeNetwork({ id: INGRESS }));
        else tx.delete("network", INGRESS);
    }
  });
}

const contentOf = ({ revision: _revision, ...content }: MeshTable) => content;

/** A node adds new entries at the end. */
function byID({ nodes, networks }: Mesh) {
  const sorted = <T>(list: readonly T[], idOf: (one: T) => string) =>
    list.toSorted((a, b) => (idOf(a) < idOf(b) ? -1 : 1));
  return [
    sorted(nodes, ({ nodeID }) => nodeID),
    sorted(
      networks.map((network) => ({
        ...network,
        services: sorted(network.services, ({ serviceID }) => serviceID),
      })),
      ({ networkID }) => networkID,
    ),
  ];
}

test("updated by changes alone, the mesh is the same as if derived anew, on managers and on nodes", async () => {
  await fc.assert(
    fc.property(fc.array(fc.array(steps, { maxLength: 4 }), { maxLength: 6 }), async (runs) => {
      const store = await storeWithMesh();
      await store.update((tx) => tx.put("network", makeOverlay({ id: OVERLAY, name: "lan" })));
      const changed = new DirtySet();
      store.subscribe((event) => {
        for (const change of event.changes) {
          changed.markChange(change);
          if (change.kind === "node") changed.markNode(change.object.id, store.view());
        }
      });
      let mesh = meshOf(store);
      for (const run of runs) {
        for (const step of run) await take(store, step);
        const before = mesh;
        mesh = updateMesh(before, store.view(), NO_EVIDENCE, changed.take().mesh);
        assert.deepEqual(contentOf(mesh), contentOf(meshOf(store)));
        const node = received(before, mesh);
        assert.deepEqual(byID(node), byID(listed(mesh)));
      }
    }),
    { numRuns: 60 },
  );
});

test("the mesh has a route with its old tasks' ports, and the proxy's ports in host mode", async () => {
  const store = await storeWithMesh();
  const labels = { "weft.http.host": "a.example", "weft.http.port": "8000" };
  const ports = [makePort({ publishedPort: 443, publishMode: "host" })];
  await store.update((tx) => {
    tx.put("service", makeService({ id: "web", name: "web", ports, spec: { labels } }));
    for (const httpPort of [80, 8000]) {
      tx.put("task", meshTask({ id: `t${httpPort}`, endpoint: { ...endpointOf(), httpPort } }));
    }
  });
  const web = webOf(meshOf(store));
  assert.deepEqual(web?.routes?.[0], { hosts: ["a.example"], port: 8000, tls: "auto" });
  assert.deepEqual(web?.keptFromProxy, [443]);
  assert.deepEqual(
    web?.endpoints.map(({ httpPort }) => httpPort),
    [80, undefined],
  );
});
