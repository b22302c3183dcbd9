import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { mkdir, symlink, unlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import type { SecretID, TaskID, VolumeID } from "../../base/ids.ts";
import { createLogger } from "../../base/logger.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { eventually } from "../../daemon/testing/loopback-cluster.ts";
import type { Task, Volume } from "../../shared/cluster/objects.ts";
import {
  makeNode,
  makeTask,
  makeVolume,
  type VolumeInit,
} from "../../shared/cluster/testing/factories.ts";
import { NodePlugin } from "../../shared/plugins/csi-plugin.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import { FakeCSIPlugin } from "../../shared/plugins/testing/fake-csi-plugin.ts";
import { NO_PLUGINS } from "../../shared/plugins/testing/no-plugins.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { VolumeController } from "./volume-controller.ts";

const ID = "v1" as VolumeID;

/**
 * A cluster of two nodes with the plugin `csi`, whose own names for them are c1 and c2. The plugin has not created a new
 * volume yet.
 */
async function clusterWith(t: TestContext, init: VolumeInit, isNew = false) {
  const directory = mkdtempSync(join(tmpdir(), "weft-csi-"));
  const storage = join(directory, "storage");
  const plugin = await FakeCSIPlugin.listen({
    socketPath: join(directory, "csi.sock"),
    storage,
    nodeID: "c1",
    mount: async (source, target) => {
      await mkdir(dirname(join(directory, target)), { recursive: true });
      await symlink(source, join(directory, target));
    },
    unmount: (target) => unlink(join(directory, target)),
  });
  const plugins: Plugins = {
    ...NO_PLUGINS,
    locate: (name, capability) =>
      name === "csi" ? Promise.resolve(plugin.at(directory)) : NO_PLUGINS.locate(name, capability),
  };
  const store = createMemoryStore();
  await store.update((tx) => {
    for (const [id, nodeID] of [
      ["n1", "c1"],
      ["n2", "c2"],
    ] as const) {
      const csi = [{ pluginName: "csi:latest", nodeID }];
      tx.put("node", makeNode({ id, description: { csi } }));
    }
    const data = Buffer.from("hush").toString("base64");
    tx.put("secret", { id: "s1" as SecretID, spec: { name: "key", labels: {}, data } });
    const { info, ...volume } = makeVolume({ id: ID, ...init });
    tx.put("volume", isNew || info === undefined ? volume : { ...volume, info });
  });
  const log = createLogger({ level: "error", write: () => {} });
  const controller = new VolumeController({ store, plugins, clock: pacedClock, log });
  controller.start();
  t.after(async () => {
    await controller.stop();
    await plugin[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  const found = () => store.view().get("volume", ID);
  return { store, plugin, directory, storage, found };
}

function userOn(nodeID: string): Task {
  return makeTask({ id: "t1", nodeID, volumes: [{ id: ID, source: "data", target: "/data" }] });
}

test("a volume is created, follows its task from node to node, and is deleted", async (t) => {
  const secrets = [{ key: "token", secret: "s1" as SecretID }];
  const cluster = await clusterWith(t, { spec: { secrets } }, true);
  const { store, plugin, found } = cluster;
  await eventually("the plugin's volume", () => found()?.info?.volumeID === "vol-data");
  assert.deepEqual(plugin.secrets, { token: "hush" });
  const isOn = (nodeID: string) => () => {
    const [status, ...others] = found()?.publishStatus ?? [];
    return others.length === 0 && status?.nodeID === nodeID && status.state === "published";
  };
  await store.update((tx) => tx.put("task", userOn("n1")));
  await eventually("the volume on n1", isOn("n1"));
  assert.deepEqual(found()?.publishStatus?.[0]?.publishContext, { device: "disk-of-c1" });
  await store.update((tx) => tx.put("task", userOn("n2")));
  await eventually("the volume on n2", isOn("n2"));
  await store.update((tx) => tx.delete("task", "t1"));
  await store.update((tx) => {
    tx.put("volume", { ...(tx.get("volume", ID) as Volume), pendingDelete: true });
  });
  await eventually("the removal", () => found() === undefined);
  assert.deepEqual(plugin.calls, [
    "CreateVolume data",
    "ControllerPublishVolume vol-data c1",
    "ControllerUnpublishVolume vol-data c1",
    "ControllerPublishVolume vol-data c2",
    "ControllerUnpublishVolume vol-data c2",
    "DeleteVolume vol-data",
  ]);
  assert.deepEqual(readdirSync(cluster.storage), []);
});

for (const isStored of [true, false]) {
  const which = isStored ? "" : ", also if an earlier version has published it";
  test(`the removal of a node leaves a shared volume on the others${which}`, async (t) => {
    const accessMode = { scope: "multi", sharing: "all", mountVolume: {} } as const;
    const { store, plugin, found } = await clusterWith(t, { spec: { accessMode } });
    const published = () => found()?.publishStatus?.filter(({ state }) => state === "published");
    await store.update((tx) => {
      tx.put("task", userOn("n1"));
      tx.put("task", { ...userOn("n2"), id: "t2" as TaskID });
    });
    await eventually("the volume on both nodes", () => published()?.length === 2);
    await store.update((tx) => {
      const publishStatus = (published() ?? []).map(({ nodeID, state }) => ({ nodeID, state }));
      if (!isStored) tx.put("volume", { ...(found() as Volume), publishStatus });
      tx.delete("task", "t1");
      tx.delete("node", "n1");
    });
    await eventually("the volume on n2 alone", () => found()?.publishStatus?.length === 1);
    assert.deepEqual(
      plugin.calls.filter((call) => call.startsWith("ControllerUnpublishVolume")),
      isStored ? ["ControllerUnpublishVolume vol-data c1"] : [],
    );
  });
}

test("a failed call names its reason, and succeeds later", async (t) => {
  const { store, plugin, found } = await clusterWith(t, {});
  plugin.failures.set("ControllerPublishVolume", "no more disks");
  await store.update((tx) => tx.put("task", userOn("n1")));
  await eventually("the reason", () => found()?.problem !== undefined);
  assert.equal(
    found()?.problem,
    "cannot be made available to a node: rpc error: code = Internal desc = no more disks",
  );
  plugin.failures.clear();
  await eventually("the volume", () => found()?.publishStatus?.[0]?.state === "published");
  assert.equal(found()?.problem, undefined);
});

test("a volume without its plugin says so", async (t) => {
  const driver = { name: "nfs", options: {} };
  const { found } = await clusterWith(t, { spec: { driver } }, true);
  await eventually("the reason", () => found()?.problem !== undefined);
  assert.equal(found()?.problem, 'cannot be created: plugin "nfs" not found');
});

test("a node mounts a volume, and unmounts it", async (t) => {
  const { plugin, directory } = await clusterWith(t, {});
  const node = new NodePlugin(plugin.at(directory));
  const { accessMode } = makeVolume().spec;
  const volume = { id: "v1", volumeID: "vol-data", driver: "csi", accessMode };
  const path = await node.mount(
    volume,
    {},
    async (made) => void (await mkdir(made, { recursive: true })),
  );
  assert.equal(path, join(directory, "data/published/v1"));
  await node.unmount(volume);
  assert.deepEqual(plugin.calls, [
    "NodeStageVolume vol-data",
    "NodePublishVolume vol-data",
    "NodeUnpublishVolume vol-data",
    "NodeUnstageVolume vol-data",
  ]);
  assert.deepEqual(await node.info("csi"), { pluginName: "csi", nodeID: "c1" });
});
