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

/** The time of planning, and the earliest time at which the plan can change without an event. */
export class Deadlines {
  readonly nowMs: number;
  readonly now: string;
  readonly #moment: Moment;
  readonly #delays: Delays;
  #nextMs: number | undefined;

  constructor(moment: Moment, delays: Delays) {
    this.nowMs = moment.nowMs;
    this.now = new Date(moment.nowMs).toISOString();
    this.#moment = moment;
    this.#delays = delays;
  }

  /** When to plan again, by the monotonic clock. Undefined if only an event can change the plan. */
  get nextMs(): number | undefined {
    return this.#nextMs;
  }

  /** Whether this much time has passed since a time of the object. If not, the service is planned again then. */
  reached(id: string, timeMs: number, delayMs: number): boolean {
    return this.#isPast(this.#delays.since(id, timeMs, this.#moment) + delayMs);
  }

  /** The same for the time that the node has been in its present state. */
  hasLasted(nodeID: string, delayMs: number): boolean {
    return delayMs === 0 || this.#isPast(this.#delays.stateSince(nodeID, this.#moment) + delayMs);
  }

  /** The same for the time since the orchestrator's last failed write. */
  hasBeenWritable(delayMs: number): boolean {
    return this.#isPast(this.#delays.writableSince + delayMs);
  }

  planAgainIn(delayMs: number): void {
    this.#isPast(this.#moment.monotonicMs + delayMs);
  }

  #isPast(atMs: number): boolean {
    if (atMs <= this.#moment.monotonicMs) return true;
    if (Number.isFinite(atMs)) this.#nextMs = Math.min(this.#nextMs ?? atMs, atMs);
    return false;
  }
}
