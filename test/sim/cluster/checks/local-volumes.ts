import { isWanted } from "../../../../src/shared/cluster/tasks/task-lifecycle.ts";
import type { Cluster } from "../cluster.ts";
import type { Program } from "../edges/programs.ts";
import { type Check, Violation } from "./check.ts";
import { isOfMove } from "./moved-data.ts";

/** The default drain timeout and stop grace period, and a minute. A stop that takes longer is not waited for. */
const STOP_MS_MAX = 80_000;

export function volumesOf(program: Program): readonly string[] {
  if (isOfMove(program)) return [];
  return program.config.mounts.flatMap(({ type, source, readOnly }) =>
    type === "volume" && source !== undefined && readOnly !== true ? source : [],
  );
}

const serviceIDOf = ({ config }: Program) => config.labels["com.docker.swarm.service.id"];
export const slotOf = ({ config }: Program) => config.name.slice(0, config.name.lastIndexOf("."));
export const copyOf = ({ host }: Program, volume: string) => `${volume} on ${host.name}`;

/** No task is started on a volume that a stopping task of a service with its name writes, unless replicas share it. */
export function oneLocalWriter(cluster: Cluster): Check {
  const { world } = cluster;
  const stoppingSince = new WeakMap<Program, number>();
  /** By task, the last look at the leader before it ordered the start. */
  const orderedAfter = new Map<string, number>();
  const seen = new WeakSet<Program>();
  const users = new Set<string>();
  let lookedAt = 0;

  function judge(program: Program, volume: string): void {
    const copy = copyOf(program, volume);
    const orderedAt = orderedAfter.get(program.config.taskID) ?? 0;
    const isSharing = users.has(`${serviceIDOf(program)} ${copy}`);
    users.add(`${serviceIDOf(program)} ${copy}`);
    const other = cluster.programs.find((each) => {
      const since = stoppingSince.get(each);
      if (since === undefined || world.now - since > STOP_MS_MAX) return false;
      if (each.service !== program.service) return false;
      if (slotOf(each) !== slotOf(program) && (isSharing || since > orderedAt)) return false;
      return each !== program && volumesOf(each).some((it) => copyOf(each, it) === copy);
    });
    if (other === undefined) return;
    throw new Violation(
      `${program.config.name} starts on ${copy} while ${other.config.name} stops`,
    );
  }

  return {
    name: "one writer of a local volume",
    always() {
      const { objects } = cluster;
      if (objects === undefined) return;
      for (const { id, desiredState } of objects.list("task")) {
        if (desiredState === "running" && !orderedAfter.has(id)) orderedAfter.set(id, lookedAt);
      }
      lookedAt = world.now;
      for (const program of cluster.programs) {
        const task = objects.get("task", program.config.taskID);
        if (task !== undefined && !isWanted(task) && !stoppingSince.has(program))
          stoppingSince.set(program, world.now);
        if (seen.has(program)) continue;
        seen.add(program);
        for (const volume of volumesOf(program)) judge(program, volume);
      }
    },
  };
}
