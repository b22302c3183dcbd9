/**
 * Decides why a task's container has ended. Pure. `task-end.ts` feeds it events, and `step.ts` turns the cause and the
 * exit code into the task's last state.
 */
import { unreachable } from "../../../base/assert.ts";

export type StopCause =
  /** A user has sent the stop signal, as with `docker stop`. The exit code decides, as in Docker. */
  | "command"
  /** The agent or a stopping Engine has sent the stop signal, or the host has lost power. */
  | "interruption"
  /** The agent has stopped the container because a user had started it again. */
  | "restart"
  /** The agent has stopped the container because its health check failed. */
  | "failed check";

export interface EndState {
  /** Why the agent stops the container. */
  readonly byAgent: Exclude<StopCause, "command"> | undefined;
  /** The sender of the last stop signal while the task was to run. `unknown` until the Engine answers or ends. */
  readonly sender: "unknown" | "user" | "Engine" | undefined;
  readonly isHostStopping: boolean;
}

export const NOT_ENDING: EndState = {
  byAgent: undefined,
  sender: undefined,
  isHostStopping: false,
};

export type EndEvent =
  /** Without a cause, managers or the host's shutdown have asked for the stop. */
  | { readonly kind: "agent stops"; readonly cause?: "failed check" | "restart" | undefined }
  | { readonly kind: "stop signal"; readonly mustStop: boolean }
  | { readonly kind: "Engine accepts a client" }
  | { readonly kind: "Engine away" }
  | { readonly kind: "host stops" };

/**
 * The Engine's event is the same for a user's signal and for its own. But a stopping Engine accepts no further client,
 * so the signal was a user's if the same Engine accepts one afterwards.
 */
export function endStep(state: EndState, event: EndEvent): EndState {
  switch (event.kind) {
    case "agent stops":
      return { ...state, byAgent: event.cause ?? state.byAgent ?? "interruption" };
    case "stop signal":
      return event.mustStop
        ? endStep(state, { kind: "agent stops" })
        : { ...state, sender: "unknown" };
    case "Engine accepts a client":
      return state.sender === "unknown" ? { ...state, sender: "user" } : state;
    case "Engine away":
      return state.sender === "unknown" ? { ...state, sender: "Engine" } : state;
    case "host stops":
      return { ...state, isHostStopping: true };
    default:
      return unreachable(event);
  }
}

/** The traces of a container's end that outlive a daemon. */
export interface EndRecord {
  /** The Engine found its process gone, as after a power failure. */
  readonly isLost?: boolean;
  /** The keeper's record of its stop signal. */
  readonly signal?: { readonly isCommand?: true } | undefined;
}

/**
 * Undefined if nothing has stopped the program. The first of these decides:
 *
 * 1. The agent's own stop.
 * 2. A stop signal that this daemon has seen.
 * 3. A lost process.
 * 4. A stop signal that the keeper has recorded.
 */
export function causeOf(
  { byAgent, sender }: EndState,
  { isLost, signal }: EndRecord = {},
): StopCause | undefined {
  if (byAgent !== undefined) return byAgent;
  if (sender !== undefined) return sender === "user" ? "command" : "interruption";
  if (isLost === true) return "interruption";
  return signal && (signal.isCommand ? "command" : "interruption");
}

export interface EndWorld {
  readonly isEngineStopping: boolean;
  /** Without `live-restore` only, because its tasks then end with it. */
  readonly isEngineAway: boolean;
  /** The task has stopped listening. */
  readonly isSilent: boolean;
}

/** Whether a running task is about to end with its Engine or its host. A killed Engine sends no events. */
export function endsWithEngineOrHost(state: EndState, world: EndWorld): boolean {
  if (state.isHostStopping || (world.isEngineAway && world.isSilent)) return true;
  return world.isEngineStopping && causeOf(state) === "interruption";
}
