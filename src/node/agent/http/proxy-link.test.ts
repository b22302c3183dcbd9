/** A node with routes: what its proxy gets, when it confirms a revision, and how its tasks drain. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { metricsPage } from "../../../base/metrics/metrics.ts";
import { parseMetrics } from "../../../base/testing/parse-metrics.ts";
import type { HttpRoute } from "../../../shared/cluster/routes/http-labels.ts";
import type { EndpointState, MeshService } from "../../../shared/mesh/mesh.ts";
import {
  AWAITED_MS_MAX,
  LATE_CLIENTS_MS_MAX,
  ROUTE_AWAITED_MS_MAX,
} from "../../../shared/mesh/stop-limits.ts";
import {
  makeMeshEndpoint,
  makeMeshService,
  withIngress,
} from "../../../shared/mesh/testing/mesh-parts.ts";
import { decodeKernelMesh } from "../../../shared/protocol/wire/kernel-mesh.ts";
import type { TaskSockets } from "../tasks/task-sockets.ts";
import { httpConnection, httpStream, tlsConnection } from "../testing/connection-states.ts";
import { FakeNode } from "../testing/fake-node.ts";
import { addressOf, makeMesh, makeTask } from "../testing/fakes.ts";
import { LAST_SCRIPTS_MS } from "./leaving-versions.ts";
import { PROXY_MS_MAX } from "./proxy-link.ts";

let directory: string;
let node: FakeNode;
let revision: number;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "weft-routes-"));
  node = await new FakeNode(directory).start();
  revision = 0;
});
afterEach(async () => {
  await node.agent.stop();
  rmSync(directory, { recursive: true });
});

const ROUTE: HttpRoute = { hosts: ["shop.example.com"], port: 80, tls: "auto" };

const remote = (taskID: string, state: EndpointState = "live") =>
  makeMeshEndpoint({ taskID, address: addressOf(taskID), nodeIndex: 2, state });

function shop(change: Partial<MeshService> = {}): MeshService {
  return makeMeshService({
    serviceID: "shop",
    routes: [ROUTE],
    ports: [],
    endpoints: [],
    ...change,
  });
}

async function send(...services: MeshService[]): Promise<void> {
  revision += 1;
  node.agent.onMesh(withIngress(makeMesh(revision), { services }));
  await node.settle();
}

async function pass(ms: number): Promise<void> {
  node.clock.advance(ms);
  await node.settle();
}

const route = () => node.proxy.view?.routes[0];
const isConfirmed = () => node.reporter.lines.includes(`applied ${revision}`);

test("a node reports the thumbprint while its proxy answers with it, and again to a new session", async () => {
  const reports = () => node.reporter.lines.filter((line) => line === "thumbprint abc").length;
  const receive = () => node.agent.onCertificates({ thumbprint: "abc", certificates: new Map() });
  await send(shop());
  const slow = Promise.withResolvers<void>();
  node.proxy.delay = slow.promise;
  receive();
  await setImmediate();
  await pass(PROXY_MS_MAX);
  assert.equal(reports(), 0);
  slow.resolve();
  await pass(0);
  assert.equal(reports(), 1);
  receive();
  await pass(0);
  assert.equal(reports(), 2);
  const last = () => node.reporter.lines.findLast((line) => line.startsWith("thumbprint"));
  node.proxy.setProblems([{ kind: "port-conflict", port: 80 }]);
  await pass(0);
  assert.equal(last(), "thumbprint ");
  node.proxy.setProblems([]);
  await pass(0);
  assert.equal(last(), "thumbprint abc");
});

test("the proxy gets the tasks that the kernel reaches, each with its own port", async () => {
  const old = { ...remote("t2", "draining"), httpPort: 8000 };
  const withoutLink = makeMeshEndpoint({ taskID: "t4", address: addressOf("t4") });
  const ofNoMember = { ...remote("t5"), nodeIndex: 9 };
  const endpoints = [remote("t1"), old, remote("t3", "starting"), withoutLink, ofNoMember];
  await send(shop({ endpoints }));
  const servers = [
    { address: "10.0.0.1", port: 80, state: "live", share: 1 },
    { address: "10.0.0.2", port: 8000, state: "draining", share: 0 },
  ];
  assert.deepEqual(node.proxy.view, {
    ports: { http: 80, https: 443 },
    source: "10.0.0.201",
    routes: [{ serviceID: "shop", hosts: ROUTE.hosts, tls: "auto", servers }],
  });
  await node.restart();
  assert.deepEqual(route()?.servers, servers);
  await send();
  assert.deepEqual(node.proxy.view?.routes, []);
});

test("a canary has its share, and a sticky service's tasks their slots", async () => {
  const endpoints = [
    { ...remote("t1"), slot: 1 },
    { ...remote("t2"), slot: 2, canary: true as const },
  ];
  await send(shop({ endpoints, balance: { sticky: true, canaryPercent: 25 } }));
  assert.deepEqual(
    route()?.servers.map(({ share, slot }) => `${slot}: ${share}`),
    ["1: 0.75", "2: 0.25"],
  );
});

const ofVersion = (version: number, taskID: string, state: EndpointState = "live") => ({
  ...remote(taskID, state),
  version,
});
const repeating = () => route()?.servers.flatMap((one) => (one.takesRepeats ? one.address : []));

test("one task of each version takes repeats, and browsers stay unless there is a canary", async () => {
  const endpoints = [ofVersion(2, "t1"), ofVersion(1, "t2"), ofVersion(1, "t3")];
  await send(shop({ endpoints }));
  assert.deepEqual([repeating(), route()?.keepsBrowsers], [["10.0.0.2", "10.0.0.1"], true]);
  const withCanary = (canaryPercent: number) =>
    shop({
      endpoints: endpoints.with(0, { ...ofVersion(2, "t1"), canary: true }),
      balance: { canaryPercent },
    });
  await send(withCanary(10));
  assert.deepEqual([repeating(), route()?.keepsBrowsers], [["10.0.0.2", "10.0.0.1"], undefined]);
  await send(withCanary(0));
  assert.deepEqual(repeating(), []);
  await send(shop({ endpoints: endpoints.with(0, ofVersion(2, "t1", "starting")) }));
  assert.deepEqual([repeating(), route()?.keepsBrowsers], [[], undefined]);
});

test("a version's last task takes repeats for a moment, and only then is its drain confirmed", async () => {
  const withOld = (...states: readonly EndpointState[]) =>
    shop({
      endpoints: [ofVersion(2, "t1"), ...states.map((one, at) => ofVersion(1, `t${at + 2}`, one))],
    });
  await send(withOld("live", "live"));
  await send(withOld("draining", "live"));
  assert.deepEqual([repeating(), isConfirmed()], [["10.0.0.3", "10.0.0.1"], true]);
  await send(withOld("draining", "draining"));
  await pass(LAST_SCRIPTS_MS - 1);
  await send(withOld("draining", "draining"));
  assert.deepEqual([repeating(), isConfirmed()], [["10.0.0.3", "10.0.0.1"], false]);
  assert.equal(node.reporter.lines.includes(`applied ${revision - 1}`), false);
  await pass(1);
  assert.deepEqual([repeating(), isConfirmed()], [[], true]);
});

test("a version's last task takes no repeats if its node may have failed", async () => {
  await send(shop({ endpoints: [ofVersion(2, "t1"), ofVersion(1, "t2")] }));
  const suspect = { ...ofVersion(1, "t2", "draining"), suspect: true } as const;
  await send(shop({ endpoints: [ofVersion(2, "t1"), suspect] }));
  assert.deepEqual([repeating(), isConfirmed()], [[], true]);
});

test("an invalid route costs only its own service", async () => {
  const wrong = [{ hosts: ["a b"] }, { path: "/a\n" }, { port: 0 }, { allow: ["all"] }];
  const others = wrong.map((one, at) =>
    shop({ serviceID: `s${at}`, routes: [{ ...ROUTE, ...one }] }),
  );
  await send(shop(), ...others);
  assert.deepEqual(
    node.proxy.view?.routes.map(({ serviceID }) => serviceID),
    ["shop"],
  );
});

test("the proxy leaves ports to the services that publish them, and takes only those it needs", async () => {
  const ports = [{ protocol: "tcp", publishedPort: 80, targetPort: 80 }] as const;
  await send(shop(), makeMeshService({ ports }));
  assert.deepEqual(node.proxy.view?.ports, { https: 443 });
  await send(shop(), makeMeshService({ ports: [], keptFromProxy: [443] }));
  assert.deepEqual(node.proxy.view?.ports, { http: 80 });
  await send(shop({ routes: [{ ...ROUTE, tls: "off" }] }));
  assert.deepEqual(node.proxy.view?.ports, { http: 80 });
});

test("a route's limits admit the host itself, and a missing interface is reported", async () => {
  await send(
    shop({ routes: [{ ...ROUTE, allow: ["10.1.0.0/16"], boundTo: ["192.168.99.0/24"] }] }),
  );
  assert.deepEqual(route()?.allow, ["10.1.0.0/16", "127.0.0.0/8", "::1", "192.168.99.101"]);
  assert.deepEqual(node.proxy.view?.boundTo, ["192.168.99.0/24"]);
  await send(shop({ routes: [{ ...ROUTE, boundTo: ["eth7"] }] }), shop({ serviceID: "wide" }));
  assert.deepEqual([route()?.boundTo, node.proxy.view?.boundTo], [[], undefined]);
  assert.deepEqual(node.reporter.description?.proxyProblems, [
    { kind: "route", serviceID: "shop", message: "no interface eth7" },
  ]);
});

test("a revision is confirmed when the proxy has it, or has hung for long", async () => {
  const slow = Promise.withResolvers<void>();
  node.proxy.delay = slow.promise;
  await send(shop());
  assert.equal(isConfirmed(), false);
  slow.resolve();
  await node.settle();
  assert.equal(isConfirmed(), true);
  node.proxy.delay = new Promise(() => {});
  await send(shop({ endpoints: [remote("t1")] }));
  assert.equal(isConfirmed(), false);
  await pass(PROXY_MS_MAX);
  assert.equal(isConfirmed(), true);
});

test("the proxy's problems are in the node's description while they last", async () => {
  await send(shop());
  node.proxy.setProblems([{ kind: "missing" }]);
  assert.deepEqual(node.reporter.description?.proxyProblems, [{ kind: "missing" }]);
  node.proxy.setProblems([]);
  assert.equal(node.reporter.description?.proxyProblems, undefined);
});

test("the proxy's counts are metrics, and reach the managers", async () => {
  await send(shop());
  const requests = { "1xx": 0, "2xx": 7, "3xx": 0, "4xx": 0, "5xx": 1, other: 0 };
  const counts = { requests, latencies: [5, 0, 2] };
  node.proxy.counted.set("shop", counts);
  const families = parseMetrics(metricsPage(await node.agent.queries.metrics()));
  const samples = new Map([...families.values()].flatMap((family) => [...family.samples]));
  const bucket = (le: string) =>
    samples.get(`weft_http_response_duration_seconds_bucket{service="web",le="${le}"}`);
  assert.equal(samples.get('weft_http_requests_total{service="web",code="5xx"}'), 1);
  assert.deepEqual(["0.002", "0.005", "+Inf"].map(bucket), [5, 7, 7]);
  const sent = Buffer.from(JSON.stringify(await node.agent.onInspect("traffic")));
  assert.deepEqual(decodeKernelMesh(sent).routes, { shop: counts });
});

test("requests wait for the successor of the only task, for a limited time", async () => {
  await send(shop({ endpoints: [remote("t1", "draining"), remote("t2", "starting")] }));
  await pass(AWAITED_MS_MAX);
  assert.equal(route()?.awaited, true);
  await pass(ROUTE_AWAITED_MS_MAX);
  assert.equal(route()?.awaited, undefined);
});

test("a node that leaves removes its proxy", async () => {
  await send(shop());
  await node.agent.clear();
  assert.equal(node.proxy.view, undefined);
});

/** Port 50000 of node-2's address 10.0.0.202, as an IPv4 and as an IPv6 socket show it. */
const PROXIES = ["CA00000A:C350", "0000000000000000FFFF0000CA00000A:C350"] as const;
const OTHER_CLIENT = "C863A8C0:C350";

const TASK = makeTask("t1", {
  endpoint: { spec: { mode: "vip", ports: [] }, ports: [], virtualIPs: [], httpPort: 80 },
});

function sockets(served: readonly string[], ...clients: string[]): TaskSockets {
  return {
    served: new Set(served),
    listeners: [],
    served6: new Set(),
    addresses6: new Set(),
    connections: new Map([[80, new Set(clients)]]),
    associations: new Map(),
    unread: new Set(),
  };
}

test("a task with a route runs when it listens on the route's port", async () => {
  await send(shop());
  node.sockets = sockets([]);
  await node.assign(TASK);
  assert.equal(node.reporter.statesOf("t1").at(-1), "starting");
  node.sockets = sockets(["tcp/80"]);
  await pass(60);
  assert.equal(node.reporter.statesOf("t1").at(-1), "running");
});

async function stopBeside(
  client: string,
  state = httpConnection(1, 1),
  task = TASK,
): Promise<void> {
  await send(shop());
  node.sockets = sockets(["tcp/80"], client);
  node.connections.set(`80 ${client}`, state);
  await node.assign(task);
  await node.assign({ ...task, desiredState: "shutdown" });
  await pass(3_000);
}

for (const proxy of PROXIES) {
  test(`a task stops when the proxy ${proxy} has closed its connection, however idle it looks`, async () => {
    await stopBeside(proxy, tlsConnection());
    assert.equal(node.phaseOf("t1"), "running");
    node.sockets = sockets(["tcp/80"]);
    await pass(600);
    assert.equal(node.phaseOf("t1"), "exited");
  });
}

test("another client's idle connection does not delay the stop", async () => {
  await stopBeside(OTHER_CLIENT);
  assert.equal(node.phaseOf("t1"), "exited");
});

test("a proxy's idle WebSocket does not delay the stop", async () => {
  const record = { protocol: "upgraded", unansweredBytes: 0 } as const;
  await stopBeside(PROXIES[0], tlsConnection({ record }));
  assert.equal(node.phaseOf("t1"), "exited");
});

for (const [what, state, phase] of [
  ["waits for a proxy's request", httpConnection(1, 0), "running"],
  ["does not wait for a proxy's event stream", httpStream(), "exited"],
  ["does not wait for a proxy's gRPC stream", tlsConnection(), "exited"],
] as const) {
  test(`after 10 s, a task with a long grace period ${what}`, async () => {
    const containerSpec = { ...TASK.spec.containerSpec, stopGracePeriod: 60e9 };
    await stopBeside(PROXIES[0], state, { ...TASK, spec: { ...TASK.spec, containerSpec } });
    assert.equal(node.phaseOf("t1"), "running");
    await pass(7_000);
    assert.equal(node.phaseOf("t1"), phase);
  });
}

test("a late request to the only task has the whole drain timeout", async () => {
  await send(shop());
  node.sockets = sockets(["tcp/80"]);
  await node.assign(TASK);
  node.last.add("t1");
  await node.assign(TASK);
  assert.equal(node.reporter.statuses.at(-1)?.status.renewed, true);
  node.sockets = sockets(["tcp/80"], PROXIES[0]);
  node.last.clear();
  await node.assign({ ...TASK, desiredState: "shutdown" });
  await pass(LATE_CLIENTS_MS_MAX + 1_000);
  assert.equal(node.phaseOf("t1"), "running");
  await pass(LATE_CLIENTS_MS_MAX);
  assert.equal(node.phaseOf("t1"), "exited");
});
