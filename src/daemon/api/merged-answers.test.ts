/** Answers that combine those of the local Engine with the cluster's state, also while the Engine does not answer. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createNetServer, type Socket } from "node:net";
import { describe, it } from "node:test";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { makeNode, makeService } from "../../shared/cluster/testing/factories.ts";
import { eventually } from "../testing/loopback-cluster.ts";
import { ApiServer } from "./server/server.ts";
import { ask } from "./testing/fake-engine-api.ts";
import { NODE_ID } from "./testing/fake-manager.ts";
import { type Json, testApi, textOf } from "./testing/test-api.ts";

const api = testApi();
const { get, list, post, refusal, put, follow } = api;

describe("what is merged", () => {
  it("/info combines the Engine's answer with this node's membership", async () => {
    api.engine.answers.set("GET /info", [200, '{"ID":"E","Swarm":{"NodeID":"other"},"NCPU":2}']);
    const info = await get("/info");
    assert.deepEqual([info["ID"], info["NCPU"], info["Swarm"]?.["NodeID"]], ["E", 2, NODE_ID]);
    assert.deepEqual([info["Swarm"]?.["Nodes"], info["Swarm"]?.["Managers"]], [1, 1]);
    assert.equal(info["Swarm"]?.["Cluster"]?.["DataPathPort"], 4789);
    const { Swarm } = await get("/info");
    api.engine.answers.set("GET /info", [500, '{"message":"away"}']);
    assert.deepEqual(await get("/weft/node"), Swarm, "without an Engine too");
    api.engine.server.close();
    const alone = await get("/info");
    assert.deepEqual(alone["Swarm"], Swarm, "`docker node ls` asks here first");
    assert.match(textOf(alone["Warnings"]), /WARNING: Cannot connect to the local Docker Engine/);
    api.backend.part = "outside";
    assert.equal((await get("/weft/node"))["LocalNodeState"], "inactive");
    assert.equal((await refusal("/info"))[0], 503);
  });

  it("/info warns of two managers as Docker does, after the Engine's own warnings", async () => {
    api.engine.answers.set("GET /info", [200, '{"Warnings":["WARNING: No swap limit support"]}']);
    const warningsWith = async (id: string) => {
      await api.backend.store.update((tx) => tx.put("node", makeNode({ id, role: "manager" })));
      const info = await get("/info");
      return [textOf(info["Warnings"]), textOf(info["Swarm"]?.["Warnings"])] as const;
    };
    const [all, ofSwarm] = await warningsWith("second");
    assert.match(all, /swap limit support","WARNING: Running Swarm in a two-manager configuration/);
    assert.match(ofSwarm, /^\["WARNING: Running Swarm in a two-manager configuration/);
    assert.deepEqual(await warningsWith("third"), ['["WARNING: No swap limit support"]', ""]);
  });

  it("/networks lists the cluster's networks and the Engine's, without placeholders", async () => {
    const local = [
      { Name: "bridge", Driver: "bridge", Scope: "local" },
      { Name: "ingress", Driver: "weft", Scope: "local" },
    ];
    api.engine.answers.set("GET /networks", [200, JSON.stringify(local)]);
    const rows = async () =>
      (await list("/networks")).map(
        ({ Name, Driver, Scope }) => `${textOf(Name)} ${textOf(Driver)} ${textOf(Scope)}`,
      );
    assert.deepEqual(await rows(), ["ingress overlay swarm", "bridge bridge local"]);
    api.backend.part = "worker";
    assert.deepEqual(await rows(), ["ingress overlay swarm", "bridge bridge local"]);
  });

  it("/networks/create forwards the creation of a local network", async () => {
    api.engine.answers.set("POST /networks/create", [201, '{"Id":"x"}']);
    assert.deepEqual(await post("/networks/create", { Name: "n", Driver: "bridge" }), { Id: "x" });
    assert.equal(api.engine.seen.at(-1)?.body, '{"Name":"n","Driver":"bridge"}');
  });

  it("/events merges the cluster's events with the Engine's, with and without filters", async () => {
    const until = Math.ceil(Date.now() / 1_000) + 60;
    const url = `/events?since=1&until=${until}`;
    const local = '{"Type":"container","Action":"start"}';
    api.engine.answers.set(`GET ${url}`, [200, `${local}\n`]);
    await put(makeService({ id: "s1", name: "web" }));
    await api.backend.store.update((tx) => tx.delete("service", "s1"));
    const lines = (await ask(api.host, url)).text.trim().split("\n");
    const events = lines.map((line) => JSON.parse(line) as Json);
    assert.deepEqual(
      events.map((event) => `${textOf(event["Type"])} ${textOf(event["Action"])}`),
      ["service create", "service remove", "container start"],
    );
    assert.deepEqual(events[0]?.["Actor"], { ID: "s1", Attributes: { name: "web" } });
    for (const [Accept, type, start] of [
      ["*/*", "application/json", ""],
      ["application/jsonl, application/json-seq", "application/jsonl", ""],
      ["application/json-seq;q=0.5, application/x-ndjson", "application/x-ndjson", ""],
      ["text/html, application/json-seq", "application/json-seq", "\u001e"],
    ] as const) {
      const { headers, text } = await ask(api.host, url, { headers: { Accept } });
      assert.deepEqual(
        [headers["content-type"], text],
        [type, lines.map((line) => `${start}${line}\n`).join("")],
      );
    }
    const early = '{"Type":"image","Action":"pull","timeNano":1}';
    api.engine.answers.set(`GET ${url}`, [200, `${early}\n${local}\n`]);
    assert.deepEqual((await ask(api.host, url)).text.trim().split("\n"), [early, ...lines]);
    const onlyUntil = `/events?until=${until}`;
    api.engine.answers.set(`GET ${onlyUntil}`, [200, `${local}\n`]);
    assert.deepEqual((await ask(api.host, onlyUntil)).text.trim().split("\n"), lines);
    const filtered = `${url}&filters=${encodeURIComponent('{"type":["container"]}')}`;
    api.engine.answers.set(`GET ${filtered}`, [200, `${local}\n`]);
    assert.equal((await ask(api.host, filtered)).text.trim(), local);
  });
});

it("answers a ping with the last known API version while the Engine is stopped", async () => {
  api.engine.answers.set("HEAD /_ping", [200]);
  const { status, headers } = await ask(api.host, "/_ping", { method: "HEAD" });
  assert.deepEqual([status, headers["x-engine"], headers["swarm"]], [200, "1", "active/manager"]);
  api.engine.server.closeAllConnections();
  await new Promise((resolve) => api.engine.server.close(resolve));
  for (const method of ["HEAD", "GET"]) {
    const answer = await ask(api.host, "/_ping", { method });
    assert.equal(answer.status, 200);
    assert.equal(answer.headers["api-version"], "1.41");
    assert.equal(answer.headers["ostype"], "linux");
    assert.equal(answer.headers["swarm"], "active/manager");
  }
});

it("sends the cluster's events to a client that has connected before a promotion", async () => {
  api.engine.answers.set("GET /events", [200]);
  api.backend.part = "worker";
  const events = await follow("/events");
  api.backend.part = "manager";
  let count = 0;
  const writes = setInterval(() => {
    const service = makeService({ id: `s${++count}`, name: `web${count}` });
    void api.backend.store.update((tx) => tx.put("service", service));
  }, 50);
  await events.next('"Action":"create"').finally(() => clearInterval(writes));
  events.end();
});

it("sends events at once, and ends with the server", async () => {
  // An Engine that has nothing to tell, and does not end.
  api.engine.answers.set("GET /events", [200]);
  const events = await follow("/events");
  await put(makeService({ id: "s1", name: "web" }));
  await events.next('"Action":"create"');
  api.engine.answers.set("GET /events?since=1", [200]);
  const past = await follow("/events?since=1");
  await past.next('"Action":"create"');
  past.end();
  events.answer.on("error", () => {});
  assert.equal(events.answer.closed, false);
  await api.server.stop();
  await eventually("the end of the events", () => events.answer.closed);
});

it("starts a stopped Engine only for requests that need it", async (t) => {
  const host = `unix://${api.engine.directory}/weft2.sock`;
  const server = new ApiServer({
    hosts: [host],
    dockerHost: api.engine.host,
    isEngineStopped: async () => true,
    backend: api.backend,
    clock: new FakeClock(),
    log: silentLogger,
    version: "0.0.0",
  });
  await server.start();
  t.after(() => server.stop());
  for (const path of ["/_ping", "/v1.41/info", "/v1.41/nodes", "/v1.41/services"])
    assert.equal((await ask(host, path)).status, 200, path);
  assert.equal(api.engine.seen.length, 0);
  api.engine.answers.set("GET /containers/json", [200, "[]"]);
  assert.equal((await ask(host, "/containers/json")).status, 200);
});

it("answers the cluster's paths while the Engine hangs", async () => {
  const hung = createNetServer((socket) => socket.resume());
  const path = `${api.engine.directory}/hung.sock`;
  await new Promise<void>((resolve) => hung.listen(path, resolve));
  const clock = new FakeClock();
  const other = `unix://${api.engine.directory}/weft2.sock`;
  const log = silentLogger;
  const init = {
    hosts: [other],
    dockerHost: `unix://${path}`,
    backend: api.backend,
    log,
    version: "0.0.0",
  };
  const beside = new ApiServer({ ...init, clock });
  await beside.start();
  const asked = once(hung, "connection");
  const answer = ask(other, "/v1.41/services");
  await asked;
  clock.advance(1_000);
  assert.equal((await answer).status, 200);
  const pinged = once(hung, "connection");
  const pong = ask(other, "/_ping");
  await pinged;
  clock.advance(1_000);
  const { status, text, headers } = await pong;
  assert.deepEqual([status, text], [200, "OK"], "CLI 29 reads the version of no other answer");
  assert.equal(headers["api-version"], "1.44");
  assert.equal(headers["swarm"], "active/manager");
  const askedInfo = once(hung, "connection");
  const info = ask(other, "/info");
  await askedInfo;
  clock.advance(5_000);
  const { Swarm, Warnings } = (await info).json as Json;
  assert.equal(Swarm?.["NodeID"], NODE_ID);
  assert.match(textOf(Warnings), /WARNING: the local Docker Engine does not answer/);
  api.backend.part = "outside";
  const connected = once(hung, "connection");
  const patient = ask(other, "/_ping");
  const [engineSide] = (await connected) as [Socket];
  clock.advance(5_000);
  engineSide.end("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nOK");
  assert.equal((await patient).status, 200, "where there is no cluster all is the Engine's");
  await beside.stop();
  await new Promise((resolve) => hung.close(resolve));
});
