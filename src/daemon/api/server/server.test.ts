import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer, type RequestListener, request } from "node:http";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { pacedClock } from "../../../base/testing/paced-clock.ts";
import { EngineProxy } from "../engine/engine-proxy.ts";
import { ask, type FakeEngineApi, startFakeEngineApi } from "../testing/fake-engine-api.ts";
import { FakeBackend } from "../testing/fake-manager.ts";
import { ApiServer } from "./server.ts";

const outsider = new FakeBackend();
outsider.part = "outside";

let engine: FakeEngineApi;
let server: ApiServer;
let host: string;

function makeServer(hosts: readonly string[], dockerHost = engine.host): ApiServer {
  const common = { clock: pacedClock, log: silentLogger, version: "0.0.0" };
  return new ApiServer({ ...common, hosts, dockerHost, backend: outsider });
}

beforeEach(async () => {
  engine = await startFakeEngineApi();
  host = `unix://${engine.directory}/weft.sock`;
  server = makeServer([host]);
  await server.start();
});
afterEach(async () => {
  await server.stop();
  await engine.stop();
});

test("requests for other paths reach the Engine unchanged", async () => {
  engine.answers.set("POST /v1.41/containers/x/exec?name=a%2Fb", [201, '{"Id":"1"}']);
  const answer = await ask(host, "/v1.41/containers/x/exec?name=a%2Fb", {
    method: "POST",
    body: '{"Image":"x"}',
    headers: { "Content-Type": "zzz; ;", "X-Registry-Auth": "abc" },
  });
  assert.equal(answer.status, 201);
  assert.equal(answer.text, '{"Id":"1"}');
  assert.equal(answer.headers["x-engine"], "1");
  assert.equal(engine.seen[0]?.body, '{"Image":"x"}');
  assert.equal(engine.seen[0]?.headers["content-type"], "zzz; ;");
  assert.equal(engine.seen[0]?.headers["x-registry-auth"], "abc");
});

test("a POST without a body is forwarded without a body", async () => {
  await ask(host, "/containers/x/start", { method: "POST" });
  assert.equal(engine.seen[0]?.headers["content-length"], "0");
  assert.equal(engine.seen[0]?.headers["transfer-encoding"], undefined);
});

test("the client sends its body only when the Engine asks for it", async () => {
  const refusing = createServer((socket) => {
    socket.once("data", (data) => {
      assert.match(data.toString(), /expect: 100-continue/i);
      socket.end("HTTP/1.1 404 Not Found\r\nConnection: close\r\nContent-Length: 2\r\n\r\nno");
    });
  });
  const path = join(engine.directory, "refusing.sock");
  await new Promise<void>((resolve) => refusing.listen(path, resolve));
  const other = makeServer([`unix://${engine.directory}/weft2.sock`], `unix://${path}`);
  await other.start();
  const headers = { Expect: "100-continue", "Content-Length": "10" };
  const ends = [`unix://${engine.directory}/weft2.sock`, host].map((socket) =>
    exchange(socket, "PUT", "/containers/x/archive", headers, "0123456789"),
  );
  assert.deepEqual(await Promise.all(ends), [
    { asked: false, status: 404, text: "no" },
    { asked: true, status: 404, text: '{"message":"page not found"}' },
  ]);
  assert.equal(engine.seen.at(-1)?.body, "0123456789");
  await other.stop();
  await new Promise((resolve) => refusing.close(resolve));
});

/** A request whose body is only sent when it is asked for. */
function exchange(
  socket: string,
  method: string,
  path: string,
  headers: Readonly<Record<string, string>>,
  body: string,
): Promise<{ asked: boolean; status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const socketPath = socket.slice("unix://".length);
    const outgoing = request({ socketPath, method, path, headers, agent: false });
    let asked = false;
    outgoing.on("continue", () => {
      asked = true;
      outgoing.end(body);
    });
    outgoing.on("error", reject);
    outgoing.on("response", (answer) => {
      let text = "";
      answer.on("data", (chunk: Buffer) => (text += chunk.toString()));
      answer.on("end", () => {
        outgoing.destroy();
        resolve({ asked, status: answer.statusCode ?? 0, text });
      });
    });
    outgoing.flushHeaders();
  });
}

test("the Engine gets no request of a client that has disconnected", async (context) => {
  let connections = 0;
  engine.server.on("connection", () => connections++);
  const forwarder = new EngineProxy(engine.host, silentLogger);
  context.after(() => forwarder.close());
  const path = join(engine.directory, "front.sock");
  await using front = createHttpServer().listen(path);
  await once(front, "listening");
  const client = connect({ path });
  client.write("GET /_ping HTTP/1.1\r\nHost: d\r\n\r\n");
  const [incoming, response] = (await once(front, "request")) as Parameters<RequestListener>;
  client.destroy();
  await once(response, "close");

  const forwarded = forwarder.forward(incoming, response, "/_ping");
  // The Engine accepts connections in order, so an earlier one is counted before this answer.
  await forwarder.get("/version");
  assert.equal(connections, 1, "only the request for /version has connected");
  await forwarded;
});

test("the Engine gets no requests for the cluster's paths, not even unknown ones", async () => {
  for (const path of ["/services/a/b/c", "/v1.41/swarm/nothing", "/nodes/", "/tasks/a/b?x=1"]) {
    const answer = await ask(host, path);
    assert.deepEqual([answer.status, answer.json], [404, { message: "page not found" }], path);
  }
  assert.deepEqual(engine.seen, []);
});

for (const [title, headers, body] of [
  ["no body", "", ""],
  ["a body of known length, as `docker exec` sends it", "Content-Length: 6\r\n", '{"a":1'],
  ["a body in chunks", "Transfer-Encoding: chunked\r\n", '6\r\n{"a":1\r\n0\r\n\r\n'],
] as const) {
  test(`an upgraded connection with ${title} works in both directions, with early bytes and a half-close`, async () => {
    const spliced = createServer({ allowHalfOpen: true });
    const path = join(engine.directory, "splice.sock");
    await new Promise<void>((resolve) => spliced.listen(path, resolve));
    spliced.on("connection", (socket) => {
      let seen = "";
      let upgraded = false;
      socket.on("data", (data) => {
        seen += data.toString();
        if (!upgraded && seen.includes("\r\n\r\n")) {
          upgraded = true;
          assert.match(seen, /Connection: Upgrade, close\r\n/);
          socket.write("HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n");
        }
      });
      socket.on("end", () => socket.end(`all of ${seen.slice(seen.indexOf("\r\n\r\n") + 4)}`));
    });
    const other = makeServer([`unix://${engine.directory}/weft2.sock`], `unix://${path}`);
    await other.start();
    const client = connect({ path: join(engine.directory, "weft2.sock"), allowHalfOpen: true });
    const upgrade = `Host: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n${headers}`;
    client.write(`POST /containers/x/attach HTTP/1.1\r\n${upgrade}\r\n${body}early `);
    client.end("late");
    let answer = "";
    for await (const chunk of client) answer += String(chunk);
    assert.match(answer, /^HTTP\/1\.1 101 UPGRADED/);
    assert.equal(answer.split("all of ")[1], `${body}early late`);
    await other.stop();
    await new Promise((resolve) => spliced.close(resolve));
  });
}

test("a client that leaves within the body of its request to upgrade ends only its own connection", async () => {
  const path = join(engine.directory, "left.sock");
  const left = createServer().listen(path);
  const other = makeServer([`unix://${engine.directory}/weft2.sock`], `unix://${path}`);
  await other.start();
  for (const [headers, part] of [
    ["Content-Length: 100\r\n", "part"],
    ["Transfer-Encoding: chunked\r\n", "64\r\npart"],
  ]) {
    const client = connect(join(engine.directory, "weft2.sock"));
    const upgrade = `Host: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n${headers}`;
    client.write(`POST /containers/x/attach HTTP/1.1\r\n${upgrade}\r\n${part}`);
    const [atEngine] = (await once(left, "connection")) as [Socket];
    client.destroy();
    await once(atEngine.resume(), "close");
  }
  const answer = await ask(`unix://${engine.directory}/weft2.sock`, "/services/a/b/c");
  assert.equal(answer.status, 404);
  await other.stop();
  left.close();
});

test("an upgraded connection cannot bypass Weft's own paths", async () => {
  const answer = await ask(host, "/services/a/b/c", {
    headers: { Connection: "Upgrade, HTTP2-Settings", Upgrade: "h2c", "HTTP2-Settings": "x" },
  });
  assert.equal(answer.status, 404);
  assert.deepEqual(engine.seen, []);
});

test("the error names a stopped Engine, for ordinary and upgraded requests", async () => {
  const gone = makeServer([`unix://${engine.directory}/weft2.sock`], "unix:///nowhere/docker.sock");
  await gone.start();
  const upgrade = { Connection: "Upgrade", Upgrade: "tcp" };
  for (const headers of [{}, upgrade]) {
    const answer = await ask(`unix://${engine.directory}/weft2.sock`, "/containers/json", {
      headers,
    });
    assert.equal(answer.status, 503);
    assert.match(answer.text, /Docker Engine at unix:\/\/\/nowhere\/docker\.sock .*ENOENT/);
  }
  await gone.stop();
});

test("a lookup waits for a slow registry, also if the Engine has the image", async () => {
  const clock = new FakeClock();
  const other = `unix://${engine.directory}/weft2.sock`;
  const init = { hosts: [other], dockerHost: engine.host, log: silentLogger, version: "0.0.0" };
  const beside = new ApiServer({ ...init, clock, backend: outsider });
  await beside.start();
  engine.answers.set("GET /v1.41/images/lan:5000/a/web:1/json", [200, "{}"]);
  const [answer] = engine.server.listeners("request") as RequestListener[];
  engine.server.removeAllListeners("request");
  engine.server.on("request", (request, response) => {
    if (request.url?.includes("/distribution/") !== true) return answer?.(request, response);
    clock.advance(60_000);
    response.end("{}");
  });
  const { status } = await ask(other, "/v1.41/distribution/lan:5000/a/web:1/json");
  await beside.stop();
  assert.equal(status, 200);
});

test("/_ping combines the Engine's answer with this node's state in the cluster", async () => {
  engine.answers.set("GET /v1.41/_ping", [200, "OK"]);
  const answer = await ask(host, "/v1.41/_ping");
  assert.equal(answer.text, "OK");
  assert.equal(answer.headers["swarm"], "inactive");
});

test("the socket of an ended daemon is replaced, and that of a running one refused", async () => {
  await assert.rejects(makeServer([host]).start(), /another weft daemon is running/);
  assert.equal((await ask(host, "/v1.41/_ping")).headers["x-engine"], "1");
  const path = host.slice("unix://".length);
  assert.equal(statSync(path).mode & 0o777, 0o660);
  const file = join(engine.directory, "file");
  writeFileSync(file, "keep me");
  await assert.rejects(makeServer([`unix://${file}`]).start(), /is no socket/);
  assert.ok(existsSync(file));
});

test("plain TCP is refused", async () => {
  await assert.rejects(makeServer(["tcp://127.0.0.1:2375"]).start(), /client certificates/);
  const directory = mkdtempSync(join(tmpdir(), "weft-api-"));
  await assert.rejects(
    makeServer([`unix://${directory}/a.sock`, "http://x"]).start(),
    /invalid host/,
  );
  assert.ok(!existsSync(join(directory, "a.sock")), "a failed start leaves no socket");
  rmSync(directory, { recursive: true });
});
