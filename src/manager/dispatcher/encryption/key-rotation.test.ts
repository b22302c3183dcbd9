import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { NodeStatus } from "../../../shared/cluster/objects.ts";
import { makeCluster, makeNode, makeOverlay } from "../../../shared/cluster/testing/factories.ts";
import { findCluster } from "../../store/queries/finders.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { KeyRotation } from "./key-rotation.ts";

const HOUR_MS = 3_600_000;

async function clusterWith(driverOptions: Readonly<Record<string, string>>) {
  const clock = new FakeClock();
  const store = createMemoryStore({ clock });
  const log = silentLogger;
  const rotation = new KeyRotation({ store, clock, log });
  await store.update((tx) => {
    tx.put("cluster", makeCluster());
    tx.put("network", makeOverlay({ id: "lan", spec: { driverOptions } }));
  });
  rotation.start();
  await rotation.idle();
  /** The node has only this generation's key. */
  const report = async (generation: number, sendsWith = generation) => {
    const keys = [{ generation, publicKey: "" }];
    const description = { hostname: "one", encryption: { keys, sendsWith } };
    await store.update((tx) => tx.put("node", makeNode({ id: "n1", description })));
  };
  const setStatus = (status: Omit<NodeStatus, "addr">) =>
    store.update((tx) => {
      for (const node of tx.list("node"))
        tx.put("node", { ...node, status: { ...status, addr: "" } });
    });
  const pass = async (ms: number) => {
    clock.advance(ms);
    await rotation.idle();
  };
  const generation = () => findCluster(store.view())?.tunnelKeys?.generation;
  return { rotation, report, setStatus, pass, generation };
}

test("a cluster without encrypted networks has no keys", async () => {
  const { rotation, pass, generation } = await clusterWith({ encrypted: "false" });
  await pass(100 * HOUR_MS);
  assert.equal(generation(), undefined);
  await assert.rejects(rotation.rotate(), /no network is encrypted/);
  await rotation.stop();
});

test("the keys change every 12 hours, as soon as all nodes use the last ones", async () => {
  const { rotation, report, pass, generation } = await clusterWith({ encrypted: "" });
  assert.equal(generation(), 1);
  await report(1);
  await pass(11 * HOUR_MS);
  assert.equal(generation(), 1);
  await pass(HOUR_MS);
  assert.equal(generation(), 2);
  await pass(13 * HOUR_MS);
  assert.equal(generation(), 2, "the node has not changed yet");
  await report(2);
  await pass(60_000);
  assert.equal(generation(), 3);
  await rotation.stop();
});

test("the keys change on request, unless they are changing", async () => {
  const { rotation, report, generation } = await clusterWith({ encrypted: "" });
  await report(1);
  await rotation.rotate();
  assert.equal(generation(), 2);
  await assert.rejects(rotation.rotate(), /changing already, on one/);
  await report(2, 1);
  await assert.rejects(rotation.rotate(), /changing already/);
  await report(2);
  await rotation.rotate();
  assert.equal(generation(), 3);
  await rotation.stop();
});

test("a change waits for an absent daemon without a limit, and a day for a node that is down", async () => {
  const { rotation, report, setStatus, pass, generation } = await clusterWith({ encrypted: "" });
  await report(1);
  await setStatus({ state: "unknown", lostTasks: [] });
  await pass(1_000 * HOUR_MS);
  await setStatus({ state: "down" });
  await pass(23 * HOUR_MS);
  assert.equal(generation(), 1);
  await pass(HOUR_MS);
  assert.equal(generation(), 2);
  await rotation.stop();
});
