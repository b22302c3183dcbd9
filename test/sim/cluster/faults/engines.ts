/** Faults of containers and of the Docker Engine. */
import type { Random } from "../../../../src/base/random.ts";
import { DEFAULT_STOP_GRACE_MS } from "../../../../src/shared/cluster/services/service-defaults.ts";
import type { Cluster } from "../cluster.ts";
import type { SimEngine } from "../edges/engine.ts";
import type { SimNode } from "../node.ts";
import { between, pick } from "../world/chance.ts";
import { type Fault, lasting, victim } from "./fault.ts";

const ENGINE_START_MS = 7_000;

export const ENGINE_FAULTS: readonly Fault[] = [
  {
    name: "a task crashes",
    weight: 3,
    inject: async (cluster, random) =>
      strike(cluster, random, "crashes", (engine, taskID) => engine.exit(taskID, 1)),
  },
  {
    name: "a health check fails",
    weight: 1,
    inject: async (cluster, random) =>
      strike(cluster, random, "fails its health check, if it has one", (engine, taskID) => {
        if (engine.containerOf(taskID)?.state.health === "healthy")
          engine.setHealth(taskID, "unhealthy");
      }),
  },
  {
    name: "an Engine restarts",
    weight: 2,
    async inject(cluster, random) {
      const node = victim(cluster, random);
      const { engine, services, name } = node;
      stopEngine(node);
      await lasting(cluster, random, `the Engine of ${name} is stopped`);
      services.post(0, () => engine.setAvailable(true));
    },
  },
  {
    name: "an Engine stops slowly",
    weight: 1,
    inject: (cluster, random) => restartSlowly(cluster, victim(cluster, random)),
  },
  {
    name: "an Engine is slow",
    weight: 1,
    async inject(cluster, random) {
      const { engine, name } = victim(cluster, random);
      engine.slowness = between(random, 5, 50);
      await lasting(cluster, random, `the Engine of ${name} is ${engine.slowness} times as slow`);
      engine.slowness = 1;
    },
  },
];

/** All programs exit with 0 at their stop signal. */
export function stopEngine({ engine, services }: SimNode): void {
  services.post(0, () => {
    engine.setAvailable(false);
    endPrograms(engine);
  });
}

/** One container ignores its stop signal. Until it is killed, the Engine still serves its open connections. */
export async function restartSlowly(cluster: Cluster, node: SimNode): Promise<void> {
  const { engine, services, name } = node;
  cluster.note(`FAULT: the Engine of ${name} restarts slowly`);
  services.post(0, () => {
    engine.isStopping = true;
    endPrograms(engine);
  });
  await cluster.world.sleep(DEFAULT_STOP_GRACE_MS);
  if (services.isAlive) stopEngine(node);
  await cluster.world.sleep(ENGINE_START_MS);
  services.post(0, () => engine.setAvailable(true));
}

function endPrograms(engine: SimEngine): void {
  for (const taskID of engine.programs.keys()) {
    engine.signal(taskID);
    engine.exit(taskID, 0);
  }
}

function strike(
  cluster: Cluster,
  random: Random,
  what: string,
  happen: (engine: SimEngine, taskID: string) => void,
): void {
  const { engine, services } = victim(cluster, random);
  const { config } = pick(random, [...engine.programs.values()]) ?? {};
  if (config === undefined) return;
  cluster.note(`FAULT: ${config.name} ${what}`);
  services.post(0, () => happen(engine, config.taskID));
}
