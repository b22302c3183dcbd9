/** The promises of concepts/volumes.md, compared with the programs that really have each host's volumes. */
import { diagnoser } from "../../../../src/manager/causes/diagnosis.ts";
import { isWanted } from "../../../../src/shared/cluster/tasks/task-lifecycle.ts";
import type { Cluster } from "../cluster.ts";
import type { Program } from "../edges/programs.ts";
import { type Check, Violation } from "./check.ts";
import { copiedDataOf, isOfMove } from "./moved-data.ts";

/** The default drain timeout and stop grace period, and a minute. A stop that takes longer is not waited for. */
const STOP_MS_MAX = 80_000;
/** A task has data when the leader has shown it as running for this long. */
const WRITTEN_MS = 3_000;

function volumesOf(program: Program): readonly string[] {
  if (isOfMove(program)) return [];
  return program.config.mounts.flatMap(({ type, source, readOnly }) =>
    type === "volume" && source !== undefined && readOnly !== true ? source : [],
  );
}

const serviceIDOf = ({ config }: Program) => config.labels["com.docker.swarm.service.id"];
const slotOf = ({ config }: Program) => config.name.slice(0, config.name.lastIndexOf("."));
const copyOf = ({ host }: Program, volume: string) => `${volume} on ${host.name}`;

/** No task is started on a volume that a stopping task writes, unless their services have shared it before. */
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

/** A slot that runs on a copy without its data has a warning. */
export function noSilentLoss(cluster: Cluster): Check {
  const { world } = cluster;
  /** By slot and volume, the copies that have its data. */
  const written = new Map<string, Set<string>>();
  /** The copies that a slot used before its first entry in `written`. Managers may count one as the original. */
  const early = new Set<string>();
  const runningSince = new WeakMap<Program, number>();

  function judge(program: Program, volume: string, isWarned: () => boolean): void {
    const key = `${slotOf(program)} ${volume}`;
    const copies = written.get(key) ?? new Set();
    const copy = copyOf(program, volume);
    const hasData = [copy, ...(copiedDataOf(cluster).origins.get(copy) ?? [])].some(
      (it) => copies.has(it) || early.has(`${slotOf(program)} ${it}`),
    );
    if (copies.size > 0 && !hasData && !isWarned()) {
      const data = [...copies].join(", ");
      throw new Violation(
        `${program.config.name} has ${copy} instead of ${data}, without a warning`,
      );
    }
    written.set(key, copies.add(copy));
  }

  return {
    name: "no silent loss of data",
    always() {
      const { objects } = cluster;
      for (const program of cluster.programs.filter((each) => volumesOf(each).length > 0)) {
        const task = objects?.get("task", program.config.taskID);
        const service = objects?.get("service", task?.serviceID ?? "");
        const isReady = objects?.get("node", task?.nodeID ?? "")?.status.state === "ready";
        if (
          !objects ||
          !service ||
          !isReady ||
          task?.status.state !== "running" ||
          !isWanted(task)
        ) {
          runningSince.delete(program);
          continue;
        }
        for (const volume of volumesOf(program)) {
          if (!written.has(`${slotOf(program)} ${volume}`))
            early.add(`${slotOf(program)} ${copyOf(program, volume)}`);
        }
        if (!runningSince.has(program)) runningSince.set(program, world.now);
        if (world.now - (runningSince.get(program) as number) < WRITTEN_MS) continue;
        const isWarned = () =>
          diagnoser(
            objects,
            Date.parse(task.updatedAt),
          )(service).causes.some(
            ({ kind, taskIDs }) => kind === "data-elsewhere" && taskIDs.includes(task.id),
          );
        for (const volume of volumesOf(program)) judge(program, volume, isWarned);
      }
    },
  };
}
