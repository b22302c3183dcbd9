/** Builds a cluster with the commands that a user would type. */
import type { Random } from "../../../src/base/random.ts";
import type { Cluster } from "./cluster.ts";
import { STORAGE_DRIVER } from "./edges/storage.ts";
import type { SimNode } from "./node.ts";
import { join, LISTEN_ADDR } from "./operations/nodes.ts";
import { NETWORK, VOLUMES } from "./operations/specs.ts";
import { between, pick } from "./world/chance.ts";

export interface Size {
  /** Managers included. */
  readonly nodes: number;
  readonly managers: number;
}

/** The time for a daemon's start. */
const BOOT_MS = 1_000;

/** Most clusters are small. Few faults need many nodes, and the cost of a run grows faster than its size. */
export function chooseSize(random: Random): Size {
  const roll = random.next();
  const nodes = between(random, 1, roll < 0.85 ? 6 : roll < 0.98 ? 15 : 50);
  return { nodes, managers: Math.min(nodes, pick(random, [1, 1, 1, 2, 3, 3, 3, 3, 4, 5])) };
}

export async function formCluster(cluster: Cluster, random: Random, size: Size): Promise<void> {
  const nodes = Array.from({ length: size.nodes }, () => cluster.addNode());
  const [first, ...others] = nodes as [SimNode, ...SimNode[]];
  await cluster.world.sleep(BOOT_MS);
  cluster.note(`docker swarm init, for ${size.nodes} nodes with ${size.managers} managers`);
  await cluster.ask(first, "POST", "/swarm/init", {
    ListenAddr: LISTEN_ADDR,
    AdvertiseAddr: first.host.address,
  });
  const workers = others.splice(size.managers - 1);
  for (const node of others) await join(cluster, random, node, "Manager");
  await Promise.all(workers.map((node) => join(cluster, random, node, "Worker")));
  await cluster.ask(first, "POST", "/networks/create", { Name: NETWORK, Driver: "overlay" });
  for (const Name of VOLUMES) {
    const ClusterVolumeSpec = { AccessMode: { Scope: "single", Sharing: "none", MountVolume: {} } };
    const volume = { Name, Driver: STORAGE_DRIVER, ClusterVolumeSpec };
    await cluster.ask(first, "POST", "/volumes/create", volume);
  }
}
