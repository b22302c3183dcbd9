import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../base/clock.ts";
import { silentLogger } from "../../base/logger.ts";
import { AutomaticCopies, copiesIn } from "../../manager/store/automatic-copies.ts";
import type { DriverStore } from "../../manager/store/driver-store.ts";
import { openStore, storeDirectory } from "../../manager/store/open-store.ts";
import { salvage } from "../../manager/store/salvage.ts";
import { storeFile } from "../../manager/store/sqlite-driver.ts";
import { type SharedKeys, StoreKeys } from "../../manager/store/store-keys.ts";
import { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { makeCluster, makeNode } from "../../shared/cluster/testing/factories.ts";
import { LoopbackCluster } from "../testing/loopback-cluster.ts";
import { ClusterLock, nextStep } from "./cluster-lock.ts";

const components = { clock: systemClock, log: silentLogger };
const SECRET = "the-node-of-this-test";
const CA_KEY = "the-private-key-of-this-test";

test("autolock encrypts the whole store, and a restart needs the unlock key", () =>
  withStore(async (dataDir, store) => {
    await setAutolock(store, true);
    const lock = lockOf(store);
    await lock.apply();
    const { unlockKey = "" } = store.keys?.shared ?? {};
    assert.match(unlockKey, /^SWMKEY-1-[A-Za-z0-9+/]{43}$/);
    await store.close();
    assert.ok(!isReadable(dataDir), "a value is readable on the disk");
    await assert.rejects(openStore({ dataDir, ...components }), { name: "SwarmLockedError" });
    const directory = storeDirectory(dataDir);
    assert.throws(() => StoreKeys.load(directory, "x"), { message: "invalid key string" });
    for (const wrong of ["SWMKEY-1-abc", `SWMKEY-1-${"A".repeat(43)}`]) {
      assert.throws(() => StoreKeys.load(directory, wrong), {
        name: "UnauthorizedError",
        message: "swarm could not be unlocked: invalid key provided",
      });
    }
    const again = await openStore({
      dataDir,
      ...components,
      keys: StoreKeys.load(directory, unlockKey),
    });
    assert.equal(again.view().get("node", SECRET)?.id, SECRET);
    assert.equal(again.secrets.get("ca-key"), CA_KEY);

    await lockOf(again).apply(true);
    assert.throws(() => StoreKeys.load(directory, unlockKey), /invalid key provided/);

    await setAutolock(again, false);
    await lockOf(again).apply();
    await again.close();
    // As a version without autolock reads it.
    assert.ok(!readdirSync(directory).includes("keys.json"));
    assert.ok(isReadable(dataDir));
    const open = await openStore({ dataDir, ...components });
    assert.equal(open.secrets.get("ca-key"), CA_KEY);
    await open.close();
  }));

test("a lock that was interrupted at any step is completed by the next leader", () =>
  withStore(async (dataDir, store) => {
    const settings = { isLocking: true, isReplicated: false };
    await setAutolock(store, true);
    const { keys } = store;
    assert.ok(keys);
    let steps = 0;
    for (;;) {
      const step = nextStep(keys.shared, settings);
      if (step === undefined) break;
      steps++;
      // The step is stored, and the daemon ends.
      if (step.kind === "reseal") await store.reseal();
      keys.change(step.keys);
      await store.update((tx) => tx.put("node", makeNode({ id: `step-${steps}` })));
      const directory = storeDirectory(dataDir);
      const loaded = StoreKeys.load(directory, keys.shared.unlockKey);
      assert.deepEqual(loaded.shared, keys.shared);
    }
    assert.equal(steps, 3);
    await store.close();
    const loaded = StoreKeys.load(storeDirectory(dataDir), keys.shared.unlockKey);
    const again = await openStore({ dataDir, ...components, keys: loaded });
    assert.equal(again.view().list("node").length, 1 + steps);
    await again.close();
  }));

for (const lastStep of [1, 2, 3]) {
  test(`a manager that crashes after step ${lastStep} of a rotation completes it at its next start`, () =>
    withStore(async (dataDir, store) => {
      await using cluster = await LoopbackCluster.start();
      const { certificates } = cluster;
      const keys = store.keys ?? assert.fail();
      await setAutolock(store, true);
      await lockOf(store).apply();
      certificates.protect(keys.nodeKey);
      const before = keys.shared;
      keys.onChanged(() => {
        if (keys.shared.version === before.version + lastStep) throw new Error("crash");
      });
      await assert.rejects(lockOf(store).apply(true), /crash/);
      await store.close();

      const loaded = StoreKeys.load(storeDirectory(dataDir), keys.shared.unlockKey);
      const own = NodeCertificates.load(
        certificates.directory,
        loaded.nodeKey,
        loaded.earlierNodeKeys,
      );
      assert.deepEqual(own?.material, certificates.material);
      const again = await openStore({ dataDir, ...components, keys: loaded });
      await lockOf(again).apply();
      await again.close();
      assert.equal(loaded.shared.keys.length, 1);
      assert.notDeepEqual(loaded.shared.keys, before.keys);
      assertOpens(storeDirectory(dataDir), loaded.shared);
    }));
}

test("after a rotation, a repair finds a daily copy that the new keys open", () =>
  withStore(async (dataDir, store) => {
    const [directory, keys] = [storeDirectory(dataDir), store.keys ?? assert.fail()];
    await setAutolock(store, true);
    await lockOf(store).apply();
    await store.copyTo(join(directory, "copies", new Date().toISOString()));
    const copies = new AutomaticCopies({ ...components, store }, directory);
    keys.onChanged(() => copies.followKeys(keys));
    await lockOf(store).apply(true);
    await copies.stop();
    const [copy = "", ...more] = copiesIn(directory);
    assert.deepEqual(more, []);
    assertOpens(copy, keys.shared);
  }));

test("no value is encrypted with a key that most managers do not have", () =>
  withStore(async (dataDir, store) => {
    await setAutolock(store, true);
    const others = new Map(["b", "c"].map((id) => [id, new StoreKeys(join(dataDir, id))] as const));
    const cutOff = new Set(["b", "c"]);
    const lock = lockOf(store, {
      others: () => [...others.keys()],
      exchange: async (nodeID, shared) => {
        if (cutOff.has(nodeID)) throw new Error("cut off");
        others.get(nodeID)?.accept(shared);
        return others.get(nodeID)?.shared ?? shared;
      },
    });
    await assert.rejects(lock.apply(), /most managers do not have the cluster's present keys/);
    assert.equal(store.keys?.shared.current, "");
    cutOff.delete("b");
    await lock.apply();
    assert.deepEqual(others.get("b")?.shared, store.keys?.shared);
    // A manager that returns gets them, whoever calls first.
    cutOff.clear();
    await lock.apply();
    assert.deepEqual(others.get("c")?.shared, store.keys?.shared);
  }));

function assertOpens(directory: string, keys: SharedKeys): void {
  const content = salvage(storeFile(directory), new StoreKeys(directory, keys));
  assert.deepEqual([content?.damaged, content?.secrets.get("ca-key")], [[], CA_KEY]);
}

function lockOf(
  store: DriverStore,
  managers: {
    readonly others: () => readonly string[];
    readonly exchange: (nodeID: string, keys: SharedKeys) => Promise<SharedKeys>;
  } = { others: () => [], exchange: async (_, keys) => keys },
): ClusterLock {
  const { keys } = store;
  assert.ok(keys);
  return new ClusterLock({ ...components, ...managers, store, keys, isReplicated: () => false });
}

async function setAutolock(store: DriverStore, autoLockManagers: boolean): Promise<void> {
  const cluster = store.view().list("cluster")[0] ?? makeCluster();
  const spec = { ...cluster.spec, encryptionConfig: { autoLockManagers } };
  await store.update((tx) => tx.put("cluster", { ...cluster, spec }));
}

function isReadable(dataDir: string): boolean {
  const directory = storeDirectory(dataDir);
  const files = readdirSync(directory, { withFileTypes: true }).filter((file) => file.isFile());
  // The ID itself is a column of the table.
  const values = [`"${SECRET}"`, CA_KEY];
  return files.some(({ name }) => {
    const content = readFileSync(join(directory, name));
    return values.some((value) => content.includes(value));
  });
}

async function withStore(
  work: (dataDir: string, store: DriverStore) => Promise<void>,
): Promise<void> {
  const dataDir = mkdtempSync(join(tmpdir(), "weft-lock-"));
  try {
    const store = await openStore({ dataDir, ...components });
    await store.secrets.set("ca-key", CA_KEY);
    await store.update((tx) => tx.put("node", makeNode({ id: SECRET })));
    await work(dataDir, store);
    await store.close();
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
}
