/** A manager's API, a leader and a worker's API with real sessions on loopback. The Engines are fakes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import type { Duplex } from "node:stream";
import { after, before, mock, test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { createLogger } from "../../../base/logger.ts";
import { NodeSession } from "../../../manager/dispatcher/node-session.ts";
import { memberCredentials } from "../../../shared/certificates/client.ts";
import { MANAGER_SERVER_NAME } from "../../../shared/certificates/identity.ts";
import { makeService, makeTask } from "../../../shared/cluster/testing/factories.ts";
import type { TaskAccess } from "../../../shared/protocol/assignment.ts";
import { Dispatcher, RelayFrameSchema } from "../../../shared/protocol/gen/weft_pb.ts";
import { RpcClient } from "../../../shared/protocol/rpc.ts";
import { eventually, type LoopbackAgent, LoopbackCluster } from "../../testing/loopback-cluster.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { FakeBackend } from "../testing/fake-manager.ts";
import { LoopbackApi } from "../testing/loopback-api.ts";
import type { Json } from "../testing/test-api.ts";
import { askOver } from "./task-client.ts";

const EXEC = "e".repeat(64);
const logged: string[] = [];
let cluster: LoopbackCluster;
let manager: LoopbackApi;
let worker: LoopbackApi;
let agents: Record<"manager" | "worker" | "old", LoopbackAgent>;

before(async () => {
  cluster = await LoopbackCluster.start();
  worker = await LoopbackApi.start({ backend: new FakeBackend() });
  worker.backend.part = "worker";
  const access: TaskAccess = {
    containerOf: (taskID) => ({ t1: "c1", t2: "c2" })[taskID],
    serve: (connection, containerID) => worker.server.serveTask(connection, containerID),
    usage: async () => [{ taskID: "t1", nanoCPUs: 5, memoryBytes: 2 ** 40 }],
  };
  agents = {
    manager: cluster.startAgentWith(await cluster.join("manager", "manager"), {}),
    worker: cluster.startAgentWith(await cluster.join("worker"), {}, true, access),
    old: await cluster.startAgent("old"),
  };
  await eventually("sessions", () => Object.values(agents).every(({ session }) => session.isOpen));
  const backend = new FakeBackend();
  backend.reachTask = (taskID) => agents.manager.session.reachTask(taskID);
  const log = createLogger({ level: "info", write: (line) => void logged.push(line) });
  manager = await LoopbackApi.start({ backend, log });
  const nodes = [
    agents.worker.nodeID,
    agents.worker.nodeID,
    agents.worker.nodeID,
    agents.old.nodeID,
    cluster.certificates.identity.nodeID,
  ];
  for (const store of [cluster.store, backend.store]) {
    await store.update((tx) => {
      tx.put("service", makeService({ id: "s", name: "web" }));
      for (const [at, nodeID] of nodes.entries()) {
        tx.put("task", makeTask({ id: `t${at + 1}`, serviceID: "s", slot: at + 1, nodeID }));
      }
      const node = cluster.store.view().get("node", agents.worker.nodeID);
      if (node && store === backend.store)
        tx.put("node", { ...node, status: { ...node.status, state: "ready" } });
    });
  }
  for (const id of ["c1", "c2"]) {
    worker.engine.answers.set(`GET /containers/${id}/top`, [200, `"${id}"`]);
  }
  worker.engine.answers.set(`GET /exec/${EXEC}/json`, [200, '{"ContainerID":"c1"}']);
});
after(async () => {
  for (const part of [manager, worker, cluster]) await part[Symbol.asyncDispose]();
});

async function answerOf(path: string, method = "GET"): Promise<string> {
  const { status, json } = await ask(manager.host, path, { method });
  return `${status} ${typeof json === "string" ? json : String((json as { message: string }).message)}`;
}

/** Starts an exec, and resolves with both of its ends. */
async function startExec(): Promise<{ client: Duplex; engine: Duplex }> {
  const upgraded = once(worker.engine.server, "upgrade");
  const client = connect({ path: manager.host.slice("unix://".length), allowHalfOpen: true });
  client.write(
    `POST /exec/t1.${EXEC}/start HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n`,
  );
  const [, engine] = (await upgraded) as [unknown, Duplex];
  engine.write("HTTP/1.1 101 UPGRADED\r\n\r\n");
  await once(client, "readable");
  assert.match(String(client.read()), /101 UPGRADED/);
  return { client, engine };
}

test("a request reaches the task's container, with a version that its Engine supports", async () => {
  worker.engine.answers.set("GET /v1.41/containers/c2/top?ps_args=aux", [200, '"all"']);
  assert.equal(await answerOf("/v1.52/containers/web.2/top?ps_args=aux"), "200 all");
});

test("a local container comes first, unless only the beginning of its ID matches", async () => {
  const { answers } = manager.engine;
  answers.set("GET /containers/web/top", [200, '"local"']);
  answers.set("GET /containers/web/json", [200, '{"Name":"/web"}']);
  assert.equal(await answerOf("/containers/web/top"), "200 local");
  answers.set("GET /containers/web/json", [200, '{"Name":"/other"}']);
  assert.equal(await answerOf("/containers/web/top"), "200 c1");
  answers.delete("GET /containers/web/json");
});

test("other operations and a worker's requests stay with the local Engine", async () => {
  assert.equal(await answerOf("/containers/web.1/kill", "POST"), "404 page not found");
  assert.equal(manager.engine.seen.at(-1)?.url, "/containers/web.1/kill");
  await ask(worker.host, "/containers/web.1/top");
  assert.equal(worker.engine.seen.at(-1)?.url, "/containers/web.1/top");
});

test("a service's name keeps its task when a lower slot becomes ready", async () => {
  const setState = (state: "starting" | "running") =>
    manager.backend.store.update((tx) => {
      tx.put("task", makeTask({ ...tx.get("task", "t1"), status: { state } }));
    });
  await setState("starting");
  assert.equal(await answerOf("/containers/web/top"), "200 c2");
  await setState("running");
  assert.equal(await answerOf("/containers/web/top"), "200 c2");
});

test("a task is described with its container, whose large numbers stay exact", async () => {
  worker.engine.answers.set("GET /containers/c1/json", [
    200,
    '{"Id":"c1","N":9223372036854775807}\n',
  ]);
  const { text, json } = await ask(manager.host, "/containers/t1/json");
  assert.match(text, /^\{"Id":"c1","N":9223372036854775807,/);
  assert.equal((json as Json)["NodeID"], agents.worker.nodeID);
  assert.match(await answerOf("/containers/t5/json"), /^404 No such container: t5 \(.* is down\)/);
});

test("an old node, a down node and a task without a container give their cause", async () => {
  assert.match(await answerOf("/containers/web.3/top"), /^404 task t3 has no container/);
  assert.match(await answerOf("/containers/web.4/top"), /^501 .* cannot relay: upgrade it/);
  assert.match(await answerOf("/containers/web.5/top"), /^503 the task's node \S+ is down/);
});

test("the log has an exec's program, without its arguments and environment", async () => {
  worker.engine.answers.set("POST /containers/c1/exec", [201, `{"Id":"${EXEC}"}`]);
  const body = JSON.stringify({ Env: ["A=hidden"], cmd: ["psql -Whidden", "hidden"] });
  const { json } = await ask(manager.host, "/containers/web.1/exec", { method: "POST", body });
  assert.deepEqual(json, { Id: `t1.${EXEC}` });
  assert.equal(worker.engine.seen.at(-1)?.body, body);
  const client = `uid ${process.getuid?.()}, pid ${process.pid}`;
  assert.match(
    logged.join(""),
    RegExp(`client="${client}" service=web task=web.1.t1 .*program=psql`),
  );
  assert.doesNotMatch(logged.join(""), /hidden/);
});

test("the node allows only its list of operations, for the task's own container", async () => {
  const askT2 = (url: string, body?: Buffer) =>
    askOver(agents.manager.session.reachTask("t2"), url, body);
  assert.equal(String((await askT2("/containers/c1/top")).body), '"c2"');
  assert.equal((await askT2("/containers/c2/kill", Buffer.from("{}"))).status, 403);
  assert.equal((await askT2("/containers/json")).status, 403);
  assert.equal((await askT2(`/exec/${EXEC}/json`)).status, 404);
  assert.equal((await askT2("/exec/..%2Finfo/json")).status, 404);
});

test("the leader refuses a worker's request, and an answer that it did not ask for", async () => {
  const asked = askOver(agents.old.session.reachTask("t1"), "/containers/c1/top", undefined);
  await assert.rejects(asked, /only a manager can reach tasks/);
  const credentials = memberCredentials(agents.old.certificates.material);
  const client = new RpcClient({
    addr: cluster.addr,
    credentials,
    serverName: MANAGER_SERVER_NAME,
  });
  // The worker does not answer, so its relay stays open for the other node.
  const askRelay = mock.method(NodeSession.prototype, "askRelay", () => {});
  const waiting = agents.manager.session.reachTask("t1");
  const {
    arguments: [id],
  } = await eventually("the question", () => askRelay.mock.calls[0]);
  askRelay.mock.restore();
  const call = client.duplex(Dispatcher.method.serveTask);
  call.write(create(RelayFrameSchema, { kind: { case: "open", value: id ?? "" } }));
  const [error] = await once(call, "error");
  assert.match(String(error), /this node was not asked/);
  waiting.destroy();
  client.close();
});

test("an exec's input ends before its output, and a slow reader stops the writer", async () => {
  const { client, engine } = await startExec();
  const chunk = Buffer.alloc(64 * 1024);
  let sent = 0;
  // Each request makes a round trip on the same connections, so an open path would take more data meanwhile.
  for (let idle = 0; idle < 5; idle++) {
    for (; !client.writableNeedDrain; idle = 0) {
      client.write(chunk);
      sent += chunk.length;
      assert.ok(sent < 32 * 1024 * 1024, "the path buffers without a bound");
    }
    assert.equal(await answerOf("/containers/web.1/top"), "200 c1");
  }
  client.end();
  let received = 0;
  engine.on("data", (data: Buffer) => {
    received += data.length;
  });
  await once(engine, "end");
  engine.end(String(received));
  assert.equal((await client.toArray()).join(""), String(sent));
  assert.equal((await ask(manager.host, `/exec/t1.${EXEC}/json`)).status, 200);
});

test("a client that leaves ends the Engine's stream", async () => {
  worker.engine.answers.set("GET /containers/c1/logs?follow=1", [200]);
  const asked = once(worker.engine.server, "request");
  const client = connect(manager.host.slice("unix://".length));
  client.write("GET /containers/web.1/logs?follow=1 HTTP/1.1\r\nHost: d\r\n\r\n");
  const [, response] = (await asked) as [unknown, Duplex];
  await once(client, "data");
  client.destroy();
  await once(response, "close");
});

test("the leader asks the nodes for their tasks' usage", async () => {
  const usage = await cluster.dispatcher.surveyUsage();
  assert.deepEqual(usage.get(agents.worker.nodeID), [
    { taskID: "t1", nanoCPUs: 5, memoryBytes: 2 ** 40 },
  ]);
  assert.equal(usage.get(agents.old.nodeID), "unsupported");
});

test("an exec whose node loses its session has an error in place of an exit code", async () => {
  const { client, engine } = await startExec();
  await agents.worker.session.stop();
  await Promise.all([client.toArray(), engine.toArray()]);
  assert.match(await answerOf(`/exec/t1.${EXEC}/json`), /^503 .* lost its connection.* incomplete/);
});
