/** Measures how long pending tasks have waited for the nodes with their volumes. */

/** The waits of pending tasks, by the monotonic clock. Each leader measures them anew. */
export class HomeWaits {
  readonly #waits = new Map<string, { readonly sinceMs: number; readonly untilMs: number }>();

  /** The wait begins with the first call for a task. */
  isOver(taskID: string, waitMs: number, monotonicMs: number): boolean {
    const sinceMs = this.#waits.get(taskID)?.sinceMs ?? monotonicMs;
    this.#waits.set(taskID, { sinceMs, untilMs: sinceMs + waitMs });
    return sinceMs + waitMs <= monotonicMs;
  }

  /** The next end of a wait after this time. Infinite without one. */
  nextEndAfter(monotonicMs: number): number {
    return [...this.#waits.values()]
      .filter(({ untilMs }) => untilMs > monotonicMs)
      .reduce((next, { untilMs }) => Math.min(next, untilMs), Number.POSITIVE_INFINITY);
  }

  forget(taskID: string): void {
    this.#waits.delete(taskID);
  }
}
