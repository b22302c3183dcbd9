/** Turns the nodes' counters of CPU time into a service's load. Pure. */
import type { Task } from "../../shared/cluster/objects.ts";
import type { TaskUsage } from "../../shared/protocol/assignment.ts";

/** A task's CPU time causes no growth until it has been measured for this long. */
const STARTING_MS = 25_000;
/** A task that ends before this age is measured too rarely after its start to cause growth. */
const SHORT_LIFE_MS = 60_000;
/** A task below this age counts for no more than the busiest older one. Long starts would otherwise cause further starts. */
const YOUNG_MS = 180_000;

export interface TaskLoad {
  readonly firstSeenMs: number;
  /** Undefined if the task's node has missed the last survey. */
  readonly cores: number | undefined;
  /** The task counts from its second survey on: see `followsShortLife`. */
  readonly countsEarly?: boolean;
  readonly counter: TaskUsage["counter"];
}

/** The cores that a service's tasks have used between two surveys. */
export interface Load {
  /** Without starts and unknown tasks. Only this figure causes growth. */
  readonly least: number;
  /** The number of tasks in `least`. */
  readonly counted: number;
  /** Infinite if a task is unknown, or none runs. Only this figure lets a service shrink. */
  readonly most: number;
}

/** The average since the previous survey. Without two counters, the node's short sample has to do. */
export function taskLoadOf(
  before: TaskLoad | undefined,
  { counter, nanoCPUs }: TaskUsage,
  nowMs: number,
): TaskLoad {
  const earlier = before?.counter;
  const cores =
    counter !== undefined && earlier !== undefined && counter.atMs > earlier.atMs
      ? Math.max(0, counter.cpuMs - earlier.cpuMs) / (counter.atMs - earlier.atMs)
      : nanoCPUs / 1e9;
  return { firstSeenMs: before?.firstSeenMs ?? nowMs, cores, counter };
}

/** Whether the task's predecessor got past its start and failed soon after, as under overload. */
export function followsShortLife({ orchestration }: Task): boolean {
  const lifeMs = orchestration?.failures?.lastLifeMs ?? 0;
  return lifeMs >= STARTING_MS && lifeMs < SHORT_LIFE_MS;
}

/** `tasks` has an entry for each running task, which is undefined before its first figure. */
export function loadOf(tasks: readonly (TaskLoad | undefined)[], nowMs: number): Load {
  const known = tasks.flatMap((task) =>
    task?.cores === undefined
      ? []
      : { ...task, cores: task.cores, ageMs: nowMs - task.firstSeenMs },
  );
  const old = known.filter(({ ageMs }) => ageMs >= YOUNG_MS).map(({ cores }) => cores);
  const ceiling = old.length === 0 ? Number.POSITIVE_INFINITY : Math.max(...old);
  const counted = known.filter(({ ageMs, countsEarly }) =>
    countsEarly ? ageMs > 0 : ageMs >= STARTING_MS,
  );
  const isComplete = known.length > 0 && known.length === tasks.length;
  return {
    least: counted.reduce((sum, { cores }) => sum + Math.min(cores, ceiling), 0),
    counted: counted.length,
    most: isComplete ? known.reduce((sum, { cores }) => sum + cores, 0) : Number.POSITIVE_INFINITY,
  };
}
