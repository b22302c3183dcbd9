import assert from "node:assert/strict";
import { test } from "node:test";
import type { ConfigID, SecretID } from "../../../base/ids.ts";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { CHANGES_PER_PASS } from "../../../base/time-budget.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";
import { makeConfig, makeVolume } from "../../../shared/cluster/testing/factories.ts";
import { asOldVersion } from "../../store/queries/payload-versions.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { SimulatedCluster } from "../testing/simulated-cluster.ts";
import { PayloadReaper } from "./payload-reaper.ts";

function using(id: string) {
  const configs = [{ configID: id as ConfigID, configName: "site" }];
  return (spec: ServiceSpec): ServiceSpec => {
    const { taskTemplate } = spec;
    const containerSpec = { ...taskTemplate.containerSpec, configs };
    return { ...spec, taskTemplate: { ...taskTemplate, containerSpec } };
  };
}

function versionOfSite(id: string) {
  const config = makeConfig(id);
  return { ...config, spec: { ...config.spec, name: "site" } };
}

/** A service runs with the old version "one". The current version is "two". */
async function withOldVersion(): Promise<SimulatedCluster> {
  const cluster = await SimulatedCluster.of(["n1"]);
  await cluster.store.update((tx) => tx.put("config", versionOfSite("one")));
  await cluster.createService({ id: "web" });
  await cluster.updateService("web", using("one"));
  await cluster.advance(60_000);
  await cluster.store.update((tx) => {
    tx.put("config", asOldVersion(versionOfSite("one")));
    tx.put("config", versionOfSite("two"));
  });
  return cluster;
}

async function configsOf(cluster: SimulatedCluster): Promise<readonly string[]> {
  await cluster.settle();
  return (await cluster.advance(60_000))
    .list("config")
    .map(({ id }) => id)
    .sort();
}

test("an old version stays while a spec or a previous spec refers to it", async () => {
  await using cluster = await withOldVersion();
  assert.deepEqual(await configsOf(cluster), ["one", "two"]);
  await cluster.updateService("web", using("two"));
  assert.deepEqual(await configsOf(cluster), ["one", "two"]);
  await cluster.updateService("web", using("two"));
  assert.deepEqual(await configsOf(cluster), ["two"]);
});

for (const [what, leave] of Object.entries({
  "has left it": async (cluster: SimulatedCluster) => {
    await cluster.updateService("web", using("two"));
    // As after an automatic rollback. Another update would keep it, because "two" has never run.
    await cluster.store.update((tx) => {
      const { previousSpec: _one, ...service } = tx.get("service", "web") ?? assert.fail();
      tx.put("service", service);
    });
  },
  "was removed": (cluster: SimulatedCluster) =>
    cluster.store.update((tx) => tx.delete("service", "web")),
})) {
  test(`an old version stays until the last task of a service that ${what} is over`, async () => {
    await using cluster = await withOldVersion();
    cluster.slow.add("n1");
    await leave(cluster);
    assert.deepEqual(await configsOf(cluster), ["one", "two"]);
    cluster.slow.clear();
    assert.deepEqual(await configsOf(cluster), ["two"]);
  });
}

test("an old version of a secret stays while a volume refers to it", async () => {
  await using cluster = await SimulatedCluster.of(["n1"]);
  const id = "key" as SecretID;
  await cluster.store.update((tx) => {
    tx.put("secret", asOldVersion({ ...makeConfig(id), id }));
    tx.put("volume", makeVolume({ id: "data", spec: { secrets: [{ key: "k", secret: id }] } }));
  });
  assert.equal((await cluster.settle()).list("secret").length, 1);
  await cluster.store.update((tx) => tx.delete("volume", "data"));
  assert.equal((await cluster.settle()).list("secret").length, 0);
});

test("a new leader deletes the unused old versions, more than fit into one pass", async () => {
  const store = createMemoryStore({ clock: new FakeClock() });
  await store.update((tx) => {
    for (let at = 0; at <= CHANGES_PER_PASS; at++)
      tx.put("config", asOldVersion(makeConfig(`c${at}`)));
  });
  const reaper = new PayloadReaper({ store, clock: new FakeClock(), log: silentLogger });
  const emptied = Promise.withResolvers<void>();
  store.subscribe(() => {
    if (store.view().list("config").length === 0) emptied.resolve();
  });
  reaper.start();
  await emptied.promise;
  await reaper.stop();
  await store.close();
});
