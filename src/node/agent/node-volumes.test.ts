import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { SecretID, VolumeID } from "../../base/ids.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { makeTask, makeVolume } from "../../shared/cluster/testing/factories.ts";
import { FakeCSIPlugin } from "../../shared/plugins/testing/fake-csi-plugin.ts";
import { NO_PLUGINS } from "../../shared/plugins/testing/no-plugins.ts";
import type { VolumeAssignment } from "../../shared/protocol/assignment.ts";
import { FakeNode } from "./testing/fake-node.ts";

const VOLUME: VolumeAssignment = {
  id: "v1",
  volumeID: "vol-data",
  driver: "csi",
  accessMode: makeVolume().spec.accessMode,
  secrets: [{ key: "token", secret: "s1" as SecretID }],
};

/** Two tasks of one volume. */
const user = (id: string, init: Partial<Task> = {}) =>
  makeTask({
    id,
    nodeID: "node-1",
    state: "assigned",
    spec: {
      containerSpec: {
        image: "nginx",
        mounts: [{ type: "cluster", source: "data", target: "/data", readOnly: true }],
      },
    },
    volumes: [{ id: VOLUME.id as VolumeID, source: "data", target: "/data" }],
    ...init,
  });

async function nodeWithPlugin(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-volumes-"));
  const plugin = await FakeCSIPlugin.listen({
    socketPath: join(directory, "csi.sock"),
    storage: directory,
    nodeID: "host-1",
    mount: async () => {},
    unmount: async () => {},
  });
  const node = new FakeNode(directory, {
    ...NO_PLUGINS,
    locate: async () => plugin.at(directory),
  });
  node.secrets.set("s1", Buffer.from("hush"));
  node.engine.plugins = [{ type: "csinode", name: "csi:latest" }];
  t.after(async () => {
    await node.agent.stop();
    await plugin[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  await node.start();
  return { node, plugin, directory };
}

test("a volume is mounted before its first task, and unmounted after its last", async (t) => {
  const { node, plugin, directory } = await nodeWithPlugin(t);
  const described = () => node.reporter.description;
  assert.deepEqual(described()?.csi, [{ pluginName: "csi:latest", nodeID: "host-1" }]);
  await node.assign(user("t1"));
  assert.deepEqual(plugin.calls, []);
  assert.equal(node.phaseOf("t1"), undefined);
  node.volumes.push(VOLUME);
  await node.assign(user("t1"), user("t2"));
  await node.wait();
  assert.deepEqual([node.phaseOf("t1"), node.phaseOf("t2")], ["running", "running"]);
  assert.deepEqual(node.engine.containerOf("t1")?.config.mounts, [
    { type: "bind", source: join(directory, "data/published/v1"), target: "/data", readOnly: true },
  ]);
  assert.deepEqual(plugin.secrets, { token: "hush" });
  assert.deepEqual(described()?.volumes, ["v1"]);
  plugin.calls.length = 0;
  await node.assign(user("t1", { desiredState: "shutdown" }), user("t2"));
  await node.wait();
  assert.deepEqual(plugin.calls, []);
  // The next daemon knows what the last one has mounted.
  await node.restart();
  await node.assign(user("t2", { desiredState: "shutdown" }));
  await node.wait();
  assert.deepEqual(plugin.calls, ["NodeUnpublishVolume vol-data", "NodeUnstageVolume vol-data"]);
  assert.equal(described()?.volumes, undefined);
});

test("a volume that cannot be unmounted stays in the node's description", async (t) => {
  const { node, plugin } = await nodeWithPlugin(t);
  node.volumes.push(VOLUME);
  await node.assign(user("t1"));
  await node.wait();
  plugin.failures.set("NodeUnpublishVolume", "target is busy");
  await node.assign();
  await node.wait();
  assert.deepEqual(node.reporter.description?.volumes, ["v1"]);
  plugin.failures.clear();
  await node.wait();
  assert.equal(node.reporter.description?.volumes, undefined);
});

test("a task whose volume cannot be mounted shows the reason", async (t) => {
  const { node, plugin } = await nodeWithPlugin(t);
  node.volumes.push(VOLUME);
  plugin.failures.set("NodeStageVolume", "wrong fs type");
  await node.assign(user("t1"));
  await node.wait();
  const reason = "rpc error: code = Internal desc = wrong fs type";
  const reported = `t1 rejected: volume data cannot be mounted: ${reason}`;
  assert.equal(node.reporter.lines.at(-1), reported);
});

test("plugins are found that are installed or removed while the node runs", async (t) => {
  const { node } = await nodeWithPlugin(t);
  const found = async (plugins: typeof node.engine.plugins) => {
    node.engine.plugins = plugins;
    for (let waits = 0; waits < 3; waits += 1) await node.wait();
    return node.reporter.description?.csi?.map(({ pluginName }) => pluginName);
  };
  assert.deepEqual(await found([]), []);
  assert.deepEqual(await found([{ type: "csinode", name: "nfs:1" }]), ["nfs:1"]);
});
