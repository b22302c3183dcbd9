import assert from "node:assert/strict";
import { test } from "node:test";
import { type Clock } from "../../../base/clock.ts";
import { silentLogger } from "../../../base/logger.ts";
import { pacedClock } from "../../../base/testing/paced-clock.ts";
import { seededRandom } from "../../../base/testing/seeded-random.ts";
import { eventually } from "../../../daemon/testing/loopback-cluster.ts";
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import {
  makeIngress,
  makeMeshEndpoint,
  makeOverlay,
  mapServices,
  withOverlays,
} from "../../../shared/mesh/testing/mesh-parts.ts";
import type { AnnouncedEndpoint } from "../../gossip/endpoint-announcements.ts";
import { announcedEndpoints } from "../../gossip/testing/announced-endpoints.ts";
import { LOCAL_TIMINGS } from "../../gossip/testing/local-timings.ts";
import { MemoryNetwork } from "../../gossip/testing/memory-network.ts";
import { TIMINGS, type Timings } from "../../gossip/timings.ts";
import { NodeGossip } from "./node-gossip.ts";

const KEYS = [Buffer.alloc(16, 1)];

/** Three nodes, each with one task of one service. */
function mesh(): Mesh {
  const nodes = [1, 2, 3].map((index) => ({
    nodeID: `n${index}`,
    index,
    underlayAddress: `192.168.9.${index}`,
    overlayAddress: `10.255.0.${index}`,
    addresses: [],
  }));
  const endpoints = nodes.map(({ index }) => ({
    taskID: `t${index}`,
    address: `10.255.0.1${index}`,
    nodeIndex: index,
    state: "live" as const,
  }));
  const service = { serviceID: "s", serviceName: "web", ports: [], endpoints };
  const subnets = ["10.255.0.0/16"];
  return { revision: 1, nodes, networks: [makeIngress({ subnets, services: [service] })] };
}

class Nodes implements AsyncDisposable {
  readonly network = new MemoryNetwork();
  readonly answering = new Set(["10.255.0.11", "10.255.0.12", "10.255.0.13"]);
  /** Addresses that answer the other nodes, but not this one. */
  silentTo: (nodeID: string, address: string) => boolean = () => false;
  readonly nodes = new Map<string, NodeGossip>();
  /** Reports of each node's gossip about the other nodes. */
  readonly changes = new Map<string, string[]>();
  /** Nodes that each node's gossip reported as alive again. */
  readonly returned = new Map<string, Set<string>>();
  readonly #wakes = new Set<() => void>();

  readonly #timings: Timings;

  constructor(clock: Clock = pacedClock, timings: Timings = LOCAL_TIMINGS) {
    this.#timings = timings;
    for (const nodeID of ["n1", "n2", "n3"]) this.start(nodeID, mesh(), clock);
  }
  /** With `hidden`, the daemon starts again and finds no manager. */
  start(
    nodeID: string,
    assigned: Mesh,
    clock: Clock = pacedClock,
    hidden?: readonly string[],
    ready: readonly string[] = [],
  ): NodeGossip {
    const node = new NodeGossip({
      nodeID,
      hostname: nodeID,
      clock,
      random: seededRandom(this.nodes.size),
      log: silentLogger,
      onMembership: (other, change) => {
        this.changes.set(nodeID, [...(this.changes.get(nodeID) ?? []), `${other} ${change}`]);
        this.#wake();
      },
      onReturned: (host, _members, assigned = host) => {
        const place = assigned === host ? host : `${host}, not ${assigned}`;
        this.returned.set(nodeID, new Set([...(this.returned.get(nodeID) ?? []), place]));
        this.#wake();
      },
      timings: this.#timings,
      transport: (bind) => this.network.transport(bind),
      probe: {
        askProgram: async (address) => (this.answering.has(address) ? "answered" : "unreached"),
        answers: async (address) => this.answering.has(address) && !this.silentTo(nodeID, address),
      },
    });
    node.endpoints.onOverrides(() => this.#wake());
    this.nodes.set(nodeID, node);
    node.endpoints.restoreHidden(hidden ?? []);
    node.endpoints.restoreReady(new Map(ready.map((taskID) => [taskID, { state: "ready" }])));
    node.endpoints.setConnected(hidden === undefined);
    node.setKeys(KEYS);
    node.setMesh(assigned);
    return node;
  }
  of(nodeID: string): NodeGossip {
    const node = this.nodes.get(nodeID);
    assert.ok(node);
    return node;
  }
  managersAway(): void {
    for (const node of this.nodes.values()) node.endpoints.setConnected(false);
  }
  /** Resolves when every one of these hides exactly these tasks. */
  async hiding(nodeIDs: readonly string[], tasks: readonly string[]): Promise<void> {
    const done = () =>
      nodeIDs.every(
        (id) => [...this.of(id).endpoints.overrides().keys()].toSorted().join() === tasks.join(),
      );
    await this.until(done);
  }
  async until(done: () => boolean): Promise<void> {
    while (!done()) await new Promise<void>((resolve) => this.#wakes.add(resolve));
  }
  #wake(): void {
    for (const wake of this.#wakes) wake();
    this.#wakes.clear();
  }
  async [Symbol.asyncDispose](): Promise<void> {
    for (const node of this.nodes.values()) await node.stop();
  }
}

test("without managers, an ended task is hidden on all nodes, and returns when its node reports it", async () => {
  await using nodes = new Nodes();
  nodes.managersAway();
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] }));
  await nodes.hiding(["n1", "n2"], ["t3"]);
  nodes.of("n3").setOwn([]);
  await nodes.hiding(["n1", "n2"], []);
});

/** As managers know it before they hear that these tasks run; on the third node a second one does. */
function starting(...taskIDs: readonly string[]): Mesh {
  return mapServices(mesh(), (service) => ({
    ...service,
    endpoints: [
      ...service.endpoints.map((one) =>
        taskIDs.includes(one.taskID) ? { ...one, state: "starting" as const } : one,
      ),
      { taskID: "u3", address: "10.255.0.23", nodeIndex: 3, state: "live" as const },
    ],
  }));
}
const readyAt = (taskID: string, address: string, vni = 4_096): AnnouncedEndpoint => ({
  taskID,
  state: "ready",
  addresses: [{ vni, address }],
  ports: [],
  ipv6Ports: [],
});

test("without managers, a task that becomes ready is ready on all nodes, until it ends or managers send a newer state", async () => {
  await using nodes = new Nodes();
  for (const node of nodes.nodes.values()) node.setMesh(starting("t3"));
  nodes.managersAway();
  nodes.of("n3").setOwn([readyAt("t3", "10.255.0.13")]);
  await nodes.hiding(["n1", "n2", "n3"], ["t3"]);
  assert.equal(nodes.of("n1").endpoints.overrides().get("t3")?.state, "ready");
  // The node stops announcing it after a while. Nodes that received it keep it.
  nodes.of("n3").setOwn(announcedEndpoints({ draining: ["u3"] }));
  await nodes.hiding(["n1", "n2", "n3"], ["t3", "u3"]);
  assert.equal(nodes.of("n1").endpoints.overrides().get("t3")?.state, "ready");
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] }));
  await nodes.until(() => nodes.of("n1").endpoints.overrides().get("t3")?.state === "gone");
  assert.equal(
    nodes.of("n3").endpoints.overrides().get("t3")?.state,
    "gone",
    "here its names must go",
  );
  nodes.of("n3").setOwn([readyAt("t3", "10.255.0.13")]);
  await nodes.until(() => nodes.of("n1").endpoints.overrides().get("t3")?.state === "ready");
  nodes.of("n1").setMesh(mesh());
  assert.deepEqual([...nodes.of("n1").endpoints.overrides()], [], "managers know it to run");
});

test("a restarted daemon knows ready tasks at once, until they end or managers know more", async () => {
  await using nodes = new Nodes();
  await nodes.of("n1").stop();
  const { endpoints } = nodes.start("n1", starting("t3"), pacedClock, [], ["t2", "t3", "removed"]);
  assert.deepEqual([...endpoints.overrides()], [["t3", { state: "ready" }]]);
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] }));
  await nodes.until(() => endpoints.overrides().get("t3")?.state === "gone");
});

test("no node can create endpoints of others, or its own where managers have not placed them", async () => {
  await using nodes = new Nodes();
  for (const node of nodes.nodes.values()) node.setMesh(starting("t1", "t3"));
  nodes.managersAway();
  const truth = announcedEndpoints({ draining: ["u3"] });
  const lies = [
    readyAt("t1", "10.255.0.11"),
    readyAt("t3", "10.255.0.99"),
    readyAt("x", "10.255.0.98"),
  ];
  nodes.of("n3").setOwn([...truth, ...lies]);
  await nodes.hiding(["n2"], ["u3"]);
  assert.equal(nodes.of("n2").report().disputed, 2);
  nodes.of("n3").setOwn([readyAt("t3", "10.255.0.13", 4_097)]);
  await nodes.hiding(["n2"], []);
  assert.equal(nodes.of("n2").report().disputed, 1);
  nodes.of("n1").setOwn([readyAt("t1", "10.255.0.11")]);
  await nodes.hiding(["n2"], ["t1"]);
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t1", "t3"] }));
  await nodes.hiding(["n2"], ["t1", "t3"]);
  assert.equal(nodes.of("n2").endpoints.overrides().get("t1")?.state, "ready");
});

test("no node can hide the endpoints of others", async () => {
  await using nodes = new Nodes();
  nodes.managersAway();
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t1", "t2", "t3"] }));
  await nodes.hiding(["n1", "n2"], ["t3"]);
});

test("a dead node's endpoints are hidden when they are silent, and kept while they answer", async () => {
  await using nodes = new Nodes();
  nodes.managersAway();
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] })); // all nodes have all announcements
  await nodes.hiding(["n1", "n2"], ["t3"]);
  nodes.of("n3").setOwn([]);
  await nodes.hiding(["n1", "n2"], []);
  nodes.answering.delete("10.255.0.12");
  await nodes.of("n2").stop();
  await nodes.of("n3").stop();
  await nodes.hiding(["n1"], ["t2"]);
  nodes.answering.delete("10.255.0.13");
  await nodes.hiding(["n1"], ["t2", "t3"]);
  // A task that is in an overlay network alone shares its host's fate.
  const endpoint = makeMeshEndpoint({ taskID: "o3", address: "10.0.1.3", nodeIndex: 3 });
  nodes.answering.add("10.255.0.3");
  nodes.of("n1").setMesh(withOverlays(mesh(), makeOverlay({ containers: [endpoint] })));
  nodes.answering.delete("10.255.0.3");
  await nodes.hiding(["n1"], ["o3", "t2", "t3"]);
});

test("a daemon that restarts without managers hides dead nodes' endpoints from its first mesh on", async () => {
  await using nodes = new Nodes();
  for (const node of nodes.nodes.values()) await node.stop();
  nodes.answering.clear();
  const restarted = nodes.start("n1", mesh(), pacedClock, ["t2"]);
  assert.deepEqual([...restarted.endpoints.overrides()], [["t2", { state: "gone", isLost: true }]]);
  // The third node has died while no daemon ran here.
  await nodes.until(() => restarted.endpoints.overrides().size !== 1);
  assert.deepEqual([...restarted.endpoints.overrides().keys()], ["t2", "t3"]);
  nodes.answering.add("10.255.0.12");
  await nodes.hiding(["n1"], ["t3"]);
});

test("a node's own reports count also with managers, and draining does not override gone", async () => {
  await using nodes = new Nodes();
  nodes.of("n3").setOwn(announcedEndpoints({ draining: ["t3"] }));
  await nodes.hiding(["n1", "n2", "n3"], ["t3"]);
  assert.deepEqual([...nodes.of("n1").endpoints.overrides()], [["t3", { state: "draining" }]]);
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] }));
  await nodes.until(() => nodes.of("n1").endpoints.overrides().get("t3")?.state === "gone");
});

test("with a manager, only it decides which nodes are dead; a manager that returns gets time to find out", async () => {
  await using nodes = new Nodes();
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] }));
  await nodes.hiding(["n1", "n2"], ["t3"]);
  nodes.of("n3").setOwn([]);
  await nodes.hiding(["n1", "n2"], []);
  nodes.answering.clear();
  nodes.of("n2").endpoints.setConnected(false);
  await nodes.of("n3").stop();
  await nodes.hiding(["n2"], ["t3"]);
  assert.deepEqual([...nodes.of("n1").endpoints.overrides()], []);
  await nodes.until(() => nodes.changes.get("n1")?.includes("n3 dead") === true);
  assert.deepEqual([...nodes.of("n1").endpoints.overrides()], []);
  nodes.of("n2").endpoints.setConnected(true);
  nodes.of("n2").setMesh(mesh());
  assert.deepEqual([...nodes.of("n2").endpoints.overrides().keys()], ["t3"]);
});

test("a node that has found a new leader before the gossip's verdict hides the dead node's endpoints too", async () => {
  await using nodes = new Nodes();
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] })); // all know all
  await nodes.hiding(["n1", "n2"], ["t3"]);
  nodes.of("n3").setOwn([]);
  await nodes.hiding(["n1", "n2"], []);
  nodes.managersAway();
  nodes.of("n2").endpoints.setConnected(true);
  nodes.of("n2").setMesh(mesh());
  nodes.answering.delete("10.255.0.13");
  await nodes.of("n3").stop();
  await nodes.hiding(["n1", "n2"], ["t3"]);
});

test("a manager on a dead node is not waited for", async () => {
  await using nodes = new Nodes();
  for (const nodeID of ["n1", "n2"]) nodes.of(nodeID).endpoints.setManagers(["n3"]);
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] })); // all know all
  await nodes.hiding(["n1", "n2"], ["t3"]);
  nodes.of("n3").setOwn([]);
  await nodes.hiding(["n1", "n2"], []);
  nodes.answering.delete("10.255.0.13");
  await nodes.of("n3").stop();
  await nodes.hiding(["n1", "n2"], ["t3"]);
});

test("a node that only this one cannot reach gets no traffic from here, unless it has a service's only tasks", async () => {
  await using nodes = new Nodes();
  const [n1, n3] = ["192.168.9.1", "192.168.9.3"];
  const isCut = (from: string, to: string) => [from, to].includes(n1) && [from, to].includes(n3);
  nodes.network.passes = (from, to) => !isCut(from.host, to.host);
  const silent = new Set<string>();
  nodes.silentTo = (nodeID, address) => nodeID === "n1" && silent.has(address);
  await nodes.until(() => nodes.returned.get("n1")?.has(n3) === true);
  silent.add("10.255.0.13");
  await nodes.hiding(["n1"], ["t3"]);
  assert.equal(
    nodes.of("n1").endpoints.overrides().get("t3")?.state,
    "draining",
    "its connections may go on",
  );
  assert.deepEqual([...nodes.of("n2").endpoints.overrides()], []);
  silent.add("10.255.0.12");
  const alone = mapServices(mesh(), (service) => {
    return { ...service, endpoints: service.endpoints.slice(2) };
  });
  nodes.of("n1").setMesh(alone);
  await nodes.hiding(["n1"], []);
  nodes.of("n1").setMesh(mesh());
  await nodes.hiding(["n1"], ["t3"]);
  nodes.network.passes = () => true;
  await nodes.hiding(["n1"], []);
});

test("a node that was disconnected reports which others are reachable again, and they report the same of it", async () => {
  await using nodes = new Nodes();
  const [cutOff, other] = ["192.168.9.3", "192.168.9.1"];
  await nodes.until(() => nodes.returned.get("n3")?.has(other) === true);
  nodes.network.passes = (from, to) => (from.host === cutOff) === (to.host === cutOff);
  await nodes.until(() => nodes.changes.get("n3")?.includes("n1 dead") === true);
  await nodes.until(() => nodes.changes.get("n1")?.includes("n3 dead") === true);
  nodes.returned.clear();
  nodes.network.passes = () => true;
  await nodes.until(() => nodes.returned.get("n3")?.has(other) === true);
  await nodes.until(() => nodes.returned.get("n1")?.has(cutOff) === true);
});

test("a node whose host has moved is reachable at its new address before a manager reports it", async () => {
  // The members of a quiet cluster seldom ping each other, and exchange their states once a minute.
  await using nodes = new Nodes(pacedClock, { ...TIMINGS, pushPullIntervalMs: 3_600_000 });
  await nodes.until(() => ["n2", "n3"].every((id) => nodes.returned.get(id)?.has("192.168.9.1")));
  const [n1, ...others] = mesh().nodes;
  assert.ok(n1);
  const moved = { ...n1, underlayAddress: "192.168.9.9" };
  nodes.of("n1").setMesh({ ...mesh(), nodes: [moved, ...others] });
  await nodes.until(() => nodes.returned.get("n3")?.has("192.168.9.9, not 192.168.9.1") === true);
  const addresses = ["192.168.9.1", "192.168.9.2", "192.168.9.8"];
  assert.deepEqual(
    addresses.map((assigned) => nodes.of("n3").currentAddress(assigned)),
    ["192.168.9.9", "192.168.9.2", "192.168.9.8"],
    "for later requests",
  );
});

test("an announcement that fits into no packet is found missing by the digests, and fetched", async () => {
  await using nodes = new Nodes();
  const others = Array.from({ length: 60 }, (_, index) => `${"x".repeat(25)}${index}`);
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] }));
  await nodes.hiding(["n1", "n2"], ["t3"]);
  nodes.of("n3").setOwn(announcedEndpoints({ gone: others }));
  await nodes.hiding(["n1", "n2"], []);
});

test("of two hosts that go by one certificate, the other is not where a node has moved to", async () => {
  // They differ from a node that moves in how long the conflict lasts.
  const hurry = 20;
  const clock: Clock = {
    now: () => pacedClock.now(),
    monotonic: () => pacedClock.monotonic() * hurry,
    timer: (name, delayMs, callback) => pacedClock.timer(name, delayMs / hurry, callback),
  };
  await using nodes = new Nodes(clock);
  await nodes.until(() => nodes.returned.get("n3")?.has("192.168.9.1") === true);
  const original = nodes.of("n1");
  const [n1, ...others] = mesh().nodes;
  assert.ok(n1);
  const copied = { ...n1, underlayAddress: "192.168.9.9" };
  nodes.start("n1", { ...mesh(), nodes: [copied, ...others] }, clock);
  const n3 = nodes.of("n3");
  await eventually("two of one name", () => n3.problems().some(({ kind }) => kind === "name"));
  await original.stop();
  await eventually(
    "the other's announcement",
    () => n3.currentAddress("192.168.9.1") === "192.168.9.9",
  );
  assert.ok(!nodes.returned.get("n3")?.has("192.168.9.9, not 192.168.9.1"));
});

test("a node that moves is found at its new address and not taken for another", async () => {
  await using nodes = new Nodes();
  nodes.of("n3").setOwn(announcedEndpoints({ gone: ["t3"] }));
  await nodes.hiding(["n1", "n2"], ["t3"]);
  const moved = mesh();
  const elsewhere = moved.nodes.map((node) =>
    node.nodeID === "n3" ? { ...node, underlayAddress: "192.168.9.33" } : node,
  );
  for (const node of nodes.nodes.values()) node.setMesh({ ...moved, nodes: elsewhere });
  nodes.of("n3").setOwn([]);
  await nodes.hiding(["n1", "n2"], []);
});
