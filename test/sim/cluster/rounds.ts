/** The rounds of a run. Each begins with a converged cluster, and disturbs it in its own way. */
import type { Random } from "../../../src/base/random.ts";
import { servedPorts } from "./checks/convergence.ts";
import { hostDies, taskDies } from "./checks/limits.ts";
import { hostsFallSilent } from "./checks/short-silences.ts";
import { type Cluster, CommandError } from "./cluster.ts";
import { type Fault, victim } from "./faults/fault.ts";
import { isolate, resetConnections } from "./faults/networks.ts";
import { addFloatingAddress } from "./operations/floating.ts";
import { NotApplicable, type Operation } from "./operations/operation.ts";
import { between, chance, duration, fork, pickByWeight } from "./world/chance.ts";

/** The operations and faults that a seed uses. */
export interface Repertoire {
  readonly operations: readonly Operation[];
  readonly faults: readonly Fault[];
}

export interface Round {
  readonly name: string;
  readonly weight: number;
  /** Commands that the round needs first. The cluster converges after them. */
  prepare?(cluster: Cluster, random: Random): Promise<void>;
  play(cluster: Cluster, random: Random, repertoire: Repertoire): Promise<void>;
}

export const ROUNDS: readonly Round[] = [
  {
    name: "planned operations",
    weight: 4,
    async play(cluster, random, { operations }) {
      cluster.calm = { entries: new Set(cluster.nodes), ports: servedPorts(cluster) };
      using _ = loadHosts(cluster, random);
      await operate(cluster, random, operations);
      await cluster.world.sleep(duration(random, PAUSE_MS.min, PAUSE_MS.max));
    },
  },
  {
    name: "faults and operations",
    weight: 5,
    async play(cluster, random, { operations, faults }) {
      using _ = resetConnections(cluster, random);
      await Promise.all([
        operate(cluster, fork(random), operations),
        injectFaults(cluster, fork(random), faults),
      ]);
    },
  },
  { name: "a host dies", weight: 1, play: hostDies },
  { name: "hosts are silent for seconds", weight: 1, play: hostsFallSilent },
  { name: "a task dies", weight: 0.5, play: taskDies },
  {
    name: "hosts are cut off for seconds",
    weight: 1,
    async prepare(cluster, random) {
      const operation = { name: "float", weight: 1, run: addFloatingAddress };
      await attempt(cluster, () => operateOnce(cluster, random, [operation]));
    },
    async play(cluster, random) {
      for (let left = between(random, 2, 4); left > 0; left--) {
        await cluster.world.sleep(between(random, 5_000, 10_000));
        const { host } = victim(cluster, random);
        cluster.note(`FAULT: ${host.name} is cut off`);
        const end = isolate(cluster, host);
        await cluster.world.sleep(duration(random, 2_000, 15_000));
        end();
      }
    },
  },
];

/** The time between two operations, and between two faults. Mostly the cluster is still busy with the last one. */
const PAUSE_MS = { min: 20, max: 15_000 };

export async function operate(cluster: Cluster, random: Random, operations: readonly Operation[]) {
  for (let left = between(random, 1, 8); left > 0; left--) {
    await cluster.world.sleep(duration(random, PAUSE_MS.min, PAUSE_MS.max));
    await attempt(cluster, () => operateOnce(cluster, random, operations));
  }
}

export async function operateOnce(
  cluster: Cluster,
  random: Random,
  operations: readonly Operation[],
): Promise<void> {
  const operation = pickByWeight(random, operations);
  if (operation === undefined) return;
  try {
    await operation.run(cluster, random);
    cluster.count(operation.name);
  } catch (error) {
    if (!(error instanceof NotApplicable)) throw error;
    await operateOnce(
      cluster,
      random,
      operations.filter((other) => other !== operation),
    );
  }
}

/** Makes some hosts slow, as load does. That is no fault, so all promises still hold. */
function loadHosts({ nodes }: Cluster, random: Random): Disposable {
  const busy = nodes.filter(() => chance(random, 0.3));
  for (const { engine, kernel } of busy) {
    engine.slowness = between(random, 1, 8);
    kernel.slowness = between(random, 1, 40);
  }
  return {
    [Symbol.dispose]() {
      for (const { engine, kernel } of busy) engine.slowness = kernel.slowness = 1;
    },
  };
}

export async function injectFaults(cluster: Cluster, random: Random, faults: readonly Fault[]) {
  const lasting: Promise<void>[] = [];
  for (let left = between(random, 1, 5); left > 0; left--) {
    await cluster.world.sleep(duration(random, PAUSE_MS.min, PAUSE_MS.max));
    const fault = pickByWeight(random, faults);
    if (fault === undefined) continue;
    cluster.count(fault.name);
    lasting.push(fault.inject(cluster, fork(random)));
  }
  await Promise.all(lasting);
}

/** Whether the user's commands have succeeded. */
export async function attempt(cluster: Cluster, commands: () => Promise<void>): Promise<boolean> {
  try {
    await commands();
    return true;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    cluster.note(`failed: ${error.message}`);
    return false;
  }
}
