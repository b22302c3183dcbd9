/**
 * Gathers the removals of services into one pass. `docker stack rm` sends a request for each service, and each pass makes the
 * nodes write rules into all containers that remain. Any other change starts a pass at once, which includes the removals.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import type { Change, Store } from "../store/store.ts";

/** The time without a service's removal after which the pause ends. */
export const QUIET_MS = 100;
/** The longest pause, while removals continue. */
export const PAUSE_MS_MAX = 1_000;

export interface RemovalPauseComponents {
  readonly store: Pick<Store, "view">;
  readonly clock: Clock;
  readonly onOver: () => void;
}

export class RemovalPause {
  readonly #components: RemovalPauseComponents;
  #pause: { readonly endsAt: number; readonly timer: Timer } | undefined;

  constructor(components: RemovalPauseComponents) {
    this.#components = components;
  }

  /** Whether the change can wait for the end of the pause. A service's removal begins or extends the pause. */
  delays(change: Change): boolean {
    if (change.kind === "service" && change.action === "remove") {
      this.#extend();
      return true;
    }
    if (this.#pause === undefined || change.kind !== "task") return false;
    const { oneOff, serviceID } = change.object;
    return oneOff === undefined && !this.#components.store.view().get("service", serviceID);
  }

  stop(): void {
    this.#pause?.timer.cancel();
    this.#pause = undefined;
  }

  #extend(): void {
    const { clock, onOver } = this.#components;
    const now = clock.monotonic();
    const endsAt = this.#pause?.endsAt ?? now + PAUSE_MS_MAX;
    this.stop();
    const timer = clock.timer("removals", Math.max(0, Math.min(QUIET_MS, endsAt - now)), () => {
      this.#pause = undefined;
      onOver();
    });
    this.#pause = { endsAt, timer };
  }
}
