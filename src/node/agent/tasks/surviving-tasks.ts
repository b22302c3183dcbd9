/**
 * Finds the tasks that still run while an Engine with `live-restore` is away. Managers keep these tasks, and replace the
 * node's others as on any node that is down.
 */
import { isDeepStrictEqual } from "node:util";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { type FactsOf, statusOf } from "../facts.ts";
import type { TaskProcessReader } from "./processes.ts";

/** Managers learn of a container's end within this time. */
const CHECK_MS = 1_000;
/** The list is part of the node's description, whose size is limited. Further tasks are replaced. */
const TASKS_MAX = 1_000;

export interface SurvivingTasksComponents {
  readonly facts: FactsOf<"SurvivingTasks">;
  readonly clock: Clock;
  readonly processes: Pick<TaskProcessReader, "runsIn">;
}

export class SurvivingTasks {
  readonly #components: SurvivingTasksComponents;
  #timer: Timer | undefined;
  #isStopped = false;

  /** Create it before the describer, which must report these tasks together with the Engine's problem. */
  constructor(components: SurvivingTasksComponents) {
    this.#components = components;
    components.facts.watch(["engineContact"], () => this.#check());
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** The last list stays when the Engine answers again: managers need it until the node has described itself. */
  #check(): void {
    const { facts, clock } = this.#components;
    const { engineContact, engineDescription, assigned, surviving } = facts.now;
    this.#timer?.cancel();
    if (engineContact.problem === undefined || this.#isStopped) return;
    if (engineDescription?.keepsContainers !== true) return facts.set("surviving", undefined);
    const tasks = assigned.tasks.filter(({ task }) => this.#survives(task));
    const taskIDs = tasks.slice(0, TASKS_MAX).map(({ task }) => task.id);
    if (!isDeepStrictEqual(taskIDs, surviving)) facts.set("surviving", taskIDs);
    this.#timer = clock.timer("surviving tasks", CHECK_MS, () => this.#check());
  }

  #survives(task: Task): boolean {
    const { facts, processes } = this.#components;
    const status = statusOf(facts.now, task.id);
    const { pid, containerID } = status?.containerStatus ?? {};
    if (status?.state !== "running" || pid === undefined || containerID === undefined) return false;
    // Only the Engine knows whether a job has succeeded, and a successor would repeat its work. A job from the last
    // daemon's files may have ended with the host.
    const isWatchedJob = task.jobIteration !== undefined && facts.now.tasks.has(task.id);
    return isWatchedJob || processes.runsIn(pid, containerID);
  }
}
