import assert from "node:assert/strict";
import { NotImplementedError } from "../../../../src/base/errors.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { Meters } from "../../../../src/base/metrics/meters.ts";
import { FakeClock } from "../../../../src/base/testing/fake-clock.ts";
import { until } from "../../../../src/lab/until.ts";
import { CopyCheck } from "../../../../src/manager/etcd/copy-check.ts";
import type { EtcdClient } from "../../../../src/manager/etcd/etcd-client.ts";
import { EtcdDriver } from "../../../../src/manager/etcd/etcd-driver.ts";
import { withEtcd } from "../../../../src/manager/etcd/testing/with-etcd.ts";
import type { StoredObject } from "../../../../src/manager/store/driver.ts";
import { DriverStore } from "../../../../src/manager/store/driver-store.ts";
import { makeNode, makeVolume } from "../../../../src/shared/cluster/testing/factories.ts";
import { test } from "../etcd/simulated.ts";

type Damage = (objects: readonly StoredObject[]) => readonly StoredObject[];

const DAMAGES: Readonly<Record<string, Damage>> = {
  "keeps a removed object": (objects) => [...objects, { kind: "node", object: makeNode() }],
  "lacks an object": (objects) => objects.slice(1),
  "missed an update": (objects) =>
    objects.map(
      (each) => ({ ...each, object: { ...each.object, version: { index: 0 } } }) as StoredObject,
    ),
};

test("only the manager with the wrong copy reloads, also if it leads", () =>
  withEtcd(async ({ client }) => {
    for (const [name, damage] of Object.entries(DAMAGES)) {
      for (const wrong of ["leader", "follower"]) {
        await using managers = await Managers.open(client, { [wrong]: damage });
        await managers.checkAll();
        assert.deepEqual(managers.reloaded, [wrong], `the ${wrong} ${name}`);
        assert.equal(managers.meters.mismatches.value, 1);
      }
    }
  }));

test("right copies are compared during writes, without a read of etcd", () =>
  withEtcd(async ({ client }) => {
    await using managers = await Managers.open(client);
    managers.beforeAnswer = () => managers.write();
    await managers.checkAll();
    assert.equal(managers.meters.comparisons.value, 2);
    assert.deepEqual([managers.reloaded, managers.reads], [[], 0]);
  }));

test("a manager that does not know the call is left out", () =>
  withEtcd(async ({ client }) => {
    await using managers = await Managers.open(client);
    managers.beforeAnswer = () => Promise.reject(new NotImplementedError("unknown call"));
    await managers.checkAll();
    assert.deepEqual(
      [managers.reloaded, managers.reads, managers.meters.comparisons.value],
      [[], 0, 0],
    );
  }));

test("the copies are compared every minute", () =>
  withEtcd(async ({ client }) => {
    await using managers = await Managers.open(client);
    managers.checks.get("follower")?.start();
    const isComparedTwice = () => {
      managers.clock.advance(60_000);
      return managers.meters.comparisons.value >= 2;
    };
    await until(isComparedTwice, { what: "two comparisons" });
  }));

/** A leader and a follower on one etcd. */
class Managers implements AsyncDisposable {
  readonly clock = new FakeClock();
  readonly meters = new Meters();
  readonly checks = new Map<string, CopyCheck>();
  readonly reloaded: string[] = [];
  /** The number of times that a manager has read all of etcd. */
  reads = 0;
  beforeAnswer = async () => {};
  readonly #stores: DriverStore[] = [];

  static async open(
    client: EtcdClient,
    damages: Readonly<Record<string, Damage>> = {},
  ): Promise<Managers> {
    await using first = new Managers();
    await first.#add(client, "leader");
    await first.write();
    const managers = new Managers();
    for (const nodeID of ["leader", "follower"])
      await managers.#add(client, nodeID, damages[nodeID]);
    await managers.write();
    return managers;
  }

  async write(): Promise<void> {
    await this.#stores[0]?.update((tx) => {
      tx.put("node", makeNode());
      tx.put("volume", makeVolume());
    });
  }

  async checkAll(): Promise<void> {
    await Promise.all([...this.checks.values()].map((check) => check.check()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const check of this.checks.values()) await check.stop();
    for (const store of this.#stores) await store.close();
  }

  async #add(
    client: EtcdClient,
    nodeID: string,
    damage: Damage = (objects) => objects,
  ): Promise<void> {
    const components = { clock: this.clock, log: silentLogger };
    const driver = new EtcdDriver({ client, nodeID, isFenced: true });
    const { revision, objects } = await driver.load();
    const store = new DriverStore(
      { ...components, driver },
      { revision, objects: damage(objects) },
      new Map(),
    );
    if (nodeID === "leader") await driver.lead();
    this.#stores.push(store);
    const check = new CopyCheck({
      ...components,
      store,
      meters: this.meters,
      others: () => [...this.checks.keys()].filter((other) => other !== nodeID),
      ask: async (other, from) => {
        await this.beforeAnswer();
        const digest = await (this.checks.get(other) ?? assert.fail()).digest(from);
        await this.beforeAnswer();
        return digest;
      },
      readDigest: () => {
        this.reads += 1;
        return driver.readDigest();
      },
      onWrong: () => this.reloaded.push(nodeID),
    });
    this.checks.set(nodeID, check);
  }
}
