import assert from "node:assert/strict";
import { mkdirSync, statSync } from "node:fs";
import { test } from "node:test";
import * as fc from "fast-check";
import { isRecord } from "../../../base/data/decode.ts";
import { UnavailableError } from "../../../base/errors.ts";
import {
  makeNode,
  makeOverlay,
  makePort,
  makeService,
  makeTask,
} from "../../../shared/cluster/testing/factories.ts";
import type { LeaderRequest } from "../request/backend.ts";
import { type AskInit, ask } from "../testing/fake-engine-api.ts";
import { testApi } from "../testing/test-api.ts";
import { REQUESTS_MAX } from "./discovery-server.ts";

const api = testApi();
const discover = (path: string, init?: AskInit) =>
  ask(`unix://${api.engine.directory}/discovery.sock`, path, init);
const filtered = (path: string, name: string, value: string) =>
  `${path}?filters=${encodeURIComponent(JSON.stringify({ [name]: [value] }))}`;

const MARKER = "s3cr3t";
/** The stored texts that clients may see. This list is independent of the product's. */
const PUBLIC = {
  service:
    /^(id|spec\.(name|labels\.\w+|endpointSpec\.mode|taskTemplate\.containerSpec\.(image|hostname|labels\.\w+))|endpoint\.(ports|virtualIPs)\.\w+|updateStatus\.state)$/,
  task: /^(id|serviceID|nodeID|desiredState|spec\.containerSpec\.(image|hostname|labels\.\w+)|status\.state|networksAttachments\.(addresses|network\.id))$/,
  node: /^(id|spec\.(role|availability|labels\.\w+)|description\.(hostname|platform\.\w+|engine\.engineVersion)|status\.(state|addr))$/,
  network: /^(id|spec\.(name|driver|labels\.\w+))$/,
};

/** Puts the marker into all other texts. Each object also gets a label, or a field that a later version might add. */
function marked(value: unknown, allowed: RegExp, path = ""): unknown {
  if (typeof value === "string") return allowed.test(path.slice(1)) ? value : `${MARKER}${path}`;
  if (Array.isArray(value)) return value.map((item) => marked(item, allowed, path));
  if (!isRecord(value)) return value;
  const fields = Object.entries({ ...value, "weft.http.header.authorization": "" });
  return Object.fromEntries(
    fields.map(([key, inner]) => [key, marked(inner, allowed, `${path}.${key}`)]),
  );
}

async function plant(): Promise<void> {
  const [x, labels] = ["x", { team: "shop" }];
  const file = { name: x, uid: x, gid: x, mode: 0 };
  const containerSpec = {
    image: "nginx",
    hostname: "www",
    labels,
    dir: x,
    user: x,
    stopSignal: x,
    sysctls: { x },
    command: [x],
    args: [x],
    env: [x],
    groups: [x],
    hosts: [x],
    capabilityAdd: [x],
    capabilityDrop: [x],
    healthcheck: { test: [x] },
    dnsConfig: { search: [x], options: [x] },
    ulimits: [{ name: x, soft: 1, hard: 1 }],
    mounts: [
      {
        type: x,
        source: x,
        target: x,
        volumeOptions: { labels, driverConfig: { name: x, options: { x } } },
      },
    ],
    secrets: [{ file, secretID: x, secretName: x }],
    configs: [{ file, configID: x, configName: x }],
    privileges: { credentialSpec: { file: x } },
  };
  const taskTemplate = {
    containerSpec,
    logDriver: { name: x, options: { x } },
    placement: { constraints: [x] },
    networks: [{ target: x, aliases: [x], driverOpts: { x } }],
  };
  const service = makeService({ id: "s", name: "web", ports: [makePort()] });
  const spec = { ...service.spec, labels, taskTemplate };
  const network = makeOverlay({ id: "o", name: "front" });
  const engine = { engineVersion: "29", labels, plugins: [{ type: x, name: x }] };
  const objects = {
    service: {
      ...service,
      spec,
      previousSpec: spec,
      registryAuth: x,
      updateStatus: { state: "paused", message: x },
      endpoint: {
        spec: spec.endpointSpec,
        ports: [makePort()],
        virtualIPs: [{ networkID: "o", addr: "10.0.1.2/24" }],
      },
    },
    task: {
      ...makeTask({ serviceID: "s", nodeID: "w", status: { err: x } }),
      spec: taskTemplate,
      volumes: [{ id: x, source: x, target: x }],
      networksAttachments: [{ network: { id: "o", name: x }, addresses: ["10.0.1.3/24"] }],
    },
    node: makeNode({
      id: "w",
      hostname: "n2",
      labels,
      description: { engine },
      networkProblems: [x],
    }),
    network: {
      ...network,
      spec: { ...network.spec, labels, configFrom: x },
      ipam: { ...network.ipam, options: { x } },
    },
  };
  await api.backend.store.update((tx) => {
    for (const kind of ["service", "task", "node", "network"] as const) {
      tx.put(kind, marked(objects[kind], PUBLIC[kind]) as never);
    }
  });
}

test("no answer has the marker of a hidden field", async () => {
  await plant();
  for (const path of ["/services", "/tasks", "/nodes", "/nodes/n2"]) {
    assert.ok(
      (await ask(api.host, path)).text.includes(MARKER),
      `the whole API shows it in ${path}`,
    );
  }
  for (const path of [
    "/services?status=true",
    "/tasks",
    "/nodes",
    "/nodes/n2",
    "/networks?verbose=true",
  ]) {
    const { text, headers } = await discover(`/v1.24${path}`);
    assert.match(text, /"Labels":\{"team":"shop"\}/);
    assert.doesNotMatch(JSON.stringify([text, headers]), new RegExp(MARKER));
  }
});

test("a filter selects by a shown field, and cannot guess a hidden one", async () => {
  await plant();
  for (const [path, name] of [
    ["/services", "label"],
    ["/networks", "label"],
    ["/nodes", "node.label"],
  ] as const) {
    assert.match((await discover(filtered(path, name, "team=shop"))).text, /shop/);
    assert.deepEqual((await discover(filtered(path, name, "team=blog"))).json, []);
    assert.equal(
      (await discover(filtered(path, name, "weft.http.header.authorization=a"))).status,
      403,
    );
  }
  assert.equal(
    (await discover(filtered("/tasks", "label", "weft.http.header.authorization"))).status,
    403,
  );
  // The Engine's labels; whether a hidden field has changed; a regular expression, which can keep the leader busy.
  for (const [path, name] of [
    ["/nodes", "label"],
    ["/tasks", "_up-to-date"],
    ["/networks", "name"],
  ] as const) {
    assert.equal((await discover(filtered(path, name, "true"))).status, 400);
  }
});

test("every other path is refused, however it is spelled", async () => {
  await plant();
  const detour = fc.constantFrom(
    "",
    "/",
    "/v1.41",
    "/..",
    "/%2e%2e",
    "/services",
    "/nodes",
    "/..%2f..",
    "/%",
    "/#",
  );
  const target = fc.constantFrom(
    "/swarm",
    "/secrets",
    "/configs",
    "/info",
    "/events",
    "/weft/backup",
    "/services/web",
    "/services/web/logs",
    "/containers/json",
    "/containers/web/json",
  );
  const isRefused = async (detours: string[], end: string) =>
    [403, 404].includes((await discover(detours.join("") + end)).status);
  await fc.assert(fc.property(fc.array(detour, { maxLength: 3 }), target, isRefused));
  for (const path of ["/", "*", "http://weft/swarm", "//services"])
    assert.equal((await discover(path)).status, 403);
  // The API asks for the Engine's version by itself.
  assert.deepEqual(
    api.engine.seen.filter(({ url }) => !["/_ping", "/version"].includes(url)),
    [],
  );
});

test("changes, bodies and upgrades are refused", async () => {
  for (const init of [
    ...["POST", "PUT", "DELETE"].map((method) => ({ method })),
    { headers: { "Content-Length": "2" }, body: "{}" },
    { headers: { Connection: "Upgrade", Upgrade: "tcp" } },
  ]) {
    assert.equal((await discover("/nodes/n1", init)).status, 403);
  }
});

test("a worker asks a manager, without its client's headers", async () => {
  api.backend.part = "worker";
  const asked: LeaderRequest[] = [];
  api.backend.askLeader = (request) => Promise.reject(new Error(`asked ${asked.push(request)}`));
  await discover("/v1.44/tasks?filters=", { headers: { "X-Weft-Forwarded": "0", Cookie: "a" } });
  assert.deepEqual(
    asked.map(({ path, headers }) => [path, headers]),
    [["/weft/discovery/tasks?filters=", { "x-weft-forwarded": "1" }]],
  );
});

test("a worker asks again when it has reached no manager", async () => {
  api.backend.part = "worker";
  const errors = [new UnavailableError("the manager does not answer")];
  api.backend.askLeader = () => Promise.reject(errors.pop() ?? new Error("asked again"));
  assert.match((await discover("/tasks")).text, /asked again/);
});

test("a worker sends the leader a limited number of requests at a time", async () => {
  api.backend.part = "worker";
  const answer = Promise.withResolvers<never>();
  answer.promise.catch(() => {});
  api.backend.askLeader = () => answer.promise;
  const asked = Array.from({ length: REQUESTS_MAX + 1 }, () => discover("/tasks"));
  assert.match((await Promise.race(asked)).text, /too many requests/);
  answer.reject(new Error("from the leader"));
  await Promise.all(asked);
  assert.match((await discover("/tasks")).text, /from the leader/);
});

test("every user with the mount may connect, and only root on the host", () => {
  const modeOf = (path: string) => statSync(`${api.engine.directory}${path}`).mode & 0o777;
  assert.deepEqual([modeOf("/discovery.sock"), modeOf("")], [0o666, 0o700]);
});

test("the API starts although a directory has the socket's path", async () => {
  await api.server.stop();
  mkdirSync(`${api.engine.directory}/discovery.sock`);
  await api.server.start();
  assert.equal((await ask(api.host, "/nodes")).status, 200);
});
