import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { type TestContext, test } from "node:test";
import { silentLogger } from "../../base/logger.ts";
import { systemRandom } from "../../base/random.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { StoreBackendFile } from "../../manager/etcd/store-backend-file.ts";
import { openStore, storeDirectory } from "../../manager/store/open-store.ts";
import { storeFile } from "../../manager/store/sqlite-driver.ts";
import { StoreKeys } from "../../manager/store/store-keys.ts";
import { makeCluster, makeService } from "../../shared/cluster/testing/factories.ts";
import { createCluster } from "../life/new-cluster.ts";
import { SavedStateFile } from "../life/saved-state.ts";
import { ClusterLock } from "../manager/cluster-lock.ts";
import { LoopbackCluster } from "../testing/loopback-cluster.ts";
import { repairCluster } from "./repair-cluster.ts";

const components = { clock: pacedClock, random: systemRandom, log: silentLogger };

test("a manager whose own node was damaged is in its store again, with all other objects", async (t) => {
  const { dataDir, nodeID } = await manager(t);
  const database = new DatabaseSync(storeFile(storeDirectory(dataDir)));
  database.exec("UPDATE objects SET json = '{' WHERE kind = 'node'");
  database.close();
  const repair = await repairCluster({ dataDir, ...components, unlockKey });
  assert.partialDeepStrictEqual(repair, { lost: [`node ${nodeID}`] });
  const store = await openStore({ dataDir, ...components });
  const node = store.view().get("node", nodeID);
  assert.equal(node?.managerStatus?.addr, "192.0.2.7:2377");
  assert.equal(store.view().list("service").length, 1);
  await store.close();
  assert.equal(await repairCluster({ dataDir, ...components, unlockKey }), undefined);
});

test("a damaged store with autolock is repaired with the unlock key", async (t) => {
  const { dataDir, nodeID } = await manager(t);
  const directory = storeDirectory(dataDir);
  const store = await openStore({ dataDir, ...components });
  assert.ok(store.keys);
  const lock = new ClusterLock({
    ...components,
    store,
    keys: store.keys,
    isReplicated: () => false,
    others: () => [],
    exchange: async (_, keys) => keys,
  });
  await store.update((tx) => {
    for (const cluster of tx.list("cluster")) {
      const encryptionConfig = { autoLockManagers: true };
      tx.put("cluster", { ...cluster, spec: { ...cluster.spec, encryptionConfig } });
    }
  });
  await lock.apply();
  const key = store.keys.shared.unlockKey;
  await store.close();
  const database = new DatabaseSync(storeFile(directory));
  database.exec("UPDATE objects SET json = substr(json, 1, 99) WHERE kind = 'node'");
  database.close();
  const repair = await repairCluster({ dataDir, ...components, unlockKey: async () => key });
  assert.partialDeepStrictEqual(repair, { lost: [`node ${nodeID}`] });
  const keys = StoreKeys.load(directory, key);
  const repaired = await openStore({ dataDir, ...components, keys });
  assert.equal(repaired.view().list("service").length, 1);
  assert.ok(repaired.secrets.get("ca-key"));
  await repaired.close();
});

test("one of several managers keeps its state while the others have no quorum", async (t) => {
  const { dataDir, nodeID } = await manager(t);
  await using other = await LoopbackCluster.start();
  new StoreBackendFile(storeDirectory(dataDir)).write({ [nodeID]: "", b: other.addr });
  await assert.rejects(
    repairCluster({ dataDir, ...components, unlockKey }),
    /is one of several managers.*all 2 managers, and 0 answer/,
  );
});

const unlockKey = () => assert.fail("this cluster has no unlock key");

async function manager(t: TestContext) {
  const dataDir = mkdtempSync(join(tmpdir(), "weft-repair-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const { store, certificates } = await createCluster(components, {
    listenAddr: "",
    advertiseAddr: "192.0.2.7:2377",
    dataPathAddr: "",
    dataPathPort: 4789,
    defaultAddrPool: [],
    subnetSize: 24,
    forceNewCluster: false,
    availability: "active",
    spec: makeCluster().spec,
    dataDir,
    hostRoutes: [],
    hasIPv6: false,
    canEncrypt: false,
  });
  await store.update((tx) => tx.put("service", makeService({ name: "web" })));
  await store.close();
  const { nodeID } = certificates.identity;
  new SavedStateFile(dataDir).write({
    nodeID,
    role: "manager",
    managers: ["127.0.0.1:2377"],
    listenAddr: "0.0.0.0:2377",
    advertiseAddr: "192.0.2.7:2377",
  });
  return { dataDir, nodeID };
}
