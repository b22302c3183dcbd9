import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { duplexPair, PassThrough } from "node:stream";
import { test } from "node:test";
import { UnavailableError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { peerSocket } from "./etcd-member.ts";
import { Relay } from "./relay.ts";
import { withDirectory } from "./testing/with-etcd.ts";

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
