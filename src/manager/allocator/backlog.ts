/** The objects that the allocator still has to examine. `Usage` adds them, and a finished pass removes them. */

export interface Refusal {
  readonly reason: string;
  /** With the service's name. */
  readonly problem: string;
}

/** The backlog as plans read it. */
export interface BacklogView {
  /** Services whose endpoint may not match their spec, and whether the service itself has changed. */
  readonly servicesToCheck: ReadonlyMap<string, boolean>;
  /** Services without an endpoint, with the reason. They are examined again when something is released. */
  readonly refusedServices: ReadonlyMap<string, Refusal>;
  /** New tasks that were not refused yet, oldest first. */
  readonly newTasks: ReadonlySet<string>;
  /** Refused tasks, in the order of their next turn. */
  readonly waitingTasks: ReadonlySet<string>;
  /** Waiting tasks that were not examined since something was released. */
  readonly dueTasks: readonly string[];
  /** Whether a node may lack its number or address. */
  readonly mustCheckNodes: boolean;
}

/** The part of the backlog that one pass has examined. */
export interface Progress {
  /** By ID. An `allocated` service is examined once more, after its endpoint is written. */
  readonly services: ReadonlyMap<string, "current" | "allocated" | Refusal>;
  /** Services with more tasks to change than fit into the pass. */
  readonly unfinishedServices: readonly string[];
  readonly dueTasks: readonly string[];
  readonly mustCheckNodes: boolean;
}

export class Backlog implements BacklogView {
  readonly servicesToCheck = new Map<string, boolean>();
  readonly refusedServices = new Map<string, Refusal>();
  readonly newTasks = new Set<string>();
  readonly waitingTasks = new Set<string>();
  mustCheckNodes = true;
  #dueCount = 0;

  get dueTasks(): readonly string[] {
    return [...this.waitingTasks].slice(0, this.#dueCount);
  }

  checkService(serviceID: string): void {
    if (!this.servicesToCheck.has(serviceID)) this.servicesToCheck.set(serviceID, false);
  }

  /** Something was released, so each refused object gets another turn. */
  retryRefused(): void {
    this.#dueCount = this.waitingTasks.size;
    for (const id of this.refusedServices.keys()) this.checkService(id);
  }

  advance({ services, unfinishedServices, dueTasks, mustCheckNodes }: Progress): void {
    for (const [id, outcome] of services) {
      if (outcome !== "allocated") this.servicesToCheck.delete(id);
      this.refusedServices.delete(id);
      if (typeof outcome === "object") this.refusedServices.set(id, outcome);
    }
    for (const id of unfinishedServices) this.servicesToCheck.set(id, true);
    for (const id of dueTasks) {
      this.waitingTasks.delete(id);
      this.waitingTasks.add(id);
    }
    this.#dueCount -= dueTasks.length;
    this.mustCheckNodes = mustCheckNodes;
  }
}
