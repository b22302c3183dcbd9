/** `test/chaos/large-store.test.ts` has 500 MB and real daemons. These tests measure the messages instead. */
import assert from "node:assert/strict";
import { SealingKey } from "../../../../src/base/data/sealing-key.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { FakeClock } from "../../../../src/base/testing/fake-clock.ts";
import { EtcdClient } from "../../../../src/manager/etcd/etcd-client.ts";
import { EtcdDriver } from "../../../../src/manager/etcd/etcd-driver.ts";
import { bytesOf, OBJECT_KEYS, put, textOf } from "../../../../src/manager/etcd/keys.ts";
import { pagesOf } from "../../../../src/manager/etcd/pages.ts";
import { withEtcd } from "../../../../src/manager/etcd/testing/with-etcd.ts";
import { BATCH_BYTES } from "../../../../src/manager/store/batches.ts";
import { DriverStore } from "../../../../src/manager/store/driver-store.ts";
import { MemoryDriver } from "../../../../src/manager/store/testing/memory-driver.ts";
import { PLAIN_VALUES, type ValueCodec } from "../../../../src/manager/store/value-codec.ts";
import { makeConfig, makeNode } from "../../../../src/shared/cluster/testing/factories.ts";
import { test } from "../etcd/simulated.ts";

const MB = 1024 * 1024;
const components = { clock: new FakeClock(), log: silentLogger };

test("a store is moved, written, encrypted and read in messages of a few MB", () =>
  withEtcd(async (member) => {
    const client = new MeasuringClient(member.socketPath);
    const memory = new MemoryDriver();
    const store = new DriverStore({ ...components, driver: memory }, memory.state, new Map());
    const create = (id: string) => store.update((tx) => tx.put("config", makeConfig(id, MB)));
    const ten = (prefix: string) => Array.from({ length: 10 }, (_, at) => `${prefix}${at}`);
    const codec = { ...PLAIN_VALUES };
    try {
      await Promise.all(ten("moved").map(create));
      await store.moveTo(new EtcdDriver({ client, nodeID: "a", isFenced: true, codec }), () => {});
      await Promise.all(ten("written").map(create));
      Object.assign(codec, sealing());
      await store.reseal();
      const onlySealed = { ...codec, open: (text: string, name: string) => KEY.open(text, name) };
      const reader = new EtcdDriver({ client, nodeID: "b", isFenced: true, codec: onlySealed });
      const { objects } = await reader.load();
      await reader.close();
      assert.deepEqual(objects.map(({ object }) => object.id).sort(), [
        ...ten("moved"),
        ...ten("written"),
      ]);
      assert.ok(client.largestBytes < 2 * BATCH_BYTES, `${client.largestBytes} bytes`);
    } finally {
      await store.close();
      client.close();
    }
  }));

test("a transaction that etcd cannot take is refused alone", () =>
  withEtcd(async ({ client }) => {
    const driver = new EtcdDriver({ client, nodeID: "a", isFenced: false });
    const store = new DriverStore({ ...components, driver }, await driver.load(), new Map());
    const small = store.update((tx) => tx.put("node", makeNode({ id: "n1" })));
    const large = store.update((tx) => tx.put("config", makeConfig("large", 70 * MB)));
    const refused = assert.rejects(large, /has 71 MB, and several managers can store 32 MB/);
    await Promise.allSettled([small, refused]);
    await store.close();
    await refused;
    await small;
  }));

test("pages have each key once, also where large values follow small ones", () =>
  withEtcd(async (member) => {
    const sizes = {
      "w/o/a/": [3],
      "w/o/b/": [...Array<number>(30).fill(1), 6_000, 6_000, 1],
      "w/p/c/": [1, 1],
    };
    const values = Object.entries(sizes).flatMap(([prefix, lengths]) =>
      lengths.map((length, at) => [`${prefix}${100 + at}`, "x".repeat(length)] as const),
    );
    const outside = put(bytesOf("w/s/ca"), "key");
    await member.client.txn({ success: [...values.map((each) => put(...each)), outside] });
    const narrow = new EtcdClient(member.socketPath, 10_000);
    const read: (readonly [string, string])[] = [];
    try {
      for await (const page of pagesOf(narrow, OBJECT_KEYS)) {
        read.push(...page.map(({ key, value }) => [textOf(key), textOf(value)] as const));
      }
    } finally {
      narrow.close();
    }
    assert.deepEqual(read, values);
  }));

const KEY = SealingKey.generate();

function sealing(): ValueCodec {
  return {
    seal: (text, name) => KEY.seal(text, name),
    open: (text, name) => (text.startsWith("{") ? text : KEY.open(text, name)),
    isCurrent: (text) => !text.startsWith("{"),
  };
}

class MeasuringClient extends EtcdClient {
  /** The values in the largest request or answer. */
  largestBytes = 0;

  override txn(...args: Parameters<EtcdClient["txn"]>) {
    const sizes = (args[0].success ?? []).map(({ request }) =>
      request?.case === "requestPut" ? (request.value.value?.length ?? 0) : 0,
    );
    const bytes = sizes.reduce((sum, size) => sum + size, 0);
    this.largestBytes = Math.max(this.largestBytes, bytes);
    return super.txn(...args);
  }

  override async range(...args: Parameters<EtcdClient["range"]>) {
    const answer = await super.range(...args);
    const bytes = answer.kvs.reduce((sum, { value }) => sum + value.length, 0);
    this.largestBytes = Math.max(this.largestBytes, bytes);
    return answer;
  }
}
