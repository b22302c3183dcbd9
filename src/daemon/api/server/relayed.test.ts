import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import type { LeaderRequest } from "../request/backend.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { FakeBackend } from "../testing/fake-manager.ts";
import { LoopbackApi } from "../testing/loopback-api.ts";

type Asked = Pick<LeaderRequest, "method" | "path"> & {
  readonly headers?: Record<string, string>;
  readonly onInterim?: () => unknown;
};

/** A manager whose API answers another node's connections on a port. */
async function relayedTo(
  from: "manager" | "member",
  run: (send: (asked: Asked) => Promise<IncomingMessage>, manager: LoopbackApi) => Promise<void>,
): Promise<void> {
  await using manager = await LoopbackApi.start();
  const port = createServer((socket) => manager.server.adopt(socket, from)).listen(0, "127.0.0.1");
  await once(port, "listening");
  const address = port.address() as AddressInfo;
  const send = ({ method, path, headers = {}, onInterim }: Asked) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      const at = { host: "127.0.0.1", port: address.port, method, path, headers };
      request({ ...at, agent: false }, resolve)
        .on("information", () => onInterim?.())
        .once("error", reject)
        .end();
    });
  try {
    await run(send, manager);
  } finally {
    port.close();
  }
}

test("a stopping manager answers the change that it has begun, and refuses the next one", () =>
  relayedTo("manager", async (send, manager) => {
    const [begun, done] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const backend = manager.backend.manager() ?? assert.fail();
    const rotateGossipKey = () => {
      begun.resolve();
      return done.promise;
    };
    manager.backend.manager = () => ({ ...backend, rotateGossipKey });
    const headers = { "x-weft-forwarded": "1" };
    const change = { method: "POST", path: "/weft/gossip/rotate-key", headers };
    // Five interim answers take longer than a stopping server waits for other requests.
    let interim = 0;
    const first = send({ ...change, onInterim: () => ++interim === 5 && done.resolve() });
    await begun.promise;
    const stopping = manager.server.stop();
    assert.equal((await send(change)).headers["x-weft-not-leader"], "1");
    assert.equal((await first).statusCode, 200);
    await stopping;
  }));

test("a member can read the overview, and nothing else of the manager's API", () =>
  relayedTo("member", async (send, manager) => {
    const overview = await send({ method: "GET", path: "/weft/overview?history=true" });
    assert.equal(overview.statusCode, 200);
    const refused = [
      ["GET", "/services"],
      ["GET", "/weft/node"],
      ["GET", "/v1.41/swarm"],
      ["POST", "/weft/overview"],
      ["POST", "/weft/gossip/rotate-key"],
      ["GET", "/containers/json"],
      ["POST", "/containers/create"],
    ] as const;
    for (const [method, path] of refused) {
      assert.equal((await send({ method, path })).statusCode, 403, `${method} ${path}`);
    }
    const headers = { Connection: "Upgrade", Upgrade: "tcp" };
    const upgraded = await send({ method: "POST", path: "/containers/x/attach", headers });
    assert.equal(upgraded.statusCode, 403);
    assert.deepEqual(
      manager.engine.seen.filter(({ url }) => url.includes("containers")),
      [],
    );
  }));

test("another manager reaches the cluster's API, and not this host's Engine", () =>
  relayedTo("manager", async (send) => {
    assert.equal((await send({ method: "GET", path: "/services" })).statusCode, 200);
    assert.equal((await send({ method: "GET", path: "/images/json" })).statusCode, 403);
  }));

test("a worker shows the cluster as its manager does", () =>
  relayedTo("member", async (send) => {
    const backend = Object.assign(new FakeBackend(), {
      askLeader: ({ method, path }: LeaderRequest) => send({ method, path }),
    });
    backend.part = "worker";
    await using worker = await LoopbackApi.start({ backend });
    const overview = await ask(worker.host, "/weft/overview");
    assert.equal(overview.status, 200);
    assert.match(overview.text, /"Nodes":\[\{/);
    assert.equal((await ask(worker.host, "/services")).status, 503);
  }));

test("a server that stops answers the requests in progress", () =>
  relayedTo("manager", async (send, manager) => {
    const [asked, answered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    manager.backend.life.leave = async () => {
      asked.resolve();
      await answered.promise;
    };
    const answer = send({ method: "POST", path: "/swarm/leave?force=true" });
    await asked.promise;
    const stopped = manager.server.stop();
    answered.resolve();
    assert.equal((await answer).statusCode, 200);
    await stopped;
  }));
