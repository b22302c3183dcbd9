/**
 * Checks that a session's manager is still there. The manager sets the time of each heartbeat, and answers it. Without
 * an answer within the manager's grace period, the session is over.
 */
import { type Clock, type Timer } from "../../../base/clock.ts";
import type { Meters } from "../../../base/metrics/meters.ts";
import type { HeartbeatAnswer } from "../../../shared/protocol/gen/weft_pb.ts";

/**
 * Time limit for the manager's welcome after the first SYN, and for its answer to a heartbeat that checks a doubtful
 * session.
 */
const ANSWER_MS_MAX = 5_000;
/**
 * The limit for the welcome if there are other managers to try. It doubles with each failure, because all nodes connect
 * to a new leader at once.
 */
const OTHER_MS_MIN = 1_000;
/** Allowance for late timers. */
const LATE_MS_MAX = 100;
const NO_ANSWER = "the manager does not answer";

export interface SessionPulseComponents {
  readonly clock: Clock;
  readonly meters?: Meters | undefined;
  /** Sends a heartbeat. */
  readonly sendHeartbeat: () => void;
  /** The manager has not answered for too long. */
  readonly onSilent: (why: string) => void;
}

export class SessionPulse {
  readonly #components: SessionPulseComponents;
  #silence: Timer | undefined;
  /** When the session counts as lost. */
  #silentBy = Number.POSITIVE_INFINITY;
  #next: Timer | undefined;
  /** When the next heartbeat is due. */
  #dueAt = Number.POSITIVE_INFINITY;
  /** When the unanswered heartbeat was sent. */
  #heartbeatAt: number | undefined;

  constructor(components: SessionPulseComponents) {
    this.#components = components;
  }

  /** The node connects to the manager. `failures`: earlier attempts, if there are other managers to try. */
  start(failures = Number.POSITIVE_INFINITY): void {
    const waitMs = Math.min(OTHER_MS_MIN * 2 ** failures, ANSWER_MS_MAX);
    this.#expectWithin(waitMs, "no welcome in time");
  }

  stop(): void {
    this.#silence?.cancel();
    this.#next?.cancel();
  }

  /**
   * The manager also sends new times after a change of the cluster. They bring the next heartbeat forward and never delay
   * it, because such changes may come without a pause.
   */
  onAnswer({ nextMs, graceMs }: HeartbeatAnswer): void {
    const { clock, meters } = this.#components;
    const now = clock.monotonic();
    this.#expectWithin(nextMs + graceMs, NO_ANSWER);
    if (this.#heartbeatAt !== undefined) {
      meters?.heartbeat.observe(now - this.#heartbeatAt);
      this.#heartbeatAt = undefined;
      this.#dueAt = Number.POSITIVE_INFINITY;
    }
    this.#dueAt = Math.min(this.#dueAt, now + nextMs);
    this.#next?.cancel();
    const pauseMs = Math.max(0, this.#dueAt - now);
    this.#next = clock.timer("heartbeat", pauseMs, () => this.#sendHeartbeat());
  }

  /**
   * Sends a heartbeat at once, because the manager may have ended this session while it was unreachable. With rare
   * heartbeats the node would notice that late.
   */
  checkNow(): void {
    const leftMs = this.#silentBy - this.#components.clock.monotonic();
    if (leftMs > ANSWER_MS_MAX) this.#expectWithin(ANSWER_MS_MAX, NO_ANSWER);
    this.#sendHeartbeat();
  }

  #sendHeartbeat(): void {
    this.#heartbeatAt = this.#components.clock.monotonic();
    this.#components.sendHeartbeat();
  }

  /**
   * A late timer shows that this process was suspended, and that answers may wait to be read. The limit is then
   * extended by the delay, but only once, because the timers of a starved process are always late.
   */
  #expectWithin(waitMs: number, why: string, isAgain = false): void {
    const { clock, onSilent } = this.#components;
    const dueAt = clock.monotonic() + waitMs;
    this.#silentBy = dueAt;
    this.#silence?.cancel();
    this.#silence = clock.timer("manager silent", waitMs, () => {
      const lateMs = Math.min(clock.monotonic() - dueAt, ANSWER_MS_MAX);
      if (lateMs > LATE_MS_MAX && !isAgain) this.#expectWithin(lateMs, why, true);
      else onSilent(why);
    });
  }
}
