import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../base/clock.ts";
import { silentLogger } from "../../base/logger.ts";
import { makeConfig } from "../../shared/cluster/testing/factories.ts";
import { DriverStore } from "../store/driver-store.ts";
import { EtcdDriver } from "./etcd-driver.ts";
import { CATCH_UP_ENTRIES, SNAPSHOT_ENTRIES } from "./etcd-member.ts";
import { HistoryTrimmer } from "./history-trimmer.ts";
import { HEAD_KEY } from "./keys.ts";
import { missingEtcd, withEtcd } from "./testing/with-etcd.ts";

test("large writes leave etcd's log and its history", { skip: missingEtcd() }, () =>
  withEtcd(async ({ client }) => {
    const components = { clock: systemClock, log: silentLogger };
    const trimmer = new HistoryTrimmer({ ...components, client, writtenBytesMax: 10_000 });
    const onCommit = trimmer.noteCommit.bind(trimmer);
    const driver = new EtcdDriver({ client, nodeID: "a", isFenced: false, onCommit });
    const store = new DriverStore({ ...components, driver }, await driver.load(), new Map());
    const write = async (bytes: number) => {
      const before = await client.status();
      await store.update((tx) => tx.putWritten("config", makeConfig("page", bytes)));
      await trimmer.idle();
      const { raftIndex, header } = await client.status();
      return { entries: raftIndex - before.raftIndex, revision: header?.revision ?? 0n };
    };
    try {
      const small = await write(6_000);
      assert.ok(small.entries < 10, "a small write costs no trim");
      const due = await write(6_000);
      assert.ok(due.entries > CATCH_UP_ENTRIES + SNAPSHOT_ENTRIES);
      await client.range({ key: HEAD_KEY, revision: small.revision });
      await write(12_000);
      await client.range({ key: HEAD_KEY, revision: due.revision });
      await assert.rejects(client.range({ key: HEAD_KEY, revision: small.revision }), /compacted/);
    } finally {
      await trimmer.stop();
      await store.close();
    }
  }),
);
