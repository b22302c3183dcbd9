import assert from "node:assert/strict";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import {
  type ClientHttp2Session,
  connect,
  createServer,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from "node:http2";
import { createConnection, type Socket } from "node:net";
import { type Duplex, duplexPair } from "node:stream";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { createLogger } from "../../../base/logger.ts";
import { eventually } from "../../testing/loopback-cluster.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { LoopbackApi, type LoopbackApiInit } from "../testing/loopback-api.ts";
import { headersOf } from "./stream-parts.ts";

const WEB = JSON.stringify({ Name: "web", TaskTemplate: { ContainerSpec: { Image: "nginx" } } });
const SOLVE = "/moby.buildkit.v1.Control/Solve";
const GRPC = {
  ":method": "POST",
  ":path": SOLVE,
  "content-type": "application/grpc",
  te: "trailers",
};
const LARGE = "0123456789".repeat(300_000);

function sessionOn(connection: Duplex): ClientHttp2Session {
  return connect("http://docker", { createConnection: () => connection }).on("error", () => {});
}

async function start(context: TestContext, init: LoopbackApiInit = {}) {
  const changes: string[] = [];
  const log = createLogger({
    write: (line) => void (line.includes("room=changes") && changes.push(line)),
  });
  const api = await LoopbackApi.start({ ...init, log });
  context.after(() => api[Symbol.asyncDispose]());
  const dial = (name = "weft"): Socket => createConnection(`${api.engine.directory}/${name}.sock`);
  const socket = dial();
  return { api, changes, dial, socket, client: sessionOn(socket) };
}

async function send(
  client: ClientHttp2Session,
  line: string,
  body?: string,
  more: OutgoingHttpHeaders = {},
) {
  const [method, path] = line.split(" ");
  const stream = client.request(
    { ":method": method, ":path": path, ...more },
    { endStream: body === undefined },
  );
  let headers: IncomingHttpHeaders = {};
  stream.once("response", (received) => (headers = received)).end(body);
  const answer = await text(stream);
  assert.ok(headers[":status"], "no answer");
  return { status: Number(headers[":status"]), text: answer, headers };
}

/** The fake Engine's next request, which the test answers. */
async function nextRequest({ engine }: LoopbackApi): Promise<[IncomingMessage, ServerResponse]> {
  return (await once(engine.server.removeAllListeners("request"), "request")) as [
    IncomingMessage,
    ServerResponse,
  ];
}

/** Lets the fake Engine speak HTTP/2. The result waits for its next call. */
function grpcEngine({ engine }: LoopbackApi) {
  const server = createServer();
  engine.server.removeAllListeners("connection").on("connection", (socket: Socket) => {
    socket.allowHalfOpen = false;
    server.emit("connection", socket);
  });
  return async () => {
    const [stream, , , raw] = (await once(server, "stream")) as [
      ServerHttp2Stream,
      unknown,
      number,
      string[],
    ];
    return { stream: stream.on("error", () => {}), headers: headersOf(raw) };
  };
}

function closed(stream: NodeJS.EventEmitter): Promise<void> {
  return new Promise((resolve) => stream.on("error", () => {}).once("close", resolve));
}

test("both protocols get the same answers, on a manager and on a worker", async (context) => {
  const { api, client } = await start(context);
  api.engine.answers.set("GET /images/json", [200, LARGE]).set("DELETE /images/a", [204, ""]);
  const lines = [
    "GET /v1.41/nodes",
    "GET /swarm",
    "GET /v9.9/nodes",
    "GET /services/no",
    "HEAD /_ping",
    "GET /images/json",
    "DELETE /images/a",
  ];
  for (const part of ["manager", "worker"] as const) {
    api.backend.part = part;
    const answers = await Promise.all(lines.map((line) => send(client, line)));
    assert.equal(answers[0]?.status, part === "manager" ? 200 : 503);
    for (const [at, line] of lines.entries()) {
      const [method = "", path = ""] = line.split(" ");
      const plain = await ask(api.host, path, { method });
      assert.deepEqual([answers[at]?.status, answers[at]?.text], [plain.status, plain.text], line);
    }
  }
});

test("the log of changes names the client's process", async (context) => {
  const { client, changes } = await start(context);
  assert.equal((await send(client, "POST /services/create", WEB)).status, 201);
  assert.match(
    changes.join(""),
    new RegExp(
      `pid ${process.pid}" program=.* request="POST /services/create" status=201 object="service web"`,
    ),
  );
});

test("the Engine gets a whole upload, and no body where the client has sent none", async (context) => {
  const { api, client } = await start(context);
  await send(client, "POST /build", LARGE, { expect: "100-continue" });
  assert.ok(api.engine.seen.at(-1)?.body === LARGE);
  await send(client, "POST /images/prune");
  assert.equal(api.engine.seen.at(-1)?.headers["content-length"], "0");
});

test("a body that is too large gets its refusal, and the connection stays usable", async (context) => {
  const { client } = await start(context);
  assert.match(
    (await send(client, "POST /services/create", LARGE + LARGE)).text,
    /larger than 4 MiB/,
  );
  assert.equal((await send(client, "GET /nodes")).status, 200);
});

for (const how of ["resets its stream", "disconnects"]) {
  test(`an upload stays incomplete if its client ${how}`, async (context) => {
    const { api, client, socket } = await start(context);
    const cancel = new AbortController();
    const upload = client.request(
      { ":method": "POST", ":path": "/build" },
      { signal: cancel.signal },
    );
    upload.on("error", () => {}).write("half");
    const [request] = await nextRequest(api);
    if (how === "disconnects") socket.destroy();
    else cancel.abort();
    await assert.rejects(text(request), /aborted/);
  });
}

test("an answer arrives as it is written, and fails if the Engine cuts it", async (context) => {
  const { api, client } = await start(context);
  const stream = client.request({ ":path": "/images/get" });
  const [, response] = await nextRequest(api);
  response.write("half");
  assert.equal(String(await once(stream, "data")), "half");
  response.destroy();
  await assert.rejects(text(stream), /INTERNAL_ERROR/);
});

test("a client that leaves with an unread answer leaves no connection to the Engine", async (context) => {
  const { api, dial } = await start(context);
  api.engine.server.keepAliveTimeout = 0;
  // At one of these sizes, the whole answer is in Weft's buffers.
  for (let size = 150_000; size <= 400_000; size += 25_000) {
    const socket = dial();
    sessionOn(socket)
      .request({ ":path": "/images/get" })
      .on("error", () => {});
    const [request, response] = await nextRequest(api);
    const toEngine = request.socket;
    response.end(LARGE.slice(0, size));
    for (let turns = 0; turns < 20; turns++) await turn();
    socket.destroy();
    await eventually(`the connection's end after ${size} bytes`, () => toEngine.closed);
  }
});

test("streams count towards the limit of connections until they end", async (context) => {
  const { api, client } = await start(context, { connectionsMax: 2 });
  for (let turn = 0; turn < 5; turn++) assert.equal((await send(client, "GET /nodes")).status, 200);
  client.request({ ":path": "/images/get" }).on("error", () => {});
  await nextRequest(api);
  assert.equal((await send(client, "GET /nodes")).status, 503);
});

test("a request that HTTP/1 cannot express costs only its own stream", async (context) => {
  const { client } = await start(context);
  await closed(client.request({ ":method": "CONNECT", ":authority": "docker:80" }).end().resume());
  await assert.rejects(send(client, "NONSENSE /nodes"), /INTERNAL_ERROR/);
  assert.equal((await send(client, "GET /nodes")).status, 200);
});

test("the protocol is recognized if its first byte arrives alone", async (context) => {
  const { client, dial } = await start(context);
  const firstAnswer = async (rest: string): Promise<string> => {
    const socket = dial();
    socket.write("P");
    await send(client, "GET /nodes");
    socket.write(rest);
    const answer = String(await once(socket, "data"));
    socket.destroy();
    return answer;
  };
  assert.match(await firstAnswer("OST /nodes HTTP/1.1\r\nHost: a\r\n\r\n"), /^HTTP\/1.1 404/);
  const settingsFrame = 4;
  assert.equal((await firstAnswer("RI * HTTP/2.0\r\n\r\nSM\r\n\r\n")).charCodeAt(3), settingsFrame);
});

test("the server stops although a client is silent and another follows a stream", async (context) => {
  const { api, client, dial } = await start(context);
  const ends = [closed(dial()), closed(client.request({ ":path": "/images/get" }).resume())];
  const [, response] = await nextRequest(api);
  await Promise.all([...ends, closed(response), api.server.stop()]);
  assert.ok(client.closed || client.destroyed);
});

test("a gRPC call has its metadata, both directions and its status, and one line in the log", async (context) => {
  const { api, client, changes } = await start(context);
  const nextCall = grpcEngine(api);
  for (const message of ["small", LARGE]) {
    const call = client.request({ ...GRPC, method: ["a", "b"] });
    const { stream, headers } = await nextCall();
    assert.deepEqual([headers[":path"], headers["method"]], [SOLVE, ["a", "b"]]);
    stream.respond({}, { waitForTrailers: true });
    stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "5" })).pipe(stream);
    await once(call, "response");
    const [[trailers], echo] = await Promise.all([once(call, "trailers"), text(call.end(message))]);
    assert.ok(echo === message);
    assert.equal((trailers as IncomingHttpHeaders)["grpc-status"], "5");
  }
  assert.equal(changes.length, 1);
  assert.match(changes.join(""), new RegExp(`pid ${process.pid}".* request="POST ${SOLVE}"`));
});

test("a cancelled call ends in the Engine", async (context) => {
  const { api, client, socket } = await start(context);
  const nextCall = grpcEngine(api);
  client.request(GRPC).on("error", () => {});
  const { stream } = await nextCall();
  socket.destroy();
  await closed(stream.resume());
  assert.ok(stream.aborted);
});

test("a call fails when the Engine stops, and the next one reaches the new Engine", async (context) => {
  const { api, client } = await start(context);
  const nextCall = grpcEngine(api);
  const call = client.request(GRPC).resume();
  const [[connection], { stream }] = await Promise.all([
    once(api.engine.server, "connection"),
    nextCall(),
  ]);
  stream.respond();
  await once(call, "response");
  (connection as Socket).destroy();
  const [trailers] = (await once(call, "trailers")) as [IncomingHttpHeaders];
  assert.equal(trailers["grpc-status"], "14");
  call.close();
  const next = send(client, `POST ${SOLVE}`, "", GRPC);
  (await nextCall()).stream.respond({ "grpc-status": "12" }, { endStream: true });
  assert.equal((await next).headers["grpc-status"], "12");
});

test("a call to an Engine without HTTP/2 gets the reason", async (context) => {
  const { client } = await start(context);
  const { headers } = await send(client, `POST ${SOLVE}`, "", GRPC);
  assert.match(decodeURI(String(headers["grpc-message"])), /does not answer gRPC .* API 1\.53/);
});

test("neither the discovery socket nor another node reaches the Engine by gRPC", async (context) => {
  const { api, dial } = await start(context);
  let connections = 0;
  api.engine.server.on("connection", () => (connections += 1));
  const ofNodes = (["manager", "member"] as const).map((role) => {
    const [near, far] = duplexPair();
    api.server.adopt(
      far.once("close", () => near.destroy()),
      role,
    );
    return near;
  });
  for (const connection of [dial("discovery"), ...ofNodes]) {
    await assert.rejects(send(sessionOn(connection), `POST ${SOLVE}`, "", GRPC));
  }
  assert.equal(connections, 0);
});
