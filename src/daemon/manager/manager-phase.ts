/**
 * The phases of a manager, as a pure function from phase and event to the next phase.
 *
 *     opening ──▶ following ──▶ taking over ──▶ leading
 *                     ▲──────────────┴─────────────┘
 *
 * Each phase can end in "stopped", and no event leads out of that.
 */
import { unreachable } from "../../base/assert.ts";

/** `Opened` has the parts that need a readable store, and `Leader` the parts that only the leader runs. */
export type ManagerPhase<Opened, Leader> =
  | { readonly kind: "opening"; readonly opened?: never; readonly leader?: never }
  | { readonly kind: "following"; readonly opened: Opened; readonly leader?: never }
  /** The manager is elected, and the leader's parts start. */
  | { readonly kind: "taking over"; readonly opened: Opened; readonly leader?: never }
  | { readonly kind: "leading"; readonly opened: Opened; readonly leader: Leader }
  | { readonly kind: "stopped"; readonly opened: Opened | undefined; readonly leader?: never };

export type ManagerEvent<Opened, Leader> =
  | { readonly kind: "opened"; readonly opened: Opened }
  | { readonly kind: "elected" }
  | { readonly kind: "leader started"; readonly leader: Leader }
  | { readonly kind: "deposed" }
  | { readonly kind: "stop" };

/** An event that comes too late changes nothing. The caller stops a leader that the next phase does not have. */
export function nextPhase<Opened, Leader>(
  phase: ManagerPhase<Opened, Leader>,
  event: ManagerEvent<Opened, Leader>,
): ManagerPhase<Opened, Leader> {
  switch (event.kind) {
    case "opened":
      return phase.kind === "opening" ? { kind: "following", opened: event.opened } : phase;
    case "elected":
      return phase.kind === "following" ? { kind: "taking over", opened: phase.opened } : phase;
    case "leader started":
      if (phase.kind !== "taking over") return phase;
      return { kind: "leading", opened: phase.opened, leader: event.leader };
    case "deposed":
      if (phase.kind !== "taking over" && phase.kind !== "leading") return phase;
      return { kind: "following", opened: phase.opened };
    case "stop":
      return { kind: "stopped", opened: phase.opened };
    default:
      return unreachable(event);
  }
}

/** Users can write before the control loops have started. */
export function mayWrite({ kind }: ManagerPhase<unknown, unknown>): boolean {
  return kind === "taking over" || kind === "leading";
}
