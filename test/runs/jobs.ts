/** Runs jobs side by side, on a number of cores. */

export interface Needs {
  /** 1 if absent. A job that needs more cores than the machine has runs alone. */
  readonly cores?: number;
  /** Jobs with the same lock take turns. */
  readonly lock?: string;
}

/**
 * Starts the first waiting job whose lock is free, again and again. Resolves when no job runs or waits.
 * No job passes one that waits for cores. Otherwise small jobs would take each core that becomes free.
 */
export async function runJobs<Job extends Needs>(
  cores: number,
  waiting: () => readonly Job[],
  run: (job: Job) => Promise<void>,
): Promise<void> {
  const running = new Map<Promise<unknown>, Job>();
  const isUnlocked = ({ lock }: Job) =>
    lock === undefined || [...running.values()].every((other) => other.lock !== lock);
  const fits = (job: Job) => {
    const needed = [job, ...running.values()].reduce((sum, each) => sum + (each.cores ?? 1), 0);
    return running.size === 0 || needed <= cores;
  };
  for (;;) {
    const job = waiting().find(isUnlocked);
    if (job !== undefined && fits(job)) {
      const ended: Promise<unknown> = run(job).then(() => running.delete(ended));
      running.set(ended, job);
    } else if (running.size > 0) await Promise.race(running.keys());
    else return;
  }
}
