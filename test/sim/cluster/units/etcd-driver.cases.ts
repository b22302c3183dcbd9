import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { UnavailableError } from "../../../../src/base/errors.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { FakeClock } from "../../../../src/base/testing/fake-clock.ts";
import { until } from "../../../../src/lab/until.ts";
import { EtcdClient } from "../../../../src/manager/etcd/etcd-client.ts";
import { EtcdDriver, type EtcdDriverInit } from "../../../../src/manager/etcd/etcd-driver.ts";
import { bytesOf, textOf } from "../../../../src/manager/etcd/keys.ts";
import { withDirectory, withEtcd } from "../../../../src/manager/etcd/testing/with-etcd.ts";
import { DriverStore } from "../../../../src/manager/store/driver-store.ts";
import { SqliteDriver } from "../../../../src/manager/store/sqlite-driver.ts";
import type { StoreEvent } from "../../../../src/manager/store/store.ts";
import { MissingKeyError } from "../../../../src/manager/store/store-keys.ts";
import { storeContract } from "../../../../src/manager/store/testing/store-contract.ts";
import { PLAIN_VALUES, type ValueCodec } from "../../../../src/manager/store/value-codec.ts";
import { makeNode, makeVolume } from "../../../../src/shared/cluster/testing/factories.ts";
import { simulated, test } from "../etcd/simulated.ts";

async function open(
  client: EtcdClient,
  init: Partial<EtcdDriverInit> = {},
): Promise<{ readonly store: DriverStore; readonly driver: EtcdDriver }> {
  const driver = new EtcdDriver({ client, nodeID: "a", isFenced: false, ...init });
  const stored = await driver.load();
  const components = { driver, clock: new FakeClock(), log: silentLogger };
  return { driver, store: new DriverStore(components, stored, await driver.readSecrets()) };
}

storeContract("etcd", (run) =>
  simulated(() =>
    withEtcd(async ({ client }) => {
      const clock = new FakeClock();
      const opened = async () => {
        const driver = new EtcdDriver({ client, nodeID: "a", isFenced: false });
        const stored = await driver.load();
        const components = { driver, clock, log: silentLogger };
        return new DriverStore(components, stored, await driver.readSecrets());
      };
      let store = await opened();
      await run({
        store,
        clock,
        reopen: async () => {
          await store.close();
          store = await opened();
          return store;
        },
      });
      await store.close();
    }),
  ),
);

test("objects of later kinds have keys that earlier versions ignore", () =>
  withEtcd(async ({ client }) => {
    const { store } = await open(client);
    await store.update((tx) => {
      tx.put("node", makeNode({ id: "n1" }));
      tx.put("volume", makeVolume({ id: "v1" }));
    });
    await store.close();
    const { kvs } = await client.range({ key: bytesOf("w/o/"), rangeEnd: bytesOf("w/o0") });
    assert.deepEqual(
      kvs.map(({ key }) => textOf(key)),
      ["w/o/node/n1"],
    );
    const { store: again } = await open(client);
    assert.equal(again.view().get("volume", "v1")?.spec.name, "data");
    await again.close();
  }));

test("two stores on one etcd lose no increment", () =>
  withEtcd(async ({ client }) => {
    const stores = [(await open(client)).store, (await open(client)).store];
    await stores[0]?.update((tx) => tx.put("node", makeNode({ id: "n1", index: 0 })));
    let done = 0;
    const increment = async (store: DriverStore) => {
      await store.update((tx) => {
        const node = tx.get("node", "n1");
        if (node === undefined) throw new UnavailableError("not here yet");
        tx.put("node", { ...node, index: (node.index ?? 0) + 1 });
      });
      done += 1;
    };
    const all = stores.flatMap((store) => Array.from({ length: 50 }, () => increment(store)));
    await Promise.allSettled(all);
    assert.ok(done >= 50);
    const { store: last } = await open(client);
    assert.equal(last.view().get("node", "n1")?.index, done);
    for (const store of [...stores, last]) await store.close();
  }));

test("a store moves from SQLite to etcd while it is written to, and loses nothing", () =>
  withEtcd(async ({ client }) =>
    withDirectory(async (directory) => {
      const sqlite = new SqliteDriver(directory);
      const components = { driver: sqlite, clock: new FakeClock(), log: silentLogger };
      const store = new DriverStore(components, await sqlite.load(), await sqlite.readSecrets());
      await store.secrets.set("ca-key", "one");
      const ids = Array.from({ length: 300 }, (_, at) => `n${at}`);
      const writing = (async () => {
        for (const id of ids) {
          await put(store, id);
          if (id.endsWith("7")) await store.update((tx) => tx.delete("node", id));
        }
      })();
      await until(() => nodesIn(store).length > 50, { what: "50 nodes" });
      const next = new EtcdDriver({ client, nodeID: "a", isFenced: true });
      let moves = 0;
      await store.moveTo(next, () => void (moves += 1));
      await writing;
      await store.secrets.set("other", "two");
      assert.equal(moves, 1);
      const { store: copy, driver } = await open(client);
      assert.deepEqual(nodesIn(copy), ids.filter((id) => !id.endsWith("7")).sort());
      assert.equal(copy.view().revision, store.view().revision);
      assert.equal(
        copy.view().get("node", "n5")?.version.index,
        store.view().get("node", "n5")?.version.index,
      );
      assert.equal(copy.secrets.get("ca-key"), "one");
      assert.equal(copy.secrets.get("other"), "two");
      assert.equal(driver.leader, "a");
      for (const each of [copy, store]) await each.close();
    }),
  ));

test("a commit that etcd never got is not kept in memory", () =>
  withEtcd(async ({ client }) => {
    let isAway = true;
    const losing = new Proxy(client, {
      get(target, name) {
        const value: unknown = Reflect.get(target, name);
        if (name === "txn" && isAway) return () => Promise.reject(new UnavailableError("away"));
        return typeof value === "function" ? value.bind(target) : value;
      },
    });
    const { store, driver } = await open(losing);
    const lost = await (async () => {
      const object = makeNode({ id: "n1" });
      const event = { revision: 1, changes: [{ action: "create", kind: "node", object }] } as const;
      await assert.rejects(driver.commit([event], 0), UnavailableError);
      return new WeakRef(event);
    })();
    isAway = false;
    await put(store, "n2");
    await until(() => driver.newest === 1, { what: "the first revision" });
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc") as () => void;
    const isCollected = () => {
      collect();
      return lost.deref() === undefined;
    };
    await until(isCollected, { what: "the lost event to be collected" });
    await store.close();
  }));

test("a manager that no longer leads writes nothing", () =>
  withEtcd(async ({ client }) => {
    const [a, b] = [
      await open(client, { nodeID: "a", isFenced: true }),
      await open(client, { nodeID: "b", isFenced: true }),
    ];
    await assert.rejects(put(a.store, "n0"), { name: "NotLeaderError" });
    await a.driver.lead();
    await put(a.store, "n1");
    await b.driver.lead();
    await assert.rejects(put(a.store, "n2"), { name: "NotLeaderError" });
    await assert.rejects(a.driver.writeSecret("ca-key", "x"), { name: "NotLeaderError" });
    await put(b.store, "n3");
    assert.deepEqual(nodesIn(b.store), ["n1", "n3"]);
    await until(() => nodesIn(a.store).length === 2, { what: "both nodes" });
    assert.equal(a.driver.leader, "b");
    await b.driver.writeSecret("ca-key", "of b");
    await until(() => a.driver.secretNow("ca-key") === "of b", {
      what: "the other manager's secret",
    });
    for (const { store } of [a, b]) await store.close();
  }));

test("a secret does not count as written if another manager takes the lead during the write", () =>
  withEtcd(async ({ client }) => {
    const b = await open(client, { nodeID: "b", isFenced: true });
    let beforeWrite = async () => {};
    const overtaken = new Proxy(client, {
      get(target, name) {
        if (name !== "txn") {
          const value: unknown = Reflect.get(target, name);
          return typeof value === "function" ? value.bind(target) : value;
        }
        return async (...args: Parameters<EtcdClient["txn"]>) => {
          await beforeWrite();
          return await target.txn(...args);
        };
      },
    });
    const a = await open(overtaken, { nodeID: "a", isFenced: true });
    try {
      await a.driver.lead();
      await a.store.secrets.set("ca-key", "first");
      beforeWrite = () => b.driver.lead();
      await assert.rejects(a.store.secrets.set("ca-key", "second"), { name: "NotLeaderError" });
      for (const { store } of [a, b]) assert.equal(store.secrets.get("ca-key"), "first");
    } finally {
      for (const { store } of [a, b]) await store.close();
    }
  }));

test("a commit whose answer is lost counts once, also when others have written since", () =>
  withEtcd(async ({ client }) => {
    const other = (await open(client)).store;
    let lost = 0;
    const losing = new Proxy(client, {
      get(target, name) {
        if (name !== "txn") {
          const value: unknown = Reflect.get(target, name);
          return typeof value === "function" ? value.bind(target) : value;
        }
        return async (...args: Parameters<EtcdClient["txn"]>) => {
          const answer = await target.txn(...args);
          if (lost > 0) return answer;
          lost += 1;
          await until(() => nodesIn(other).includes("n1"), { what: "the node" });
          await put(other, "n2");
          throw new UnavailableError("the answer was lost");
        };
      },
    });
    const { store } = await open(losing);
    await put(store, "n1");
    await until(() => nodesIn(other).includes("n2"), { what: "the other store's write" });
    await put(store, "n3");
    assert.equal(lost, 1);
    assert.equal(store.view().revision, 3);
    assert.deepEqual(nodesIn(store), ["n1", "n2", "n3"]);
    for (const each of [store, other]) await each.close();
  }));

test("changes whose earlier values are compacted reach the store as they were made", () =>
  withEtcd(async ({ client }) => {
    const { store: writer } = await open(client);
    for (const id of ["changed", "removed"]) await put(writer, id);
    const follower = await openCutOff(client);
    const [made, received]: [StoreEvent[], StoreEvent[]] = [[], []];
    writer.subscribe((event) => made.push(event));
    follower.store.subscribe((event) => received.push(event));
    await writer.update((tx) => {
      tx.put("node", makeNode({ id: "changed", index: 7 }));
      tx.delete("node", "removed");
      tx.put("node", makeNode({ id: "new" }));
    });
    await client.compact((await client.status()).header?.revision ?? 0n);
    follower.reconnect();
    try {
      await until(() => received.length > 0, { what: "the missed event" });
      assert.deepEqual(received, made);
      assert.deepEqual(nodesIn(follower.store), ["changed", "new"]);
    } finally {
      for (const each of [writer, follower.store]) await each.close();
    }
  }));

test("a store applies no event after one that it could not decrypt", () =>
  withEtcd(async ({ client }) => {
    const { store: writer } = await open(client);
    const codec: ValueCodec = {
      ...PLAIN_VALUES,
      open(text, name) {
        if (name.endsWith("/unreadable")) throw new MissingKeyError(name);
        return text;
      },
    };
    const reasons: string[] = [];
    const follower = await open(client, { codec, onStale: (reason) => reasons.push(reason) });
    const other = await open(client);
    try {
      await put(writer, "unreadable");
      await until(() => reasons.length > 0, { what: "the request to reload" });
      await put(writer, "later");
      await until(() => nodesIn(other.store).includes("later"), { what: "the later node" });
      await client.status();
      assert.equal(follower.driver.newest, 0);
      assert.equal(reasons.length, 1);
    } finally {
      for (const each of [writer, follower.store, other.store]) await each.close();
    }
  }));

test("a store that missed more than one message holds is opened again", () =>
  withEtcd(async ({ client, socketPath }) => {
    const narrow = new EtcdClient(socketPath, 10_000);
    const reasons: string[] = [];
    const follower = await openCutOff(narrow, { onStale: (reason) => reasons.push(reason) });
    const { store: writer } = await open(client);
    try {
      for (let count = 0; count < 50; count++) await put(writer, `n${count}`);
      follower.reconnect();
      await until(() => reasons.length > 0, { what: "the request to reload" });
      assert.deepEqual(reasons, ["it missed more changes than one message holds"]);
    } finally {
      for (const each of [writer, follower.store]) await each.close();
      narrow.close();
    }
  }));

/** Opens a store whose watch fails until `reconnect` is called. */
async function openCutOff(client: EtcdClient, init: Partial<EtcdDriverInit> = {}) {
  const away = new EtcdClient("/nonexistent");
  let watched = away;
  const cutOff = new Proxy(client, {
    get(target, name) {
      const owner = name === "watch" ? watched : target;
      const value: unknown = Reflect.get(owner, name);
      return typeof value === "function" ? value.bind(owner) : value;
    },
  });
  const reconnect = () => {
    watched = client;
    away.close();
  };
  return { ...(await open(cutOff, init)), reconnect };
}

function put(store: DriverStore, id: string): Promise<void> {
  return store.update((tx) => tx.put("node", makeNode({ id })));
}

function nodesIn(store: DriverStore): string[] {
  return store
    .view()
    .list("node")
    .map(({ id }) => id)
    .sort();
}
