import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { until } from "../../lab/until.ts";
import { EtcdClient } from "./etcd-client.ts";
import { ALL_KEYS } from "./keys.ts";
import { missingEtcd, withEtcd } from "./testing/with-etcd.ts";

test("a client replaces a connection whose writes are lost", { skip: missingEtcd() }, () =>
  withEtcd(async ({ socketPath }) => {
    const accepted: Socket[] = [];
    const relay = createServer((socket) => {
      accepted.push(socket);
      pipeline(socket, connect(socketPath), socket, () => {});
    });
    await once(relay.listen(`${socketPath}.relay`), "listening");
    const client = new EtcdClient(`${socketPath}.relay`);
    try {
      const watch = client.watch(ALL_KEYS.key, ALL_KEYS.rangeEnd, 1n);
      let hasWatchEnded = false;
      watch.on("error", () => (hasWatchEnded = true));
      await once(watch, "data");
      accepted[0]?.unpipe().resume();
      await assert.rejects(client.status(500), /DeadlineExceeded/);

      await until(() => hasWatchEnded, { what: "the watch to end", timeoutMs: 45_000 });
      assert.notEqual((await client.status()).leader, 0n);
      assert.equal(accepted.length, 2);
    } finally {
      client.close();
      for (const socket of accepted) socket.destroy();
      relay.close();
    }
  }),
);
