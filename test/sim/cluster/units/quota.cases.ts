import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/base/logger.ts";
import { FakeClock } from "../../../../src/base/testing/fake-clock.ts";
import { until } from "../../../../src/lab/until.ts";
import type { EtcdClient } from "../../../../src/manager/etcd/etcd-client.ts";
import { EtcdDriver } from "../../../../src/manager/etcd/etcd-driver.ts";
import { AlarmRequest_AlarmAction, AlarmType } from "../../../../src/manager/etcd/gen/etcd_pb.ts";
import { Quota } from "../../../../src/manager/etcd/quota.ts";
import { withEtcd } from "../../../../src/manager/etcd/testing/with-etcd.ts";
import { DriverStore } from "../../../../src/manager/store/driver-store.ts";
import { makeConfig, makeTask } from "../../../../src/shared/cluster/testing/factories.ts";
import { test } from "../etcd/simulated.ts";

const MB = 1024 * 1024;

async function open(client: EtcdClient) {
  const components = { clock: new FakeClock(), log: silentLogger };
  const quota = new Quota({ ...components, client, quotaBytes: MB, freeBytes: () => 100 * MB });
  const driver = new EtcdDriver({ client, nodeID: "a", isFenced: false, quota });
  const store = new DriverStore({ ...components, driver }, await driver.load(), new Map());
  const put = (id: string, length?: number) =>
    store.update((tx) => tx.putWritten("config", makeConfig(id, length)));
  /** etcd reports a size only after it has written its database. */
  const checkUntil = (what: string, isDone: () => boolean | Promise<boolean>) =>
    until(() => quota.check().then(isDone), { what });
  const isSmall = async () => (await client.status()).dbSize < MB;
  return { quota, store, put, checkUntil, isSmall, [Symbol.asyncDispose]: () => store.close() };
}

test("a full store refuses new objects until others are removed", () =>
  withEtcd(async ({ client }) => {
    await using opened = await open(client);
    const { quota, store, put, checkUntil, isSmall } = opened;
    await put("large", 2 * MB);
    await checkUntil("the warning", () => quota.warning !== undefined);
    const [refused, task] = [put("new"), store.update((tx) => tx.put("task", makeTask()))];
    await assert.rejects(
      refused,
      /takes 2 MB in etcd, and nothing can be created above 1 MB: remove configs/,
    );
    await task;
    await store.update((tx) => tx.delete("config", "large"));
    await checkUntil("a small file", isSmall);
    assert.equal(quota.warning, undefined);
    await put("new");
  }));

test("a store that is full of earlier values is compacted", () =>
  withEtcd(async ({ client }) => {
    await using opened = await open(client);
    for (let count = 0; count < 20; count++) await opened.put("often", MB / 10);
    await until(async () => !(await opened.isSmall()), { what: "a large file" });
    await opened.checkUntil("a small file", opened.isSmall);
    await opened.put("new");
  }));

test("the alarm of another member is explained, and ends by itself", () =>
  withEtcd(async ({ client }) => {
    await using opened = await open(client);
    await opened.put("old");
    const action = AlarmRequest_AlarmAction.ACTIVATE;
    await client.alarm({ action, memberId: 7n, alarm: AlarmType.NOSPACE });
    await assert.rejects(opened.put("new"), {
      name: "UnavailableError",
      message: /^a manager's etcd has reached its quota, .*: wait a minute/,
    });
    await opened.quota.check();
    await opened.store.update((tx) => tx.delete("config", "old"));
    await opened.put("new");
  }));
