import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { duplexPair, PassThrough } from "node:stream";
import { test } from "node:test";
import { UnavailableError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { until } from "../../lab/until.ts";
import { EtcdMember, peerSocket, peerURL } from "./etcd-member.ts";
import { Relay } from "./relay.ts";
import { memberInit, missingEtcd, withDirectory } from "./testing/with-etcd.ts";

test("etcd's attempts to reach a lost manager cost few connections, and a returned one is reached at once", () =>
  withDirectory(async (runDir) => {
    const clock = new FakeClock();
    let tries = 0;
    let isStopping = false;
    const relay = new Relay({
      nodeID: "a",
      runDir,
      clock,
      log: silentLogger,
      connect: async () => {
        tries += 1;
        if (isStopping) return new PassThrough().destroy();
        throw new UnavailableError("connection refused");
      },
    });
    relay.setPeers(["a", "b"]);
    const attempts = async () => {
      for (let count = 0; count < 10; count++) {
        const socket = connect(join(runDir, peerSocket("b")));
        socket.on("error", () => {});
        socket.write("GET /version HTTP/1.1\r\n\r\n");
        await once(socket, "close");
      }
    };
    try {
      await attempts();
      assert.equal(tries, 1);
      clock.advance(1_000);
      await attempts();
      assert.equal(tries, 2);
      relay.accept(new PassThrough(), "b");
      await attempts();
      assert.equal(tries, 3);
      // A manager that stops closes the connections that it accepts.
      isStopping = true;
      clock.advance(1_000);
      await attempts();
      assert.equal(tries, 4);
    } finally {
      await relay.stop();
    }
  }));

test("a silent connection ends, and one with etcd's heartbeats stays", () =>
  withDirectory(async (runDir) => {
    const clock = new FakeClock();
    const etcd = createServer().listen(join(runDir, peerSocket("a")));
    await once(etcd, "listening");
    const refuse = () => Promise.reject(new UnavailableError("connection refused"));
    const relay = new Relay({ nodeID: "a", runDir, clock, log: silentLogger, connect: refuse });
    const accepted = async () => {
      const [near, far] = duplexPair();
      relay.accept(near, "b");
      const [local] = (await once(etcd, "connection")) as [Socket];
      return { near, far, local: local.resume() };
    };
    try {
      const [silent, beating] = [await accepted(), await accepted()];
      for (let beats = 0; beats < 5; beats++) {
        if (beats <= 2) assert.equal(silent.near.destroyed, false);
        beating.local.write("heartbeat");
        await once(beating.far, "data");
        for (let seconds = 0; seconds < 2; seconds++) clock.advance(1_000);
      }
      assert.deepEqual([silent.near.destroyed, beating.near.destroyed], [true, false]);
    } finally {
      await relay.stop();
      etcd.close();
    }
  }));

test(
  "etcd's probes cost no connection, and its other requests arrive",
  { skip: missingEtcd() },
  () =>
    withDirectory(async (directory) => {
      const init = memberInit(directory, "a");
      const member = new EtcdMember(init);
      const paths: string[] = [];
      const peer = createHttpServer((request, response) => {
        paths.push(request.url?.split("/", 3).join("/") ?? "");
        response.writeHead(404).end();
      });
      const relay = new Relay({
        ...init,
        connect: async () => {
          const [near, far] = duplexPair();
          peer.emit("connection", far);
          return near;
        },
      });
      try {
        member.start({ kind: "new" });
        relay.setPeers(["b"]);
        await member.ready();
        await member.client.addLearner(peerURL("b"));
        // These questions have the same interval as the probes.
        await until(() => paths.filter((path) => path === "/version").length >= 2, {
          what: "two questions for the peer's version",
        });
        assert.ok(paths.includes("/raft/stream"));
        assert.ok(!paths.includes("/raft/probing"));
      } finally {
        await relay.stop();
        await member.stop();
      }
    }),
);
