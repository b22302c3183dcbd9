/** The form of a fault, and the choices that all faults make. */
import type { Random } from "../../../../src/base/random.ts";
import type { Cluster } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { chooseFrom } from "../operations/nodes.ts";
import { duration, pick } from "../world/chance.ts";

export interface Fault {
  readonly name: string;
  /** Its frequency beside the others. */
  readonly weight: number;
  /** Resolves when the fault is over. Others may have happened meanwhile, also to the same host. */
  inject(cluster: Cluster, random: Random): Promise<void>;
}

/** From less than a heartbeat to more than the longest wait for a node. */
const LASTS_MS = { min: 300, max: 90_000 };

export function victim(cluster: Cluster, random: Random): SimNode {
  return pick(random, chooseFrom(cluster, random)) as SimNode;
}

/** Notes the fault in the history, and resolves when its time is over. */
export async function lasting(cluster: Cluster, random: Random, fault: string): Promise<void> {
  const lastsMs = duration(random, LASTS_MS.min, LASTS_MS.max);
  cluster.note(`FAULT for ${(lastsMs / 1_000).toFixed(1)} s: ${fault}`);
  await cluster.world.sleep(lastsMs);
  cluster.note(`over: ${fault}`);
}
