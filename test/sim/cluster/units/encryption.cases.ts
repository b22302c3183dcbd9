/** Encrypted tunnels while a daemon is away for days. */
import assert from "node:assert/strict";
import type { EncryptionAnswer } from "../../../../src/daemon/api/weft/mesh/encryption.ts";
import { findCluster } from "../../../../src/manager/store/queries/finders.ts";
import { servedPorts } from "../checks/convergence.ts";
import type { Cluster } from "../cluster.ts";
import { lock, passDays, rotateKeys, stop } from "../encryption.ts";
import { isolate } from "../faults/networks.ts";
import type { SimNode } from "../node.ts";
import { LISTEN_ADDR, removeNode } from "../operations/nodes.ts";
import { create } from "../operations/services.ts";
import { webSpec } from "../operations/specs.ts";
import { haveTunnel } from "../packets.ts";
import { scenario } from "../scenario.ts";

const THREE = { nodes: 3, managers: 1, isEncrypted: true } as const;
type Three = [SimNode, SimNode, SimNode];

const generationOf = ({ objects }: Cluster) =>
  objects && findCluster(objects)?.tunnelKeys?.generation;

scenario(
  "encryption: a locked manager serves over a weekend, and the keys change after its unlock",
  { ...THREE, managers: 3 },
  async ({ cluster, random, converge }) => {
    await create(cluster, random, webSpec(3));
    await converge();
    const tasks = new Set(cluster.programs);
    cluster.calm = { entries: new Set(cluster.nodes), ports: servedPorts(cluster) };
    const unlock = await lock(cluster, random, cluster.leader as SimNode);
    await passDays(cluster, 2);
    await unlock();
    await passDays(cluster, 1);
    assert.equal(generationOf(cluster), 2);
    assert.equal(tasks.symmetricDifference(new Set(cluster.programs)).size, 0);
  },
);

scenario(
  "encryption: a stopped daemon keeps its tunnels through an outage, until its node is removed",
  THREE,
  async ({ cluster, random, converge }) => {
    await create(cluster, random, webSpec(3));
    await converge();
    const [manager, worker, away] = cluster.nodes as Three;
    await stop(away);
    await passDays(cluster, 2);
    const reconnect = isolate(cluster, away.host);
    await cluster.world.sleep(90_000);
    reconnect();
    assert.ok(haveTunnel(away, manager) && haveTunnel(away, worker));
    await removeNode(cluster, random, away.nodeID);
    await cluster.world.sleep(1_000);
    const { wireGuard } = cluster.world.network;
    for (const { host } of [manager, worker])
      assert.ok(!wireGuard.delivers(away.host.address, host.address), host.name);
    await passDays(cluster, 1, [manager, worker]);
    assert.equal(generationOf(cluster), 2);
  },
);

scenario(
  "encryption: a peer that boots beside a stopped daemon gets its tunnel when that daemon returns",
  THREE,
  async ({ cluster, random, converge }) => {
    await create(cluster, random, webSpec(3));
    await converge();
    const [manager, worker, away] = cluster.nodes as Three;
    const start = await stop(away);
    await rotateKeys(cluster, random);
    await passDays(cluster, 1);
    await assert.rejects(rotateKeys(cluster, random), /Start or unlock Weft on n3/);
    worker.powerOff();
    worker.powerOn();
    await cluster.world.sleep(30_000);
    assert.ok(haveTunnel(manager, worker) && haveTunnel(manager, away));
    assert.ok(!haveTunnel(worker, away));
    await start();
    await converge();
  },
);

scenario(
  "encryption: without a manager, the tunnel stays encrypted after a boot or a restart",
  THREE,
  async ({ cluster, converge }) => {
    await converge();
    const [manager, booted, restarted] = cluster.nodes as Three;
    for (const node of [manager, booted, restarted]) await node.stopDaemon();
    booted.powerOff();
    booted.powerOn();
    restarted.startDaemon();
    await cluster.world.sleep(10_000);
    for (const { kernel } of [booted, restarted]) assert.equal(kernel.view?.encrypted, true);
  },
);

scenario(
  "encryption: a node with a broken path to the leader keeps its other tunnels for days",
  THREE,
  async ({ cluster, converge }) => {
    await converge();
    const [leader, worker, distant] = cluster.nodes as Three;
    cluster.world.network.cut(leader.host, distant.host);
    cluster.world.network.cut(distant.host, leader.host);
    await cluster.world.sleep(30_000);
    await passDays(cluster, 1, [worker, distant]);
    // The timer of the gossip's keys notices a step of the clock only at a start.
    await leader.stopDaemon();
    leader.startDaemon();
    await passDays(cluster, 3, [worker, distant]);
  },
);

for (const [address, DataPathAddr, encrypted] of [
  ["203.0.113.1", "", ["ingress"]],
  ["203.0.113.1", "eth0", []],
  ["eth0", "", []],
] as const) {
  scenario(
    `encryption: swarm init at ${address} with the data path "${DataPathAddr}" encrypts ${String(encrypted) || "nothing"}`,
    { nodes: 1, managers: 1 },
    async ({ cluster }) => {
      const [node] = cluster.nodes as [SimNode];
      const init = async (request: object) => {
        await cluster.ask(node, "POST", "/swarm/leave?force=1");
        await cluster.ask(node, "POST", "/swarm/init", { ListenAddr: LISTEN_ADDR, ...request });
        return (await cluster.ask<EncryptionAnswer>(node, "GET", "/weft/encryption")).Setting;
      };
      const setting = await init({ AdvertiseAddr: address, DataPathAddr });
      assert.deepEqual([setting?.IsOn, setting?.Encrypted], [encrypted.length > 0, encrypted]);
    },
  );
}
