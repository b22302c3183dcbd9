/** A suspicion starts and stops nothing: a host of any role may be silent for 12 s, and all programs continue. */
import type { Random } from "../../../../src/base/random.ts";
import type { Cluster } from "../cluster.ts";
import { victim } from "../faults/fault.ts";
import { isolate } from "../faults/networks.ts";
import type { SimNode } from "../node.ts";
import { isKind } from "../operations/specs.ts";
import { between, pick } from "../world/chance.ts";
import { Violation } from "./check.ts";

export const SHORT_SILENCE_MS = 12_000;
/** A replacement that the silence has caused would start within this time after it. */
const AFTERMATH_MS = 25_000;
const STEP_MS = 100;

/** Each begins a silence, and returns the function that ends it. */
export const SILENCES = {
  "is paused": (_cluster, { host }) => {
    host.pause();
    return () => host.resume();
  },
  "is cut off": (cluster, { host }) => isolate(cluster, host),
  hangs: (_cluster, node) => node.hang(),
} as const satisfies Record<string, (cluster: Cluster, node: SimNode) => () => void>;

export type Silence = keyof typeof SILENCES;

export async function hostsFallSilent(cluster: Cluster, random: Random): Promise<void> {
  for (let left = between(random, 1, 2); left > 0; left--) {
    await cluster.world.sleep(between(random, 0, 5_000));
    const silence = pick(random, Object.keys(SILENCES)) as Silence;
    const ms = between(random, 2_000, SHORT_SILENCE_MS);
    await surviveSilence(cluster, victim(cluster, random), silence, ms);
  }
}

export async function surviveSilence(
  cluster: Cluster,
  node: SimNode,
  silence: Silence,
  ms: number,
): Promise<void> {
  // Jobs and their apps come and go by themselves.
  const servers = () => new Set(cluster.programs.filter(({ service }) => isKind(service)));
  const before = servers();
  const watch = async (forMs: number) => {
    for (let left = forMs; left > 0; left -= STEP_MS) {
      await cluster.world.sleep(Math.min(left, STEP_MS));
      const [changed] = servers().symmetricDifference(before);
      if (changed === undefined) continue;
      const change = before.has(changed) ? "stops" : "starts";
      throw new Violation(`${changed.config.name} ${change} after a silence of ${ms} ms`);
    }
  };
  cluster.note(`FAULT for ${ms} ms: ${node.name} ${silence}`);
  const end = SILENCES[silence](cluster, node);
  await watch(ms);
  end();
  await watch(AFTERMATH_MS);
  cluster.count("short silences");
}
