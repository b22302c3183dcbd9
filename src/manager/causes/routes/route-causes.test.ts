import assert from "node:assert/strict";
import { test } from "node:test";
import type { NetworkID } from "../../../base/ids.ts";
import type { FailingRoute } from "../../../shared/cluster/objects/proxy-problem.ts";
import type { Labels, Node, ProxyProblem, Service } from "../../../shared/cluster/objects.ts";
import {
  makeNode,
  makePort,
  makeService,
  makeTask,
  type TaskInit,
} from "../../../shared/cluster/testing/factories.ts";
import { Replica } from "../../store/replica.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { diagnoser } from "../diagnosis.ts";
import { nodeCauses } from "../nodes/node-causes.ts";

function shop(labels: Labels = {}, id = "shop"): Service {
  const route = { "weft.http.host": "a.example", "weft.http.port": "80", "weft.http.tls": "off" };
  return makeService({ id, name: id, spec: { labels: { ...route, ...labels } } });
}

const INGRESS = { network: { id: "in" as NetworkID, name: "ingress" }, addresses: ["10.0.0.9/24"] };

const reporting = (id: string, ...proxyProblems: ProxyProblem[]) =>
  makeNode({ id, hostname: id, description: { proxyProblems } });

async function diagnosisOf(
  [service = shop(), ...others]: readonly Service[],
  nodes: readonly Node[] = [reporting("n1")],
  init: TaskInit = {},
) {
  const store = createMemoryStore();
  await store.update((tx) => {
    for (const node of nodes) tx.put("node", node);
    for (const one of [service, ...others]) tx.put("service", one);
    const place = { serviceID: service.id, nodeID: "n1", networksAttachments: [INGRESS] };
    tx.put("task", makeTask({ ...place, ...init }));
  });
  return diagnoser(store.view(), 0)(service);
}

const causesOf = async (...given: Parameters<typeof diagnosisOf>) =>
  (await diagnosisOf(...given)).causes;

const problemsOf = async (...given: Parameters<typeof causesOf>) =>
  (await causesOf(...given)).map(({ problem }) => problem);

test("a service whose nodes serve its names has no cause", async () => {
  const ofOthers = reporting(
    "n1",
    { kind: "port-conflict", port: 443 },
    { kind: "route", serviceID: "other", message: "no interface eth7" },
    { kind: "certificate", hosts: ["b.example"], message: "too weak" },
  );
  assert.deepEqual(await problemsOf([shop()], [ofOthers]), []);
});

test("equal problems of proxies are one cause, and each node has its own", async () => {
  const nodes = [
    reporting("n1", { kind: "missing" }),
    reporting("n2", { kind: "missing" }),
    reporting("n3", { kind: "port-conflict", port: 80 }),
    makeNode({ state: "down", description: { proxyProblems: [{ kind: "missing" }] } }),
  ];
  assert.deepEqual(await problemsOf([shop()], nodes), [
    "on n1, n2: host names are not served: HAProxy is not installed",
    "on n3: port 80/tcp of the proxy: address already in use",
  ]);
  assert.match(
    nodeCauses(Replica.empty(), reporting("n1", { kind: "missing" }))[0]?.fix ?? "",
    /package haproxy/,
  );
});

test("the service that has the proxy's port, or the same name, is named", async () => {
  const traefik = makeService({ name: "traefik", ports: [makePort({ publishedPort: 80 })] });
  assert.deepEqual(await problemsOf([shop(), traefik, shop({}, "first"), shop({}, "third")]), [
    "port 80/tcp of the proxy is published by service traefik",
    "service first gets the requests for a.example",
  ]);
});

test("a stored label that the API refuses today is named", async () => {
  assert.match((await problemsOf([shop({ "weft.http.port": "x" })])).join(), /"x" is not the port/);
});

test("a wrong port has the command that corrects the label", async () => {
  const listening = {
    served: [],
    unserved: [{ protocol: "tcp", first: 80, last: 80 }],
    instead: [{ protocol: "tcp", port: 8000 }],
  } as const;
  const [cause] = await causesOf([shop()], undefined, {
    endpoint: { spec: { mode: "vip", ports: [] }, ports: [], virtualIPs: [], httpPort: 80 },
    status: { findings: { listening } },
  });
  assert.match(cause?.fix ?? "", /'docker service update --label-add weft\.http\.port=8000 web'/);
});

test("a route at addresses that no node has is named", async () => {
  assert.deepEqual(await problemsOf([shop({ "weft.publish.address": "10.9.0.0/16" })]), [
    "port 80/tcp: no node has an address in 10.9.0.0/16",
  ]);
});

test("a redirect into its own route is a loop, unless another route has the target", async () => {
  const down = shop({ "weft.http.redirect": "a.example/app" });
  const wildcard = shop({ "weft.http.host": "*.a.example", "weft.http.redirect": "www.a.example" });
  for (const service of [down, wildcard])
    assert.match((await problemsOf([service])).join(), /are redirected without end/);
  assert.deepEqual(await problemsOf([down, shop({ "weft.http.path": "/app" }, "app")]), []);
  assert.deepEqual(
    await problemsOf([wildcard, shop({ "weft.http.host": "www.a.example" }, "www")]),
    [],
  );
});

test("a default service may still publish the proxy's ports itself", async () => {
  const spec = { labels: { "weft.http.default": "80" } };
  const ports = [makePort({ publishedPort: 80 })];
  assert.deepEqual(await problemsOf([makeService({ spec, ports })]), []);
  const other = makeService({ id: "old", name: "old", ports });
  assert.match((await problemsOf([makeService({ spec }), other])).join(), /by service old/);
});

test("failing requests concern their own route, and tasks that have answered keep their scheme", async () => {
  const fixesOf = async (found: FailingRoute) => {
    const node = makeNode({ id: "n1", description: { failingRoutes: [found] } });
    return (await causesOf([shop()], [node])).map(({ fix }) => fix);
  };
  assert.match(
    (await fixesOf({ serviceID: "shop", kind: "unanswered" })).join(),
    /scheme=https shop/,
  );
  assert.deepEqual(await fixesOf({ serviceID: "shop", kind: "lapsed" }), [""]);
  assert.deepEqual(await fixesOf({ serviceID: "shop", name: "gone", kind: "lapsed" }), []);
  assert.deepEqual(await fixesOf({ serviceID: "other", kind: "lapsed" }), []);
});

test("a client's bad requests cause a remark with advice, and no problem", async () => {
  const failingRoutes = [{ serviceID: "shop", kind: "rejected" }] as const;
  const node = makeNode({ id: "n1", description: { failingRoutes } });
  const { causes, advice } = await diagnosisOf([shop()], [node]);
  assert.deepEqual(causes, []);
  assert.match([...advice].join(), /got 400.*scheme=https shop/);
});

test("a host's problem concerns only the services that need the broken part", async () => {
  const hostProblems = [
    { kind: "sctp" },
    { kind: "forwarding" },
    { kind: "engine-rules" },
  ] as const;
  const nodes = [reporting("n1"), makeNode({ id: "n2", description: { hostProblems } })];
  const ports = [makePort({ protocol: "sctp" })];
  const endpoint = { spec: { mode: "vip", ports }, ports, virtualIPs: [] } as const;
  const wordsOf = async (service: Service, task: TaskInit) =>
    (await problemsOf([service], nodes, task)).map((one) => /SCTP|DROP|gone/.exec(one)?.[0]);
  assert.deepEqual(await wordsOf(shop(), {}), []);
  assert.deepEqual(await wordsOf({ ...shop(), endpoint }, { endpoint }), ["DROP"]);
  assert.deepEqual(await wordsOf(shop(), { nodeID: "n2" }), ["DROP", "gone"]);
  assert.deepEqual(await wordsOf(shop(), { nodeID: "n2", endpoint }), ["SCTP", "DROP", "gone"]);
});
