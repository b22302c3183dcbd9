/** The events of an encrypted cluster: changes of keys, and days with a stopped or locked daemon. */
import type { Random } from "../../../src/base/random.ts";
import { seededRandom } from "../../../src/base/testing/seeded-random.ts";
import { Violation } from "./checks/check.ts";
import { missingTunnel } from "./checks/tunnels.ts";
import type { Cluster } from "./cluster.ts";
import type { SimNode } from "./node.ts";
import { anyManager, update } from "./operations/operation.ts";
import { attempt } from "./rounds.ts";
import { chance, duration, pick } from "./world/chance.ts";

const DAY_MS = 24 * 3_600_000;
/** The leader checks the keys' age once in a minute. */
const SECONDS_PLAYED_PER_DAY = 65;
const START_MS_MAX = 30_000;

/** A seed's choices about encryption. They have their own generator, so the seed's other choices do not depend on them. */
export class KeyPlan {
  readonly isEncrypted: boolean;
  readonly #random: Random;

  constructor(seed: number) {
    this.isEncrypted = seed % 4 !== 0;
    this.#random = seededRandom(~seed);
  }

  async inRound(cluster: Cluster): Promise<void> {
    if (!this.isEncrypted || chance(this.#random, 0.5)) return;
    await cluster.world.sleep(duration(this.#random, 100, 10_000));
    await attempt(cluster, () => rotateKeys(cluster, this.#random));
  }

  async afterRounds(cluster: Cluster, converge: () => Promise<void>): Promise<void> {
    const node = pick(this.#random, cluster.nodes);
    if (!this.isEncrypted || node === undefined || chance(this.#random, 0.75)) return;
    cluster.note(`LAST ROUND: the daemon of ${node.name} is away for a weekend`);
    const isManager = cluster.managers.includes(node);
    const end = isManager ? await lock(cluster, this.#random, node) : await stop(node);
    await passDays(cluster, 2);
    await end();
    await converge();
  }
}

export async function encrypt(cluster: Cluster, manager: SimNode): Promise<void> {
  cluster.note("weft encryption on");
  await cluster.ask(manager, "POST", "/weft/encryption/on");
}

export async function rotateKeys(cluster: Cluster, random: Random): Promise<void> {
  cluster.note("weft encryption rotate-keys");
  await cluster.ask(anyManager(cluster, random), "POST", "/weft/encryption/rotate-keys");
  cluster.count("change the tunnels' keys");
}

/** Each day is a step of all clocks, and a played minute. These nodes must keep their tunnels meanwhile. */
export async function passDays(
  cluster: Cluster,
  days: number,
  nodes: readonly SimNode[] = cluster.nodes,
): Promise<void> {
  for (let day = 1; day <= days; day++) {
    cluster.note("a day passes");
    for (const host of cluster.world.hosts) host.wallClockOffsetMs += DAY_MS;
    for (let second = 0; second < SECONDS_PLAYED_PER_DAY; second++) {
      await cluster.world.sleep(1_000);
      const missing = missingTunnel(nodes);
      if (missing !== undefined) throw new Violation(`on day ${day}, ${missing}`);
    }
  }
}

/** Resolves with the function that starts the daemon again. */
export async function stop(node: SimNode): Promise<() => Promise<void>> {
  await node.stopDaemon();
  return async () => node.startDaemon();
}

/** Restarts a manager with autolock. Resolves with the function that unlocks it. */
export async function lock(
  cluster: Cluster,
  random: Random,
  node: SimNode,
): Promise<() => Promise<void>> {
  const EncryptionConfig = { AutoLockManagers: true };
  await update<object>(cluster, random, "/swarm", (spec) => ({ ...spec, EncryptionConfig }));
  // Each manager encrypts its own files after the write.
  await cluster.world.sleep(5_000);
  const key = await cluster.ask(node, "GET", "/swarm/unlockkey");
  await node.stopDaemon();
  node.startDaemon();
  const problem = await cluster.until(START_MS_MAX, () =>
    node.weft?.status().state === "locked" ? undefined : `${node.name} is not locked`,
  );
  if (problem !== undefined) throw new Violation(problem);
  return () => cluster.ask(node, "POST", "/swarm/unlock", key);
}
