import assert from "node:assert/strict";
import { afterEach, beforeEach, describe, it } from "node:test";
import { silentLogger } from "../../../../base/logger.ts";
import { withPort } from "../../../../base/net/host-port.ts";
import { freeAddress } from "../../../../base/testing/free-address.ts";
import { pacedClock } from "../../../../base/testing/paced-clock.ts";
import { ApiServer } from "../../server/server.ts";
import { ask, type FakeEngineApi, startFakeEngineApi } from "../../testing/fake-engine-api.ts";
import { FakeBackend } from "../../testing/fake-manager.ts";
import { MetricsServer, parseMetricsAddr } from "./metrics.ts";

const PAGE = "# HELP weft_x X.\n# TYPE weft_x gauge\nweft_x 1\n";

describe("the metrics page", () => {
  let engine: FakeEngineApi;
  beforeEach(async () => {
    engine = await startFakeEngineApi();
  });
  afterEach(() => engine.stop());

  it("is answered on the API's socket, with or without a cluster", async () => {
    const backend = new FakeBackend();
    backend.part = "outside";
    backend.metrics = async () => [
      { name: "weft_x", help: "X.", kind: "gauge", samples: [{ value: 1 }] },
    ];
    const host = `unix://${engine.directory}/weft.sock`;
    const common = { clock: pacedClock, log: silentLogger, version: "0.0.0" };
    await using server = disposable(
      new ApiServer({
        ...common,
        hosts: [host],
        dockerHost: engine.host,
        backend,
      }),
    );
    await server.start();
    const { status, text, headers } = await ask(host, "/metrics");
    assert.deepEqual([status, text], [200, PAGE]);
    assert.equal(headers["content-type"], "text/plain; version=0.0.4; charset=utf-8");
  });

  it("is the only page at the address for metrics", async () => {
    const address = await freeAddress();
    const page = async () => PAGE;
    const init = { ...address, page, log: silentLogger };
    await using server = disposable(new MetricsServer(init));
    await server.start();
    const get = (path: string, method = "GET") =>
      fetch(`http://${withPort(address.host, address.port)}${path}`, { method });
    const answer = await get("/metrics");
    assert.deepEqual([answer.status, await answer.text()], [200, PAGE]);
    for (const [path, method] of [
      ["/", "GET"],
      ["/services", "GET"],
      ["/metrics", "POST"],
    ] as const) {
      assert.equal((await get(path, method)).status, 404, `${method} ${path}`);
    }
    await assert.rejects(new MetricsServer(init).start(), { code: "EADDRINUSE" });
  });

  it("is an error when the metrics cannot be collected", async () => {
    const address = await freeAddress();
    const page = () => Promise.reject(new Error("no links"));
    const init = { ...address, page, log: silentLogger };
    await using server = disposable(new MetricsServer(init));
    await server.start();
    assert.equal(
      (await fetch(`http://${withPort(address.host, address.port)}/metrics`)).status,
      500,
    );
  });
});

describe("an address for metrics", () => {
  it("is an address and a port", () => {
    assert.deepEqual(parseMetricsAddr("127.0.0.1:9480"), { host: "127.0.0.1", port: 9480 });
    assert.deepEqual(parseMetricsAddr("[::1]:9480"), { host: "::1", port: 9480 });
  });
  for (const text of ["9480", ":9480", "127.0.0.1", "127.0.0.1:0", "127.0.0.1:70000", "a b:1:2"]) {
    it(`is not ${text}`, () => {
      assert.throws(() => parseMetricsAddr(text), /expected ADDRESS:PORT/);
    });
  }
});

function disposable<T extends { stop(): Promise<void> }>(server: T): T & AsyncDisposable {
  return Object.assign(server, { [Symbol.asyncDispose]: () => server.stop() });
}
