/**
 * The phases of a node's session with a manager, as a pure function from phase and event to the next phase and effects.
 *
 *     stopped ──▶ connecting ──▶ open ──▶ leaving ──▶ stopped
 *                   ▲    │        │
 *                   │    ▼        │
 *                   waiting ◀─────┘
 */

export type SessionPhase = "stopped" | "waiting" | "connecting" | "open" | "leaving";

export type SessionEvent =
  | "start"
  /** It is time for the next attempt. */
  | "due"
  /** The manager has accepted the node. */
  | "welcome"
  /** The connection has failed or ended. */
  | "lost"
  /** The node leaves its cluster. */
  | "leave"
  | "stop";

export type SessionEffect =
  | "connect"
  | "close"
  | "send leave"
  /** Tells the node's other parts that an open session has ended. */
  | "report loss"
  | "retry after attempt"
  | "retry after session";

export interface SessionStep {
  readonly phase: SessionPhase;
  readonly effects: readonly SessionEffect[];
}

const to = (phase: SessionPhase, ...effects: SessionEffect[]): SessionStep => ({ phase, effects });

const STEPS: Record<SessionPhase, Partial<Record<SessionEvent, SessionStep>>> = {
  stopped: {
    start: to("connecting", "connect"),
  },
  waiting: {
    due: to("connecting", "connect"),
    leave: to("stopped"),
    stop: to("stopped"),
  },
  connecting: {
    due: to("connecting", "close", "connect"),
    welcome: to("open"),
    lost: to("waiting", "close", "retry after attempt"),
    leave: to("stopped", "close"),
    stop: to("stopped", "close"),
  },
  open: {
    lost: to("waiting", "close", "report loss", "retry after session"),
    leave: to("leaving", "send leave"),
    stop: to("stopped", "close"),
  },
  leaving: {
    // The manager answers by ending the session.
    lost: to("stopped", "close", "report loss"),
    stop: to("stopped", "close"),
  },
};

/** An event without an entry in the table changes nothing. */
export function step(phase: SessionPhase, event: SessionEvent): SessionStep {
  return STEPS[phase][event] ?? to(phase);
}
