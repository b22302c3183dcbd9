/** Overlay networks over real sessions. Only their members get them, and confirm them like published endpoints. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { create, fromBinary } from "@bufbuild/protobuf";
import { defined } from "../../../base/data/defined.ts";
import type { NetworkID, TaskID } from "../../../base/ids.ts";
import { silentLogger } from "../../../base/logger.ts";
import { pacedClock } from "../../../base/testing/paced-clock.ts";
import {
  describeHost,
  eventually,
  type LoopbackAgent,
  LoopbackCluster,
} from "../../../daemon/testing/loopback-cluster.ts";
import type { Task, TaskState, TaskStatus } from "../../../shared/cluster/objects.ts";
import {
  makeAttachment,
  makeNetwork,
  makeNode,
  makeOverlay,
  makeService,
  makeTask,
} from "../../../shared/cluster/testing/factories.ts";
import { overlaysOf } from "../../../shared/mesh/mesh.ts";
import { type MeshTable, meshOf } from "../../../shared/mesh/mesh-table.ts";
import {
  ManagerFrameSchema,
  type Mesh,
  MeshSchema,
  type Overlay,
  OverlaySchema,
} from "../../../shared/protocol/gen/weft_pb.ts";
import { MeshInbox } from "../../../shared/protocol/inbox.ts";
import { Allocator } from "../../allocator/allocator.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { meshFrames, NOTHING_SENT, type SentMesh } from "./frames.ts";
import { NO_CLUSTER_MESH, updateMesh } from "./mesh-of-store.ts";

const LAN = "lan-id" as NetworkID;
const NO_EVIDENCE = {
  suspicions: new Map(),
  lost: new Set<TaskID>(),
  answering: new Set<TaskID>(),
  last: new Map(),
};

function lanTask(id: string, nodeID: string, serviceID = "web", at = 5): Task {
  const network = { id: LAN, name: "lan" };
  return makeTask({
    id,
    nodeID,
    serviceID,
    networksAttachments: [{ network, addresses: [`10.0.1.${at}/24`] }],
  });
}

async function prepare(cluster: LoopbackCluster, agents: readonly LoopbackAgent[]): Promise<void> {
  await cluster.store.update((tx) => {
    tx.put("network", makeNetwork({ id: "ingress-id" }));
    tx.put("network", makeOverlay({ id: LAN, name: "lan" }));
    tx.put(
      "service",
      makeService({
        id: "web",
        name: "web",
        task: { networks: [{ target: LAN, aliases: ["www"] }] },
        endpoint: {
          spec: { mode: "vip", ports: [] },
          ports: [],
          virtualIPs: [{ networkID: LAN, addr: "10.0.1.2/24" }],
        },
      }),
    );
    for (const [at, agent] of agents.entries()) {
      const node = tx.get("node", agent.nodeID);
      assert.ok(node);
      tx.put("node", { ...node, index: at + 1, ingressAddress: `10.255.0.${at + 2}` });
    }
  });
}

const overlaysIn = ({ mesh }: LoopbackAgent) => (mesh === undefined ? [] : overlaysOf(mesh));
const lanOf = (agent: LoopbackAgent) => overlaysIn(agent)[0];
const stateOf = (agent: LoopbackAgent) => lanOf(agent)?.services[0]?.endpoints[0]?.state;

test("a network with all its services is sent only to nodes that have a task in it", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  await prepare(cluster, [one, two]);
  await cluster.store.update((tx) => tx.put("task", lanTask("t1", one.nodeID)));
  await eventually("the network", () => stateOf(one) === "live");
  assert.deepEqual(overlaysIn(one), [
    {
      kind: "overlay",
      networkID: LAN,
      name: "lan",
      vni: 4097,
      subnets: ["10.0.1.0/24"],
      internal: false,
      services: [
        {
          serviceID: "web",
          serviceName: "web",
          aliases: ["www"],
          virtualIPs: ["10.0.1.2"],
          ports: [],
          endpoints: [
            {
              taskID: "t1",
              taskName: "web.1.t1",
              address: "10.0.1.5",
              nodeIndex: 1,
              state: "live",
            },
          ],
        },
      ],
      containers: [],
    },
  ]);
  await cluster.store.update((tx) => tx.put("task", lanTask("t2", two.nodeID, "api", 6)));
  await eventually("both services", () => lanOf(two)?.services.length === 2);
  await cluster.store.update((tx) => {
    const task = tx.get("task", "t2");
    assert.ok(task);
    tx.put("task", { ...task, status: { ...task.status, state: "complete" } });
  });
  await eventually("forgotten", () => overlaysIn(two).length === 0);
  await eventually("other's end", () => lanOf(one)?.services.length === 1);
});

test("a task in a network is ordered to stop when the network's nodes have confirmed; others are not waited for", async () => {
  await using cluster = await LoopbackCluster.start();
  const agents = [
    await cluster.startAgent("n1"),
    await cluster.startAgent("n2"),
    await cluster.startAgent("n3"),
  ] as const;
  const [one, two, three] = agents;
  await prepare(cluster, agents);
  await cluster.store.update((tx) => {
    tx.put("task", lanTask("t1", one.nodeID));
    tx.put("task", lanTask("t2", two.nodeID, "api", 6));
  });
  for (const agent of [one, two]) {
    await eventually("both", () => lanOf(agent)?.services.length === 2);
  }
  // The members' addresses arrive with their sessions. After that, the third node has nothing more to learn.
  await eventually(
    "the stranger has the members",
    () => three.mesh?.nodes.filter(({ addresses }) => addresses.length > 0).length === 3,
  );
  two.applies = false;
  three.applies = false;
  await cluster.store.update((tx) => {
    const task = tx.get("task", "t1");
    assert.ok(task);
    tx.put("task", { ...task, desiredState: "shutdown" });
  });
  await eventually("draining", () => stateOf(two) === "draining");
  const marker = makeTask({ id: "marker", nodeID: one.nodeID, state: "assigned" });
  await cluster.store.update((tx) => tx.put("task", marker));
  await eventually("marker", () => one.tasks.length === 2);
  const desired = () => one.tasks.find(({ task }) => task.id === "t1")?.task.desiredState;
  assert.equal(desired(), "running");
  two.session.reportApplied(two.mesh?.revision ?? 0);
  await eventually("ordered to stop", () => desired() === "shutdown");
});

test("a change of one service is sent as a change of that service", async () => {
  const store = createMemoryStore();
  await store.update((tx) => {
    tx.put("network", makeOverlay({ id: LAN, name: "lan" }));
    for (let at = 0; at < 50; at++) {
      const networks = [{ target: LAN }];
      tx.put("service", makeService({ id: `s${at}`, name: `s${at}`, task: { networks } }));
    }
  });
  const none = {
    suspicions: new Map(),
    lost: new Set<never>(),
    answering: new Set<never>(),
    last: new Map(),
  };
  const before = updateMesh(NO_CLUSTER_MESH, store.view(), none, "all");
  await store.update((tx) => {
    tx.put(
      "service",
      makeService({ id: "s7", name: "s7", task: { networks: [{ target: LAN, aliases: ["x"] }] } }),
    );
  });
  const changes = {
    nodeIDs: new Set<string>(),
    networkIDs: new Set<string>(),
    serviceIDs: new Set(["s7"]),
  };
  const after = updateMesh(before, store.view(), none, changes);
  const sent = (mesh: MeshTable): SentMesh => ({
    mesh,
    overlays: new Map([...mesh.networks].filter(([id]) => id === LAN)),
  });
  const frames = meshFrames(sent(before), sent(after)).frames.map(
    (bytes) => fromBinary(ManagerFrameSchema, bytes).kind,
  );
  assert.deepEqual(
    frames.map(({ case: kind }) => kind),
    ["overlay", "mesh"],
  );
  const overlay = frames[0]?.value as Overlay;
  assert.deepEqual(
    overlay.putServices.map(({ serviceId }) => serviceId),
    ["s7"],
  );
  const inbox = new MeshInbox();
  let sequence = 0;
  for (const bytes of [
    ...meshFrames(NOTHING_SENT, sent(before)).frames,
    ...meshFrames(sent(before), sent(after)).frames,
  ]) {
    const { kind } = fromBinary(ManagerFrameSchema, bytes);
    sequence += 1;
    const received =
      kind.case === "overlay"
        ? inbox.receiveOverlay(kind.value, sequence)
        : inbox.receive(kind.value as Mesh, sequence);
    if (received.kind === "set" && sequence > 3)
      assert.deepEqual(received.value.networks, meshOf(after).networks);
  }
});

test("a change of an unknown network is refused, so that the whole network is requested", () => {
  const change = create(OverlaySchema, { networkId: LAN, removeServices: ["s"] });
  const inbox = new MeshInbox();
  inbox.receive(create(MeshSchema, { complete: true, more: true }), 1);
  assert.throws(() => inbox.receiveOverlay(change, 2), /does not know/);
  const network = { name: "lan", vni: 4097, subnets: ["10.0.1.0/24"], internal: false };
  const whole = create(OverlaySchema, { networkId: LAN, complete: true, network });
  inbox.receive(create(MeshSchema, { complete: true, more: true }), 1);
  inbox.receiveOverlay(whole, 2);
  assert.equal(inbox.receiveOverlay(change, 3).kind, "partial");
});

test("an attachment for a user's container is granted over the session, sent to members, and released", async () => {
  await using cluster = await LoopbackCluster.start();
  const [one, two] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  await prepare(cluster, [one, two]);
  await cluster.store.update((tx) => {
    tx.put("network", makeOverlay({ id: "open-id", name: "open", spec: { attachable: true } }));
    tx.put("task", lanTask("t1", two.nodeID));
  });
  await eventually("sessions", () => one.mesh?.nodes.length === 2);
  const allocator = new Allocator({
    store: cluster.store,
    clock: pacedClock,
    log: silentLogger,
    hostRoutes: () => [],
  });
  allocator.start();
  const ask = (network: string, address?: string) =>
    one.session.attach({
      network,
      containerName: "mine",
      aliases: ["m"],
      ...defined({ address }),
    });
  await assert.rejects(ask("lan"), /PermissionDenied desc = network lan not manually attachable/);
  await assert.rejects(ask("none"), /network none not found/);
  await assert.rejects(ask("open", "10.9.9.9"), /address 10\.9\.9\.9 is in use, or not of network/);
  await assert.rejects(ask("open", "x"), /invalid IPv4 address/);
  // Each node's Engine assigns the addresses of a network that the node makes by itself.
  const vlan = makeOverlay({ id: "vlan-id", name: "vlan", spec: { attachable: true } });
  await cluster.store.update((tx) => {
    tx.put("network", {
      ...vlan,
      spec: { ...vlan.spec, driver: "ipvlan", configFrom: "settings" },
    });
  });
  const wired = await ask("vlan");
  assert.deepEqual([wired.networkName, wired.addresses], ["vlan", []]);
  assert.deepEqual(
    [wired.localNetwork?.driver, wired.localNetwork?.configFrom],
    ["ipvlan", "settings"],
  );
  assert.equal(cluster.store.view().list("attachment").length, 0);
  const place = await ask("open", "10.0.1.77");
  assert.deepEqual([place.networkName, place.addresses], ["open", ["10.0.1.77"]]);
  const open = () => overlaysIn(one).find(({ name }) => name === "open");
  assert.deepEqual(open()?.containers, [
    {
      taskID: place.attachmentID,
      taskName: "mine",
      aliases: ["m"],
      address: "10.0.1.77",
      nodeIndex: 1,
      state: "live",
    },
  ]);
  await assert.rejects(ask("open", "10.0.1.77"), /is in use/);
  two.session.reportContainer(place.attachmentID, { name: "another node's", containerID: "c2" });
  const containerID = "0123456789abcdef";
  one.session.reportContainer(place.attachmentID, { name: "yours", containerID });
  await eventually("renamed", () => open()?.containers[0]?.taskName === "yours");
  assert.deepEqual(open()?.containers[0]?.aliases, ["m", "0123456789ab"]);
  two.session.detach([place.attachmentID]);
  one.session.detach([place.attachmentID]);
  await eventually("given back", () => open() === undefined);
  assert.deepEqual(cluster.store.view().list("attachment"), []);
  await ask("open");
  await one.session.leave();
  await eventually("free", () => cluster.store.view().list("attachment").length === 0);
  await allocator.stop();
});

test("a user's container is listed while its host answers, also without its daemon", async () => {
  const store = createMemoryStore();
  await store.update((tx) => {
    tx.put("network", makeOverlay({ id: LAN, name: "lan" }));
    tx.put("node", makeNode({ id: "n1", index: 1, state: "down" }));
    const addresses = ["10.0.1.9/24"];
    tx.put("attachment", makeAttachment({ id: "mine", networkID: LAN, addresses }));
  });
  const isThere = (lost: readonly string[], answering: readonly string[]) => {
    const [gone, there] = [lost, answering].map((ids) => new Set(ids as readonly TaskID[]));
    const evidence = {
      suspicions: new Map(),
      lost: gone ?? new Set(),
      answering: there ?? new Set(),
      last: new Map(),
    };
    const { networks } = updateMesh(NO_CLUSTER_MESH, store.view(), evidence, "all");
    return networks.get(LAN)?.containers.has("mine");
  };
  assert.equal(isThere([], []), false);
  assert.equal(isThere([], ["mine"]), true);
  await store.update((tx) => {
    const node = makeNode({ id: "n1", index: 1 });
    const runtimeProblem = "its container runtime is away: it is killed";
    const description = { ...describeHost("n1"), runtimeProblem };
    const status = { ...node.status, state: "down", message: runtimeProblem } as const;
    tx.put("node", { ...node, description, status });
  });
  assert.equal(isThere([], []), true, "only its Engine is away");
  await store.update((tx) => tx.put("node", makeNode({ id: "n1", index: 1 })));
  assert.equal(isThere([], []), true);
  assert.equal(isThere(["mine"], []), false);
});

test("a starting task has begun when its node starts a container without a health check", async () => {
  const store = createMemoryStore();
  const begunIn = async (state: TaskState, mark: Partial<TaskStatus> = { unchecked: true }) => {
    await store.update((tx) => {
      tx.put("network", makeOverlay({ id: LAN, name: "lan" }));
      tx.put("node", makeNode({ id: "n1", index: 1 }));
      const { status, ...task } = lanTask("t1", "n1");
      tx.put("task", { ...task, status: { ...status, ...mark, state } });
    });
    const mesh = updateMesh(NO_CLUSTER_MESH, store.view(), NO_EVIDENCE, "all");
    return mesh.networks.get(LAN)?.services.get("web")?.endpoints[0]?.begun === true;
  };
  assert.equal(await begunIn("assigned"), false);
  assert.equal(await begunIn("ready"), false, "it may have to wait for its predecessor's end");
  assert.equal(await begunIn("starting"), true);
  assert.equal(await begunIn("starting", {}), false, "its health check must pass first");
  assert.equal(await begunIn("running"), false);
});

test("the mesh has the stack of a network, of a service, and of a task of `weft run`", async () => {
  const store = createMemoryStore();
  const inStack = (name: string) => ({ "com.docker.stack.namespace": name });
  await store.update((tx) => {
    tx.put("network", makeOverlay({ id: LAN, name: "lan", spec: { labels: inStack("edge") } }));
    tx.put("node", makeNode({ id: "n1", index: 1 }));
    const web = makeService({ id: "web", task: { networks: [{ target: LAN }] } });
    tx.put("service", { ...web, spec: { ...web.spec, labels: inStack("shop") } });
    const serviceAnnotations = { name: "blog_web", labels: inStack("blog") };
    tx.put("task", {
      ...lanTask("t1", "n1", "run"),
      oneOff: { serviceID: web.id, serviceAnnotations },
    });
  });
  const { networks } = updateMesh(NO_CLUSTER_MESH, store.view(), NO_EVIDENCE, "all");
  const { config, services } = networks.get(LAN) ?? assert.fail("no network");
  assert.equal(config.kind === "overlay" && config.stack, "edge");
  assert.deepEqual([services.get("web")?.stack, services.get("run")?.stack], ["shop", "blog"]);
});
