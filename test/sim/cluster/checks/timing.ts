/** The promises of `weft.after` and `weft.schedule`. */
import type { Cluster } from "../cluster.ts";
import type { Program } from "../edges/programs.ts";
import { APP, MIGRATION, REPORT, serviceOf, VERSION_LABEL } from "../operations/timing.ts";
import { type Check, Violation } from "./check.ts";

const versionOf = ({ config }: Program) => Number(config.labels[VERSION_LABEL]);

export function startOrder(cluster: Cluster): Check {
  const migrations = new Set<Program>();
  return {
    name: "start order",
    always() {
      for (const program of cluster.programs) {
        if (program.service === MIGRATION) migrations.add(program);
        if (program.service !== APP) continue;
        const isDone = (each: Program) => each.hasEnded && versionOf(each) >= versionOf(program);
        if (![...migrations].some(isDone))
          throw new Violation(`${program.config.name} runs before its migration has ended`);
      }
    },
  };
}

export function oneRunForEachTime(cluster: Cluster): Check {
  /** The iteration that began in each minute. */
  const runs = new Map<string, number>();
  return {
    name: "one run for each time",
    always() {
      const { jobStatus } = serviceOf(cluster, REPORT) ?? {};
      if (jobStatus === undefined || jobStatus.jobIteration === 0) return;
      const minute = jobStatus.lastExecution.slice(0, "2027-01-01T00:00".length);
      if ((runs.get(minute) ?? jobStatus.jobIteration) !== jobStatus.jobIteration)
        throw new Violation(`${REPORT} has two runs for ${minute}`);
      runs.set(minute, jobStatus.jobIteration);
    },
  };
}
