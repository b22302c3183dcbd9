/**
 * One direction of a TCP connection. It delivers segments in order, and repeats lost ones with Linux's growing pauses.
 * So a connection survives a partition, and stays silent for a while after its end.
 */
import type { Host } from "./host.ts";

/** TCP_RTO_MIN, TCP_RTO_MAX and `tcp_retries2` of Linux. */
const RETRY_MS_MIN = 200;
const RETRY_MS_MAX = 120_000;
const RETRIES_MAX = 15;

export interface PipeEnds<Segment> {
  readonly from: Host;
  readonly to: Host;
  /** Runs in no process. */
  readonly onArrival: (segment: Segment) => void;
  /** The sender has given up. */
  readonly onTimeout: () => void;
}

export class Pipe<Segment> {
  readonly #ends: PipeEnds<Segment>;
  #unsent: Segment[] = [];
  #lastArrivalAt = 0;
  #retries = 0;
  #isWaiting = false;

  constructor(ends: PipeEnds<Segment>) {
    this.#ends = ends;
  }

  send(segment: Segment): void {
    this.#unsent.push(segment);
    if (!this.#isWaiting) this.#transmit();
  }

  /** Drops the segments that have not left the sender. */
  clear(): void {
    this.#unsent = [];
  }

  #transmit(): void {
    const { from, to, onArrival } = this.#ends;
    const { world } = from;
    const isAcknowledged = world.network.reaches(to, from);
    // Without acknowledgements, a sender only repeats what has arrived already.
    const takesMs =
      isAcknowledged || this.#retries === 0 ? world.network.transit(from, to) : undefined;
    if (takesMs !== undefined) {
      const segments = this.#unsent;
      this.#unsent = [];
      // A later segment never overtakes, whatever the rounding of times.
      this.#lastArrivalAt = Math.max(this.#lastArrivalAt + 1e-6, world.now + takesMs);
      world.at(this.#lastArrivalAt - world.now, () => segments.forEach(onArrival));
    }
    this.#isWaiting = takesMs === undefined || !isAcknowledged;
    if (!this.#isWaiting) this.#retries = 0;
    else if (this.#retries >= RETRIES_MAX) this.#ends.onTimeout();
    else
      world.at(Math.min(RETRY_MS_MIN * 2 ** this.#retries++, RETRY_MS_MAX), () => this.#transmit());
  }
}
