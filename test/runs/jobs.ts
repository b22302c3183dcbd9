/** Runs jobs side by side, on a number of cores. */

export interface Needs {
  /** 1 if absent. A job that needs more cores than the machine has runs alone. */
  readonly cores?: number;
  /** Jobs with the same lock take turns. */
  readonly lock?: string;
}

/** Starts the first waiting job that fits, again and again. Resolves when no job runs or waits. */
export async function runJobs<Job extends Needs>(
  cores: number,
  waiting: () => readonly Job[],
  run: (job: Job) => Promise<void>,
): Promise<void> {
  const running = new Map<Promise<unknown>, Job>();
  const fits = (job: Job) => {
    const others = [...running.values()];
    const needed = [job, ...others].reduce((sum, each) => sum + (each.cores ?? 1), 0);
    const isLocked = job.lock !== undefined && others.some(({ lock }) => lock === job.lock);
    return others.length === 0 || (needed <= cores && !isLocked);
  };
  for (;;) {
    const job = waiting().find(fits);
    if (job !== undefined) {
      const ended: Promise<unknown> = run(job).then(() => running.delete(ended));
      running.set(ended, job);
    } else if (running.size > 0) await Promise.race(running.keys());
    else return;
  }
}
