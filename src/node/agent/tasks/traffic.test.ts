/** A task's traffic and its state: it runs once its ports are served, and stops once its connections are done. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import type { PortConfig, Task } from "../../../shared/cluster/objects.ts";
import type { EndpointState } from "../../../shared/mesh/mesh.ts";
import {
  makeMeshEndpoint,
  makeMeshService,
  makeOverlay,
  withOverlays,
} from "../../../shared/mesh/testing/mesh-parts.ts";
import { httpConnection, tlsConnection } from "../testing/connection-states.ts";
import { FakeNode } from "../testing/fake-node.ts";
import { makeMesh, makeTask } from "../testing/fakes.ts";
import type { TaskSockets } from "./task-sockets.ts";
import { ANSWER_MS, HANDSHAKE_MS, PAUSE_MS_MAX, SERVING_MS_MAX } from "./traffic-watch.ts";

let directory: string;
let node: FakeNode;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "weft-traffic-"));
  node = await new FakeNode(directory).start();
  node.agent.onMesh(makeMesh(1));
});
afterEach(async () => {
  await node.agent.stop();
  rmSync(directory, { recursive: true });
});

function publishing(protocol: "tcp" | "udp" | "sctp", labels: Record<string, string> = {}): Task {
  const port: PortConfig = {
    protocol,
    targetPort: 80,
    publishedPort: 8080,
    publishMode: "ingress",
  };
  return makeTask("t1", {
    endpoint: { spec: { mode: "vip", ports: [port] }, ports: [port], virtualIPs: [] },
    serviceAnnotations: { name: "web", labels },
  });
}
/** From the network namespace of a task with the address fd00::5. */
const ADDRESSES6 = new Set([`fd${"0".repeat(29)}5`]);
const withIPv6 = (task: Task): Task => {
  const network = { id: "ingress-id", name: "ingress" };
  const networksAttachments = [{ network, addresses: ["10.0.0.1/24", "fd00::5/64"] }];
  return { ...task, networksAttachments } as unknown as Task;
};
/** The other ends of so many connections. */
const clients = (count: number) => new Set([...Array(count).keys()].map(String));
const sockets = (served: readonly string[], connections = 0, unread = false): TaskSockets => ({
  served: new Set(served),
  listeners: [],
  served6: new Set(served),
  addresses6: new Set(),
  connections: new Map([[80, clients(connections)]]),
  associations: new Map(),
  unread: new Set(unread ? [80] : []),
});
const DRAIN_2S = { "weft.drain.timeout": "2s" };
const stateNow = () => node.reporter.statuses.at(-1)?.status;
async function pass(ms: number): Promise<void> {
  node.clock.advance(ms);
  await node.settle();
}

describe("a task that publishes a port", () => {
  it("runs soon after it serves it on a busy host, where each check takes long", async () => {
    node.readMs = 2_000;
    node.sockets = sockets([]);
    await node.assign(publishing("tcp"));
    await pass(node.readMs);
    node.sockets = sockets(["tcp/80"]);
    await pass(PAUSE_MS_MAX);
    await pass(node.readMs);
    assert.equal(stateNow()?.state, "running");
  });

  it("runs as soon as it serves it", async () => {
    node.sockets = sockets([]);
    await node.assign(publishing("tcp"));
    assert.equal(stateNow()?.state, "starting");
    node.sockets = sockets(["tcp/80"]);
    await pass(60);
    assert.equal(stateNow()?.state, "running");
  });

  it("is drained of a port that was published after it began", async () => {
    node.sockets = sockets(["tcp/80", "tcp/443"]);
    const task = publishing("tcp");
    await node.assign(task);
    const ports = (task.endpoint?.ports ?? []).map((port) => ({ ...port, targetPort: 443 }));
    const endpoint = { spec: { mode: "vip", ports }, ports, virtualIPs: [] } as const;
    await node.assign({ ...task, endpoint });
    node.sockets = {
      ...sockets(["tcp/80", "tcp/443"]),
      connections: new Map([[443, clients(250)]]),
    };
    await node.assign({ ...task, endpoint, desiredState: "shutdown" });
    assert.equal(stateNow()?.err, "draining, 250 connections");
  });

  it("is given IPv6 clients at a port that was published after it began", async () => {
    node.sockets = { ...sockets(["tcp/80", "tcp/443"]), addresses6: ADDRESSES6 };
    const task = withIPv6(publishing("tcp"));
    await node.assign(task);
    await pass(0);
    assert.deepEqual(stateNow()?.ipv6Ports, ["tcp/80"]);
    const ports = (task.endpoint?.ports ?? []).map((port) => ({ ...port, targetPort: 443 }));
    await node.assign({
      ...task,
      endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] },
    });
    await pass(0);
    assert.deepEqual(stateNow()?.ipv6Ports, ["tcp/443", "tcp/80"]);
    const reportCount = node.reporter.statuses.length;
    await node.assign(task);
    await pass(0);
    const again = node.reporter.statuses.slice(reportCount).map(({ status }) => status.ipv6Ports);
    assert.deepEqual(
      again.at(-1),
      ["tcp/443", "tcp/80"],
      "managers forget ports that are not published",
    );
  });

  it("is given no IPv6 clients while the mesh has none on its host", async () => {
    node.sockets = { ...sockets(["tcp/80"]), addresses6: ADDRESSES6 };
    node.agent.onMesh(makeMesh(2));
    await node.assign(withIPv6(publishing("tcp")));
    await pass(0);
    for (const [ipv6, ports] of [
      [false, undefined],
      [true, ["tcp/80"]],
    ] as const) {
      node.datapath.turnIPv6(ipv6);
      await pass(0);
      assert.deepEqual(stateNow()?.ipv6Ports, ports);
      const announced = node.ownEndpoints.map(({ ipv6Ports }) => ipv6Ports);
      assert.deepEqual(announced, [ports ?? []], "the gossip agrees with the managers");
      assert.equal(stateNow()?.state, "running");
    }
  });

  it("gets nothing new once it has stopped to serve while the Engine does not answer", async () => {
    node.sockets = sockets(["tcp/80"]);
    node.agent.onMesh(makeMesh(2, [8080], ["t1"]));
    await node.assign(publishing("tcp"));
    const stateInMesh = () => node.datapath.last?.services[0]?.endpoints[0]?.state;
    assert.equal(stateInMesh(), "live");
    node.engine.setAvailable(false);
    await node.settle();
    assert.equal(stateInMesh(), "live", "its container may well outlive the Engine");
    node.sockets = sockets([]);
    await pass(100);
    assert.equal(stateInMesh(), "draining");
    node.sockets = sockets(["tcp/80"]);
    node.engine.setAvailable(true);
    await node.wait();
    assert.equal(stateInMesh(), "live");
  });

  it("gets no new connections after it stops listening on a signal, and gets them when it listens again", async () => {
    node.sockets = sockets(["tcp/80"]);
    node.agent.onMesh(makeMesh(2, [8080], ["t1"]));
    await node.assign(publishing("tcp"));
    const stateInMesh = () => node.datapath.last?.services[0]?.endpoints[0]?.state;
    node.engine.signal("t1");
    await node.settle();
    assert.equal(stateInMesh(), "live", "it may only read its configuration anew");
    node.sockets = sockets([], 1);
    await pass(100);
    assert.deepEqual([stateInMesh(), node.phaseOf("t1")], ["draining", "running"]);
    node.sockets = sockets(["tcp/80"]);
    await pass(100);
    assert.equal(stateInMesh(), "live");
  });

  it("runs all the same when its time to serve is over", async () => {
    node.sockets = sockets(["udp/80"]);
    await node.assign(publishing("tcp"));
    for (let ms = 0; ms < SERVING_MS_MAX; ms += 500) await pass(500);
    assert.equal(stateNow()?.state, "running");
  });

  it("runs after that time if it listens on no port at all", async () => {
    node.sockets = sockets([]);
    await node.assign(publishing("tcp"));
    await pass(SERVING_MS_MAX - 500);
    assert.equal(stateNow()?.state, "starting");
    await pass(500);
    assert.equal(stateNow()?.state, "running");
  });

  it("is stopped at once when it has no connection", async () => {
    node.sockets = sockets(["tcp/80"]);
    await node.assign(publishing("tcp"));
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("is announced to the keeper before its stop, so that it keeps its links for its last bytes", async () => {
    node.sockets = sockets(["tcp/80"]);
    await node.assign(publishing("tcp"));
    assert.deepEqual(node.keeper.expectedStops, []);
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    assert.deepEqual([node.keeper.expectedStops, stateNow()?.state], [["/netns/t1"], "shutdown"]);
  });

  it("is stopped also if the announcement to the keeper fails", async () => {
    node.sockets = sockets(["tcp/80"]);
    node.keeper.expectStop = () => Promise.reject(new Error("the keeper does not answer"));
    await node.assign(publishing("tcp"));
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("keeps its connections until they end, and reports their number", async () => {
    node.sockets = sockets(["tcp/80"], 3);
    await node.assign(publishing("tcp"));
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    await pass(200);
    assert.equal(node.phaseOf("t1"), "running");
    assert.equal(stateNow()?.err, "draining, 3 connections");
    node.sockets = sockets(["tcp/80"], 1);
    await pass(1_000);
    assert.equal(stateNow()?.err, "draining, 1 connection");
    node.sockets = sockets(["tcp/80"], 0);
    await pass(200);
    assert.deepEqual([stateNow()?.state, stateNow()?.err], ["shutdown", undefined]);
  });

  it("keeps connections to a port that is no longer published", async () => {
    node.sockets = sockets(["tcp/80"], 2);
    const task = publishing("tcp");
    await node.assign(task);
    const endpoint = { spec: { mode: "vip", ports: [] }, ports: [], virtualIPs: [] } as const;
    await node.assign({ ...task, endpoint });
    await node.assign({ ...task, endpoint, desiredState: "shutdown" });
    assert.equal(stateNow()?.err, "draining, 2 connections");
    node.sockets = sockets(["tcp/80"]);
    await pass(100);
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("has its sockets read rarely while their number is the same", async () => {
    node.sockets = sockets(["tcp/80"], 1);
    node.socketCounts = "TCP: inuse 2";
    const task = publishing("tcp", { "weft.drain.idle": "none" });
    await node.assign(task);
    await node.assign({ ...task, desiredState: "shutdown" });
    const before = node.socketReads;
    for (let ms = 0; ms < 400; ms += 100) await pass(100);
    assert.equal(node.socketReads, before);
    await pass(200);
    assert.equal(node.socketReads, before + 1, "states may have changed");
    node.sockets = sockets(["tcp/80"]);
    node.socketCounts = "TCP: inuse 1";
    await pass(100);
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("does not wait for idle connections, and resets none", async () => {
    node.sockets = connectedTo("idle", "busy");
    node.connections.set("80 idle", httpConnection(1, 1)).set("80 busy", httpConnection(1, 0));
    await node.assign(publishing("tcp"));
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    assert.equal(stateNow()?.err, "draining, 1 connection");
    assert.equal(node.asksToClose, true);
    node.connections.set("80 busy", httpConnection(1, 1));
    await pass(150);
    assert.equal(stateNow()?.state, "shutdown");
    assert.deepEqual([...node.resets], []);
  });

  it("resets answered connections where its service's label says so", async () => {
    node.sockets = connectedTo("answered", "fresh", "asked");
    node.connections
      .set("80 answered", tlsConnection())
      .set("80 fresh", tlsConnection({ sentMs: 900 }))
      .set("80 asked", tlsConnection({ unansweredBytes: 1 }))
      .set("41000 database", tlsConnection());
    const task = publishing("tcp", { "weft.drain.idle": "answered" });
    await node.assign(task);
    await node.assign({ ...task, desiredState: "shutdown" });
    assert.deepEqual([...node.resets], ["80 answered"]);
  });

  it("waits for idle connections too where its service's label says so", async () => {
    node.sockets = connectedTo("idle");
    node.connections.set("80 idle", httpConnection(1, 1));
    const task = publishing("tcp", { "weft.drain.idle": "none" });
    await node.assign(task);
    await node.assign({ ...task, desiredState: "shutdown" });
    await pass(1_000);
    assert.equal(node.phaseOf("t1"), "running");
    assert.equal(node.asksToClose, false);
  });

  it("is stopped with its connections after the stop grace period", async () => {
    node.sockets = sockets(["tcp/80"], 1);
    await node.assign(publishing("tcp"));
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    for (let ms = 0; ms < 9_500; ms += 500) await pass(500);
    assert.equal(node.phaseOf("t1"), "running");
    for (let ms = 0; ms < 1_000; ms += 500) await pass(500);
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("or after the time that its service's label names", async () => {
    node.sockets = sockets(["tcp/80"], 1);
    const task = publishing("tcp", { "weft.drain.timeout": "1s" });
    await node.assign(task);
    await node.assign({ ...task, desiredState: "shutdown" });
    await pass(900);
    assert.equal(node.phaseOf("t1"), "running");
    await pass(200);
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("reads the datagrams that have reached it, and has time to answer, before it is stopped", async () => {
    node.sockets = sockets(["udp/80"], 0, true);
    await node.assign(publishing("udp"));
    await node.assign({ ...publishing("udp"), desiredState: "shutdown" });
    assert.equal(node.phaseOf("t1"), "running");
    await pass(ANSWER_MS);
    assert.equal(node.phaseOf("t1"), "running", "it has not read them yet");
    node.sockets = sockets(["udp/80"]);
    await pass(ANSWER_MS - 60);
    assert.equal(node.phaseOf("t1"), "running", "it may still work on an answer");
    await pass(60);
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("waits for SCTP clients that have begun to connect, after its last association too", async () => {
    const stopping: Task = { ...publishing("sctp"), desiredState: "shutdown" };
    const open = { ...sockets(["sctp/80"]), associations: new Map([[80, clients(1)]]) };
    node.sockets = sockets(["sctp/80"]);
    await node.assign(publishing("sctp"));
    await node.assign(stopping);
    await pass(HANDSHAKE_MS - 60);
    node.sockets = open;
    await pass(2 * HANDSHAKE_MS);
    assert.equal(node.phaseOf("t1"), "running", "a client has connected");
    node.sockets = sockets(["sctp/80"]);
    await pass(HANDSHAKE_MS);
    assert.equal(node.phaseOf("t1"), "running", "another one may be about to");
    await pass(PAUSE_MS_MAX + HANDSHAKE_MS);
    assert.equal(stateNow()?.state, "shutdown");
  });
});

const connectedTo = (...ends: readonly string[]): TaskSockets => ({
  ...sockets(["tcp/80"]),
  connections: new Map([[80, new Set(ends)]]),
});

describe("a task that has to stop, and is the last that serves", () => {
  const isRenewed = () => stateNow()?.renewed === true;

  it("serves until its connections have ended, reports that, and stops when ordered", async () => {
    node.sockets = connectedTo("first");
    await node.assign(publishing("tcp", DRAIN_2S));
    node.last.add("t1");
    await node.assign(publishing("tcp", DRAIN_2S));
    node.sockets = connectedTo("first", "second");
    await pass(1_000);
    assert.equal(isRenewed(), false);
    node.sockets = connectedTo("second");
    await pass(500);
    assert.deepEqual([isRenewed(), stateNow()?.state], [true, "running"]);
    node.last.clear();
    await node.assign({ ...publishing("tcp", DRAIN_2S), desiredState: "shutdown" });
    await pass(1_900);
    assert.equal(stateNow()?.state, "running", "the second one has as long as the first");
    await pass(200);
    assert.deepEqual([isRenewed(), stateNow()?.state], [false, "shutdown"]);
  });

  it("serves until the requests from before are done, and leaves idle connections open", async () => {
    node.sockets = connectedTo("idle", "busy");
    node.connections.set("80 idle", httpConnection(1, 1)).set("80 busy", httpConnection(1, 0));
    await node.assign(publishing("tcp"));
    node.last.add("t1");
    await node.assign(publishing("tcp"));
    assert.equal(isRenewed(), false);
    // The idle one has another request, which is later than the order to stop.
    node.connections.set("80 idle", httpConnection(2, 1)).set("80 busy", httpConnection(2, 1));
    await pass(150);
    assert.equal(isRenewed(), true);
    assert.deepEqual([[...node.resets], node.asksToClose], [[], false]);
  });

  it("reports it at once if it already stops, whatever a manager has lost", async () => {
    node.sockets = connectedTo("first");
    await node.assign(publishing("tcp"));
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    assert.equal(isRenewed(), false);
    node.last.add("t1");
    await node.assign(publishing("tcp"));
    assert.equal(isRenewed(), true);
  });

  it("has no longer to drain when its daemon is restarted meanwhile", async () => {
    const isOver = () => stateNow()?.state === "shutdown";
    node.sockets = connectedTo("for ever");
    await node.assign(publishing("tcp", DRAIN_2S));
    await node.assign({ ...publishing("tcp", DRAIN_2S), desiredState: "shutdown" });
    await pass(1_500);
    assert.equal(isOver(), false);
    await node.restart();
    node.agent.onMesh(makeMesh(1));
    await node.assign({ ...publishing("tcp", DRAIN_2S), desiredState: "shutdown" });
    await pass(400);
    assert.equal(isOver(), false);
    await pass(200);
    assert.equal(isOver(), true);
  });

  it("has its time counted from the order to stop, also over a restart of the daemon", async () => {
    node.sockets = connectedTo();
    await node.assign(publishing("tcp"));
    node.last.add("t1");
    await node.assign(publishing("tcp"));
    assert.equal(isRenewed(), true);
    await pass(60_000);
    await node.restart();
    node.agent.onMesh(makeMesh(1));
    node.last.clear();
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    assert.equal(stateNow()?.state, "shutdown");
    const { samples } = node.meters.drain.family("weft_drain_duration_seconds");
    const seconds = samples.find(({ suffix }) => suffix === "_sum")?.value ?? Number.NaN;
    assert.ok(seconds < 1, `${seconds} s`);
  });

  it("has no more than its time for all of that, and a moment for the last ones", async () => {
    node.sockets = connectedTo("for ever");
    await node.assign(publishing("tcp", DRAIN_2S));
    node.last.add("t1");
    await node.assign(publishing("tcp", DRAIN_2S));
    await pass(1_900);
    assert.equal(isRenewed(), false);
    await pass(100);
    assert.equal(isRenewed(), true);
    node.last.clear();
    await node.assign({ ...publishing("tcp", DRAIN_2S), desiredState: "shutdown" });
    await pass(200);
    assert.equal(stateNow()?.state, "running");
    await pass(200);
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("that ignores its stop signal serves for as long as its end would take, and is then killed", async () => {
    node.handlesSignals = false;
    const task = publishing("tcp");
    node.sockets = connectedTo("first");
    await node.assign(task);
    node.last.add("t1");
    await node.assign(task);
    node.sockets = connectedTo();
    await pass(9_500);
    assert.equal(isRenewed(), false);
    await pass(1_000);
    assert.equal(isRenewed(), true);
    node.last.clear();
    await node.assign({ ...task, desiredState: "shutdown" });
    await pass(500);
    assert.equal(stateNow()?.state, "shutdown");
    assert.deepEqual(node.engine.graces, [0]);
  });

  it("leaves later clients less than its full time, because others wait until it has stopped", async () => {
    const task = publishing("tcp", { "weft.drain.timeout": "1m" });
    node.sockets = connectedTo("first");
    await node.assign(task);
    node.last.add("t1");
    await node.assign(task);
    node.sockets = connectedTo("second");
    await pass(500);
    assert.equal(isRenewed(), true);
    node.last.clear();
    await node.assign({ ...task, desiredState: "shutdown" });
    await pass(4_900);
    assert.equal(stateNow()?.state, "running");
    await pass(200);
    assert.equal(stateNow()?.state, "shutdown");
  });
});

describe("a task that is the last to serve, and then is not for a moment", () => {
  it("reports that it is the last again", async () => {
    node.sockets = connectedTo("first");
    await node.assign(publishing("tcp"));
    node.last.add("t1");
    await node.assign(publishing("tcp"));
    node.last.clear();
    await node.assign(publishing("tcp"));
    node.sockets = connectedTo("second");
    await pass(1_000);
    assert.equal(stateNow()?.renewed, undefined, "nobody asks");
    node.last.add("t1");
    await node.assign(publishing("tcp"));
    assert.equal(stateNow()?.renewed, true);
  });

  it("does not report so when its daemon stops", async () => {
    node.sockets = connectedTo("first");
    await node.assign(publishing("tcp"));
    node.last.add("t1");
    await node.assign(publishing("tcp"));
    await node.agent.stop();
    assert.equal(stateNow()?.renewed, undefined);
  });
});

describe("a task with a port of its host", () => {
  const onHost = (): Task => {
    const port: PortConfig = {
      protocol: "tcp",
      targetPort: 80,
      publishedPort: 8080,
      publishMode: "host",
    };
    return makeTask("t1", {
      endpoint: { spec: { mode: "vip", ports: [port] }, ports: [port], virtualIPs: [] },
    });
  };
  const isOpen = () => node.datapath.last?.hostPorts.length === 1;

  it("serves new clients until the earlier connections have ended, and then stops with none left", async () => {
    node.sockets = connectedTo("first");
    await node.assign(onHost());
    await node.assign({ ...onHost(), desiredState: "shutdown" });
    node.sockets = connectedTo("first", "second");
    await pass(1_000);
    assert.equal(isOpen(), true, "nobody else serves them");
    node.sockets = connectedTo("third");
    await pass(1_000);
    assert.deepEqual([isOpen(), node.phaseOf("t1")], [false, "running"]);
    node.sockets = connectedTo();
    await pass(1_000);
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("refuses new clients after it stops listening on a signal, and serves again when it listens", async () => {
    node.sockets = connectedTo("first");
    await node.assign(onHost());
    node.engine.signal("t1");
    node.sockets = { ...connectedTo("first"), served: new Set() };
    await pass(100);
    assert.deepEqual([isOpen(), node.phaseOf("t1")], [false, "running"]);
    node.sockets = connectedTo("first");
    await pass(100);
    assert.equal(isOpen(), true);
  });

  it("has a moment for the last ones when its time is over", async () => {
    node.sockets = connectedTo("for ever", "soon done");
    const task = {
      ...onHost(),
      serviceAnnotations: publishing("tcp", DRAIN_2S).serviceAnnotations,
    };
    await node.assign(task);
    await node.assign({ ...task, desiredState: "shutdown" });
    await pass(1_900);
    assert.equal(isOpen(), true);
    await pass(100);
    assert.deepEqual([isOpen(), node.phaseOf("t1")], [false, "running"]);
    await pass(1_000);
    assert.equal(stateNow()?.state, "shutdown");
  });
});

describe("a task in users' networks alone", () => {
  const inner = (overrides: Partial<Task> = {}): Task =>
    makeTask("t1", {
      networksAttachments: [
        { network: { id: "lan-id", name: "lan", overlay: true }, addresses: ["10.0.1.5/24"] },
      ] as unknown as Task["networksAttachments"],
      ...overrides,
    });
  const lan = (revision: number, state: EndpointState) => {
    const endpoints = [makeMeshEndpoint({ address: "10.0.1.5", state })];
    const services = [makeMeshService({ serviceID: "service-1", endpoints })];
    return withOverlays(makeMesh(revision), makeOverlay({ services }));
  };
  beforeEach(() => node.agent.onMesh(lan(2, "starting")));

  it("runs at once where its image names no port", async () => {
    node.sockets = sockets([]);
    await node.assign(inner());
    assert.equal(stateNow()?.state, "running");
  });

  it("runs as soon as it listens on one of the ports that its image names", async () => {
    node.programs.set("t1", { exposedPorts: ["tcp/80", "tcp/443"] });
    node.sockets = sockets(["udp/33333"]);
    await node.assign(inner());
    assert.equal(stateNow()?.state, "starting");
    node.sockets = sockets(["tcp/443"]);
    await pass(60);
    assert.equal(stateNow()?.state, "running");
  });

  it("runs all the same when it listens on none of them for five seconds", async () => {
    node.programs.set("t1", { exposedPorts: ["tcp/80"] });
    node.sockets = sockets([]);
    await node.assign(inner());
    for (let ms = 0; ms < SERVING_MS_MAX - 500; ms += 500) await pass(500);
    assert.equal(stateNow()?.state, "starting");
    await pass(500);
    assert.equal(stateNow()?.state, "running");
  });

  it("reports that it listens on none of them, until it does", async () => {
    node.programs.set("t1", { exposedPorts: ["tcp/80"] });
    node.sockets = sockets([]);
    await node.assign(inner());
    for (let ms = 0; ms < SERVING_MS_MAX; ms += 500) await pass(500);
    assert.deepEqual([stateNow()?.state, stateNow()?.findings?.isWorker], ["running", true]);
    node.sockets = sockets(["tcp/80"]);
    await pass(1_000);
    assert.equal(stateNow()?.findings?.isWorker, undefined);
  });

  it("runs at once where the service's old tasks listened on none of them", async () => {
    node.programs.set("t1", { exposedPorts: ["tcp/80"] });
    node.sockets = sockets([]);
    await node.assign(inner({ orchestration: { followsWorkers: true } }));
    assert.deepEqual([stateNow()?.state, stateNow()?.findings?.isWorker], ["running", true]);
  });

  it("is asked for its health alone where it has a check", async () => {
    node.programs.set("t1", { exposedPorts: ["tcp/80"], health: "starting" });
    node.sockets = sockets(["tcp/80"]);
    await node.assign(inner());
    assert.equal(stateNow()?.state, "starting");
    node.sockets = sockets([]);
    node.engine.setHealth("t1", "healthy");
    await node.settle();
    assert.equal(stateNow()?.state, "running");
  });

  it("has to listen after a release's early check, which a database's temporary server may pass", async () => {
    node.programs.set("t1", { exposedPorts: ["tcp/5432"], health: "starting" });
    node.sockets = sockets([]);
    await node.assign({ ...inner(), isOfRelease: true });
    for (let ms = 0; ms < 2 * SERVING_MS_MAX; ms += 500) await pass(500);
    node.engine.setHealth("t1", "healthy");
    await pass(1_000);
    assert.equal(stateNow()?.state, "starting");
    node.sockets = sockets(["tcp/5432"]);
    await pass(60);
    assert.deepEqual([stateNow()?.state, stateNow()?.passedCheck], ["running", true]);
  });

  it("keeps its connections, and reads its datagrams, at whichever port it listens on", async () => {
    node.sockets = sockets(["tcp/80"], 1);
    await node.assign(inner());
    await node.assign({ ...inner(), desiredState: "shutdown" });
    assert.equal(stateNow()?.err, "draining, 1 connection");
    node.sockets = sockets(["udp/80"], 0, true);
    await pass(ANSWER_MS);
    assert.equal(node.phaseOf("t1"), "running", "a datagram is not read yet");
    node.sockets = sockets(["udp/80"]);
    await pass(ANSWER_MS - 60);
    assert.equal(node.phaseOf("t1"), "running", "it may still work on an answer");
    await pass(60);
    assert.equal(stateNow()?.state, "shutdown");
  });

  it("gets nothing new once it has stopped to serve while the Engine does not answer", async () => {
    node.sockets = sockets(["tcp/80"]);
    await node.assign(inner());
    node.keeper.join("10.0.1.5", makeOverlay().vni);
    node.agent.onMesh(lan(3, "live"));
    await node.settle();
    node.engine.setAvailable(false);
    await node.settle();
    node.sockets = undefined;
    await pass(100);
    assert.equal(node.datapath.last?.networks[0]?.services[0]?.endpoints[0]?.state, "draining");
  });

  it("continues when it is disconnected from one of them", async () => {
    await node.assign(inner());
    node.keeper.join("10.0.1.5", makeOverlay().vni);
    node.agent.onMesh(lan(3, "live"));
    await node.settle();
    assert.equal(stateNow()?.state, "running");
    node.keeper.leave("10.0.1.5");
    await node.settle();
    assert.deepEqual([stateNow()?.state, node.phaseOf("t1")], ["running", "running"]);
    assert.equal(stateNow()?.findings?.disconnected?.length, 1);
  });

  it("is stopped, once unhealthy, when managers report that no virtual IP leads to it", async () => {
    await node.assign(inner());
    node.engine.setHealth("t1", "unhealthy");
    await node.settle();
    assert.deepEqual([stateNow()?.state, node.phaseOf("t1")], ["running", "running"]);
    await node.assign({ ...inner(), desiredState: "shutdown" });
    assert.equal(stateNow()?.state, "failed");
  });
});

describe("a task that turns unhealthy", () => {
  const failHealthCheck = async () => {
    await node.assign(publishing("tcp"));
    node.engine.setHealth("t1", "unhealthy");
    await node.settle();
  };

  it("is reported at once, and stopped when managers report that no node forwards to it and its connections have ended", async () => {
    node.sockets = sockets(["tcp/80"], 1);
    await failHealthCheck();
    assert.deepEqual([stateNow()?.state, stateNow()?.unhealthy], ["running", true]);
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    assert.equal(node.phaseOf("t1"), "running");
    node.sockets = sockets(["tcp/80"]);
    await pass(100);
    assert.equal(stateNow()?.state, "failed");
    assert.match(stateNow()?.err ?? "", /unhealthy container/);
  });

  it("is stopped in the end without managers", async () => {
    await failHealthCheck();
    await pass(15_000);
    assert.equal(stateNow()?.state, "failed");
  });

  it("is not waited for when its connections hang", async () => {
    node.sockets = sockets(["tcp/80"], 1);
    await failHealthCheck();
    await node.assign({ ...publishing("tcp"), desiredState: "shutdown" });
    await pass(1_000);
    assert.equal(stateNow()?.state, "failed");
  });
});

describe("a job that has to stop", () => {
  async function stopJob(facts: Partial<FakeNode>): Promise<void> {
    const job = makeTask("t1", { jobIteration: 0 });
    node.programs.set("t1", { codeOnSignal: 0 });
    await node.assign(job);
    Object.assign(node, facts);
    await node.assign({ ...job, desiredState: "shutdown" });
  }

  for (const [what, facts] of [
    ["ignores its stop signal and finishes in the grace period", { handlesSignals: false }],
    ["has finished before the Engine knows it", { haveProcessesEnded: true }],
  ] as const) {
    it(`is complete if it ${what}`, async () => {
      await stopJob(facts);
      await pass(9_000);
      node.engine.exit("t1", 0);
      await pass(500);
      assert.equal(stateNow()?.state, "complete");
    });
  }

  it("is complete if it ignores its stop signal and finishes while the host shuts down", async () => {
    node.handlesSignals = false;
    await node.assign(makeTask("t1", { jobIteration: 0 }));
    const ended = node.agent.worker.endAll();
    await pass(1_000);
    node.engine.exit("t1", 0);
    await pass(500);
    await pass(500);
    await ended;
    assert.equal(stateNow()?.state, "complete");
  });

  for (const [what, handlesSignals, waitMs, stopGraceMs] of [
    ["gets a signal that it handles at once", true, 0, 10_000],
    ["is killed after one grace period if it ignores the signal", false, 10_000, 0],
    ["keeps its time after the signal if it may handle it", undefined, 10_000, 10_000],
  ] as const) {
    it(`${what}, and is not complete`, async () => {
      await stopJob({ handlesSignals });
      await pass(waitMs);
      assert.deepEqual([stateNow()?.state, node.engine.graces], ["shutdown", [stopGraceMs]]);
    });
  }
});
