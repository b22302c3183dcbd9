import assert from "node:assert/strict";
import { once } from "node:events";
import { mock } from "node:test";
import { silentLogger } from "../../../../src/base/logger.ts";
import { sendToLeader } from "../../../../src/daemon/manager/leader-request.ts";
import { LoopbackCluster } from "../../../../src/daemon/testing/loopback-cluster.ts";
import {
  ManagerServer,
  type ManagerServerComponents,
} from "../../../../src/manager/dispatcher/manager-server.ts";
import { API_PROTOCOL } from "../../../../src/manager/etcd/manager-link.ts";
import { NotLeaderError } from "../../../../src/shared/cluster/not-leader.ts";
import { test } from "../etcd/simulated.ts";
import { createServer, type Server, type Socket } from "../platform/net.ts";
import { setTimeout } from "../platform/timers-promises.ts";

const certificates = { material: { key: "", certificate: "", rootCertificate: "" } };
const request = { method: "POST", path: "/configs/create" };

test("a request does not connect to a leader whose host is silent", () =>
  withSilentServer(async (server, addr) => {
    let connections = 0;
    server.on("connection", () => (connections += 1));
    const store = { leader: { nodeID: "a", addr }, replicated: { quietMs: () => 1_000 } };
    await assert.rejects(sendToLeader(store, certificates, request), NotLeaderError);
    assert.equal(connections, 0);
  }));

test("a request leaves a lost leader as soon as another manager leads", () =>
  withSilentServer(async (server, addr) => {
    let quietMs = 0;
    const store = { leader: { nodeID: "a", addr }, replicated: { quietMs: () => quietMs } };
    const sending = sendToLeader(store, certificates, request);
    await Promise.all([
      assert.rejects(sending, (error) => {
        assert.ok(error instanceof NotLeaderError);
        // A timeout of the connection would be the cause.
        assert.equal(error.cause, undefined);
        return true;
      }),
      once(server, "connection").then(() => {
        quietMs = 1_000;
        store.leader = { nodeID: "b", addr };
      }),
    ]);
  }));

test("a request waits for a former leader through its pauses, and ends when it is lost", async () => {
  await using former = await formerLeader();
  for (let round = 0; round < 3; round++) {
    await former.write("HTTP/1.1 102 Processing\r\n\r\n");
    await setTimeout(12_000);
  }
  await former.write(CREATED);
  assert.equal((await former.answer).statusCode, 201);
  await using lost = await formerLeader();
  const askedAt = performance.now();
  await assert.rejects(lost.answer, /the other manager's answer was lost/);
  assert.ok(performance.now() - askedAt <= 15_100);
});

test("an open answer ends if its leader's host has restarted before anybody missed it", async () => {
  await using former = await formerLeader();
  await former.write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n");
  const log = (await former.answer).toArray();
  former.restartHost();
  const lostAt = performance.now();
  await assert.rejects(log, /aborted|ECONNRESET/);
  assert.ok(performance.now() - lostAt <= 30_000);
});

test("a manager's port closes after the answer to a request that it has accepted", async () => {
  await using former = await formerLeader();
  const stopping = former.server.stop();
  await former.write(CREATED);
  assert.equal((await former.answer).resume().statusCode, 201);
  await stopping;
});

const CREATED = "HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n";

/** A manager that has received a request. Another one leads since, so its etcd is silent. */
async function formerLeader() {
  const cluster = await LoopbackCluster.start();
  const accepted = Promise.withResolvers<Socket>();
  const take = (socket: Socket) => Boolean(socket.once("data", () => accepted.resolve(socket)));
  const components = {
    certificates: cluster.certificates,
    log: silentLogger,
    protocols: { [API_PROTOCOL]: take },
  } as unknown as ManagerServerComponents;
  const server = new ManagerServer(components, { host: "127.0.0.1", port: 0 });
  await server.start();
  const leader = {
    nodeID: String(cluster.certificates.identity.nodeID),
    addr: `127.0.0.1:${server.address.port}`,
  };
  const store = {
    leader,
    replicated: { quietMs: (): number => (store.leader === leader ? 0 : 1_600) },
  };
  const answer = sendToLeader(store, cluster.certificates, request);
  const socket = (await accepted.promise).setNoDelay();
  store.leader = { ...leader, nodeID: "next" };
  return {
    server,
    answer,
    /** Resolves when the client has read the text. */
    async write(text: string) {
      await new Promise((resolve) => socket.write(text, resolve));
      await setTimeout(1);
    },
    /** The host loses the connection without closing it, and leads again. */
    restartHost() {
      const down = mock.getter(socket.process.host, "isUp", () => false);
      socket.destroy();
      down.mock.restore();
      store.leader = leader;
    },
    async [Symbol.asyncDispose]() {
      socket.destroy();
      await Promise.all([server.stop(), cluster[Symbol.asyncDispose]()]);
    },
  };
}

/** A server that accepts connections and sends nothing, as a host does that has just failed. */
async function withSilentServer(run: (server: Server, addr: string) => Promise<void>) {
  const server = createServer((socket) => socket.on("error", () => {}));
  await new Promise<void>((resolve) => server.listen({ port: 0 }, resolve));
  const address = server.address();
  assert.ok(typeof address === "object" && address !== null);
  try {
    await run(server, `127.0.0.1:${address.port}`);
  } finally {
    server.close();
  }
}
