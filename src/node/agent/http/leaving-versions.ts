/**
 * Keeps the last task of a version for a moment after it has begun to drain. A page that it has just sent asks for scripts
 * that no other task has. Managers stop a task when all nodes have confirmed its drain, so this node delays that.
 */
import type { Clock, Timer } from "../../../base/clock.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import type { MeshEndpoint, MeshService } from "../../../shared/mesh/mesh.ts";
import type { AppliedMesh } from "../facts.ts";
import { routedServices } from "./proxy-view.ts";

/** The time between a page and the requests for its scripts. Later requests for the old names get 404. */
export const LAST_SCRIPTS_MS = 2_000;

interface Departure {
  readonly taskIDs: readonly string[];
  /** The last mesh in which these tasks were live. */
  readonly before: AppliedMesh;
  readonly timer: Timer;
}

export class LeavingVersions {
  readonly #clock: Clock;
  readonly #onEnd: () => void;
  #last: AppliedMesh | undefined;
  /** The versions that are leaving, the oldest first. */
  readonly #departures = new Set<Departure>();

  constructor(clock: Clock, onEnd: () => void) {
    this.#clock = clock;
    this.#onEnd = onEnd;
  }

  /** Returns the tasks that still get repeated requests, and the newest mesh in which none of them drains. */
  follow(applied: AppliedMesh): { taskIDs: ReadonlySet<string>; confirmable: AppliedMesh } {
    const before = this.#last ?? applied;
    this.#last = applied;
    const taskIDs = routedServices(applied.view)
      .flatMap(lastOfVersions)
      .map(({ taskID }) => taskID)
      .filter((taskID) => liveIn(before).has(taskID));
    if (taskIDs.length > 0) this.#add(taskIDs, before);
    const all = [...this.#departures];
    return {
      taskIDs: new Set(all.flatMap((one) => one.taskIDs)),
      confirmable: all[0]?.before ?? applied,
    };
  }

  stop(): void {
    for (const { timer } of this.#departures) timer.cancel();
  }

  #add(taskIDs: readonly string[], before: AppliedMesh): void {
    const timer = this.#clock.timer("leaving version", LAST_SCRIPTS_MS, () => {
      this.#departures.delete(departure);
      this.#onEnd();
    });
    const departure = { taskIDs, before, timer };
    this.#departures.add(departure);
  }
}

const liveIn = onceForEach(({ view }: AppliedMesh) => {
  const endpoints = routedServices(view).flatMap((service) => service.endpoints);
  return new Set(endpoints.flatMap(({ taskID, state }) => (state === "live" ? taskID : [])));
});

/** The tasks that drain on purpose, and whose version has no live task while another one has. */
function lastOfVersions({ endpoints }: MeshService): readonly MeshEndpoint[] {
  const versioned = endpoints.filter(({ version }) => version !== undefined);
  const live = new Set(versioned.flatMap((one) => (one.state === "live" ? one.version : [])));
  if (live.size === 0) return [];
  return versioned.filter(
    ({ state, silent, suspect, version }) =>
      state === "draining" && !silent && !suspect && !live.has(version),
  );
}
