/** Builds a cluster with the commands that a user would type. */
import type { Random } from "../../../src/base/random.ts";
import type { Cluster } from "./cluster.ts";
import { STORAGE_DRIVER } from "./edges/storage.ts";
import { encrypt } from "./encryption.ts";
import { resetConnections } from "./faults/networks.ts";
import type { SimNode } from "./node.ts";
import { BOOT_MS, join, LISTEN_ADDR } from "./operations/nodes.ts";
import { NETWORK, VOLUMES } from "./operations/specs.ts";
import { attempt } from "./rounds.ts";
import { between, duration, pick } from "./world/chance.ts";

export interface Size {
  /** Managers included. */
  readonly nodes: number;
  readonly managers: number;
}

const JOIN_TRIES = 10;

/** Most clusters are small. Few faults need many nodes, and the cost of a run grows faster than its size. */
export function chooseSize(random: Random): Size {
  const roll = random.next();
  const nodes = between(random, 1, roll < 0.85 ? 6 : roll < 0.98 ? 15 : 50);
  return { nodes, managers: Math.min(nodes, pick(random, [1, 1, 1, 2, 3, 3, 3, 3, 4, 5])) };
}

export async function formCluster(
  cluster: Cluster,
  random: Random,
  size: Size,
  hasFaults: boolean,
): Promise<void> {
  const nodes = Array.from({ length: size.nodes }, () => cluster.addNode());
  const [first, ...others] = nodes as [SimNode, ...SimNode[]];
  await cluster.world.sleep(BOOT_MS);
  cluster.note(`docker swarm init, for ${size.nodes} nodes with ${size.managers} managers`);
  await cluster.ask(first, "POST", "/swarm/init", {
    ListenAddr: LISTEN_ADDR,
    AdvertiseAddr: first.host.address,
  });
  if (cluster.isEncrypted) await encrypt(cluster, first);
  await cluster.ask(first, "POST", "/networks/create", { Name: NETWORK, Driver: "overlay" });
  for (const Name of VOLUMES) {
    const ClusterVolumeSpec = { AccessMode: { Scope: "single", Sharing: "none", MountVolume: {} } };
    const volume = { Name, Driver: STORAGE_DRIVER, ClusterVolumeSpec };
    await cluster.ask(first, "POST", "/volumes/create", volume);
  }
  const workers = others.splice(size.managers - 1);
  using _ = hasFaults ? resetConnections(cluster, random) : undefined;
  const enter = hasFaults ? keepJoining : join;
  for (const node of others) await enter(cluster, random, node, "Manager");
  await Promise.all(workers.map((node) => enter(cluster, random, node, "Worker")));
}

/** A user repeats a join that has failed. After the last try the node is left to the chores. */
async function keepJoining(...[cluster, random, node, role]: Parameters<typeof join>) {
  for (let left = JOIN_TRIES; left > 0 && node.weft?.status().state === "inactive"; left--) {
    if (!(await attempt(cluster, () => join(cluster, random, node, role))))
      await cluster.world.sleep(duration(random, 100, 5_000));
  }
}
