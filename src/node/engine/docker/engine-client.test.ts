import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type RequestListener, type Server } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import {
  ConflictError,
  ForbiddenError,
  InvalidParameterError,
  NotFoundError,
  SystemError,
  UnauthorizedError,
  UnavailableError,
} from "../../../base/errors.ts";
import { EngineClient, olderVersion } from "./engine-client.ts";

describe("the Engine's API", () => {
  let directory: string;
  let socketPath: string;
  let server: Server | undefined;
  let client: EngineClient;
  const asked: string[] = [];

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "weft-engine-"));
    socketPath = join(directory, "engine.sock");
    client = new EngineClient({ socketPath });
    asked.length = 0;
  });
  afterEach(async () => {
    client.close();
    await stop();
    rmSync(directory, { recursive: true });
  });

  const serve = (answer: RequestListener, apiVersion = "1.41") => {
    server = createServer((request, response) => {
      asked.push(`${request.method} ${request.url}`);
      if (request.url === "/_ping") {
        response.setHeader("Api-Version", apiVersion).end("OK");
        return;
      }
      answer(request, response);
    });
    return new Promise<void>((resolve) => server?.listen(socketPath, resolve));
  };
  const stop = () => {
    const stopping = server;
    server = undefined;
    if (stopping === undefined) return Promise.resolve();
    stopping.closeAllConnections();
    return new Promise<void>((resolve) => stopping.close(() => resolve()));
  };

  it("joins the small chunks of a stream that have arrived together", async () => {
    const chunk = "5\r\nline\n\r\n";
    const head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
    await serve(({ socket }) => socket.write(`${head}${chunk.repeat(100)}0\r\n\r\n`));
    const chunks = await Array.fromAsync(await client.stream("GET", "/containers/c/logs"));
    assert.equal(Buffer.concat(chunks).toString(), "line\n".repeat(100));
    assert.ok(chunks.length < 10, `${chunks.length} chunks`);
  });

  it("opens no connection while the Engine is stopped", async () => {
    let [isStopped, checks, connections] = [false, 0, 0];
    const isEngineStopped = async () => {
      checks++;
      return isStopped;
    };
    client = new EngineClient({ socketPath, isEngineStopped });
    await serve((_, response) => response.end("{}"));
    server?.on("connection", () => connections++);
    await client.call("GET", "/info");
    await client.call("GET", "/info");
    assert.deepEqual([connections, checks], [1, 1], "a kept connection needs no check");

    isStopped = true;
    server?.closeAllConnections();
    await assert.rejects(client.call("GET", "/info"), /is stopped/);
    await assert.rejects(client.stream("GET", "/events"), UnavailableError);
    assert.equal(connections, 1);

    isStopped = false;
    assert.deepEqual(await client.call("GET", "/info"), {});
  });

  it("asks for the version once and speaks the Engine's own", async () => {
    await serve((_, response) => response.end('{"ok":true}'));
    assert.deepEqual(await client.call("GET", "/info"), { ok: true });
    await client.call("GET", "/images/json", { query: { all: true, none: undefined } });
    assert.deepEqual(asked, ["GET /_ping", "GET /v1.41/info", "GET /v1.41/images/json?all=true"]);
  });

  it("does not speak a version newer than it knows", async () => {
    await serve((_, response) => response.end(), "1.99");
    assert.equal(await client.call("GET", "/info"), undefined);
    assert.equal(asked[1], "GET /v1.51/info");
  });

  const refusals = [
    [400, InvalidParameterError],
    [401, UnauthorizedError],
    [403, ForbiddenError],
    [404, NotFoundError],
    [409, ConflictError],
    [500, SystemError],
    [503, UnavailableError],
  ] as const;
  for (const [status, ErrorClass] of refusals) {
    it(`keeps the Engine's words of a ${status}`, async () => {
      await serve((_, response) => response.writeHead(status).end('{"message":"so it is"}\n'));
      await assert.rejects(client.call("GET", "/x"), (error) => {
        assert.ok(error instanceof ErrorClass);
        assert.equal(error.message, "so it is");
        return true;
      });
    });
  }

  it("takes what was declared harmless as done", async () => {
    await serve((_, response) => response.writeHead(404).end('{"message":"gone"}'));
    assert.equal(await client.call("DELETE", "/x", { harmless: [404] }), undefined);
  });

  it("reports a missing Engine with Docker's message", async () => {
    await assert.rejects(client.call("GET", "/info"), (error) => {
      assert.ok(error instanceof UnavailableError);
      assert.equal(
        error.message,
        `Cannot connect to the Docker daemon at unix://${socketPath}. Is the docker daemon running?`,
      );
      return true;
    });
  });

  it("finds the Engine after its restart, also with another version", async () => {
    await serve((_, response) => response.end("1"));
    await client.call("GET", "/info");
    await stop();
    await assert.rejects(client.call("POST", "/x"), UnavailableError);
    await serve((_, response) => response.end("2"), "1.44");
    assert.equal(await client.call("GET", "/info"), 2);
    assert.equal(asked.at(-1), "GET /v1.44/info");
  });

  it("ends a call that the Engine leaves unanswered", async () => {
    await serve(() => {});
    await assert.rejects(client.call("GET", "/info", { timeoutMs: 20 }), /does not answer/);
  });

  it("is asked at once, however much there is to do", async () => {
    await serve(({ method }, response) => void (method === "GET" && response.end("1")));
    const starts = Array.from({ length: 100 }, (_, at) =>
      client.call("POST", `/containers/${at}/start`),
    );
    const ended = Promise.allSettled(starts);
    // The starts never end, so a request that waited for them would time out.
    assert.equal(await client.call("GET", "/containers/json"), 1);
    client.close();
    await ended;
  });

  it("leaves the Engine with what lasts when it is closed, on whichever connection, and asks no more", async () => {
    const both = Promise.withResolvers<void>();
    await serve(() => {
      if (asked.length === 3) both.resolve();
    });
    const calls = [
      client.call("POST", "/containers/x/stop", { ownConnection: true }),
      client.call("GET", "/containers/json"),
    ];
    const ended = Promise.allSettled(calls);
    await both.promise;
    client.close();
    for (const { status } of await ended) assert.equal(status, "rejected");
    await assert.rejects(client.call("GET", "/info"), UnavailableError);
    assert.equal(asked.length, 3);
  });

  it("ends a stream quietly when the reader ends, and with an error when the Engine goes away", async () => {
    await serve((_, response) => void response.write("a"));
    const reading = new AbortController();
    const quiet = await client.stream("GET", "/events", { signal: reading.signal });
    for await (const _ of quiet) reading.abort();
    const broken = await client.stream("GET", "/events");
    await assert.rejects(async () => {
      for await (const _ of broken) await stop();
    }, UnavailableError);
  });
});

it("the older of two versions is found by number, not by spelling", () => {
  assert.equal(olderVersion("1.9", "1.41"), "1.9");
  assert.equal(olderVersion("1.51", "1.41"), "1.41");
  assert.equal(olderVersion("1.41", "2.0"), "1.41");
});
