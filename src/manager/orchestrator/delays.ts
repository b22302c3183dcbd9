/**
 * Measures delays since stored times of day. The host's clock can be set during a delay, so the monotonic clock
 * measures the rest.
 */

export interface Moment {
  /** Milliseconds since the epoch, as in the store's times. */
  readonly nowMs: number;
  /** Milliseconds that never go back, from an arbitrary start. */
  readonly monotonicMs: number;
}

export class Delays {
  /** The monotonic time of the last failed write. */
  writableSince = Number.NEGATIVE_INFINITY;
  /** For each object, the times of day with their monotonic times. */
  readonly #known = new Map<string, Map<number, number>>();
  readonly #states = new Map<string, number>();

  /**
   * The monotonic time of this time of day. If it is in the future, the clock was set back, and the present time
   * counts.
   */
  since(id: string, timeMs: number, { nowMs, monotonicMs }: Moment): number {
    const known = this.#known.get(id) ?? new Map<number, number>();
    const since = known.get(timeMs) ?? monotonicMs - Math.max(0, nowMs - timeMs);
    this.#known.set(id, known.set(timeMs, since));
    return since;
  }

  /** The node's state has changed, or this manager has begun to lead. */
  noteState(nodeID: string, monotonicMs: number): void {
    this.#states.set(nodeID, monotonicMs);
  }

  /**
   * The monotonic time from which this manager knows the node's present state. A stored time could shorten a wait, because
   * the clocks of two managers differ.
   */
  stateSince(nodeID: string, { monotonicMs }: Moment): number {
    return this.#states.get(nodeID) ?? monotonicMs;
  }

  /** Call it when the object is removed. */
  forget(id: string): void {
    this.#states.delete(id);
    this.#known.delete(id);
  }
}
