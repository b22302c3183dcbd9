/**
 * Delays that keep requests from being lost: a task stops only after every reachable node has confirmed that it forwards no
 * new connection there. Until then its assignment still says `running`. Pure.
 */
import type { TaskID } from "../../base/ids.ts";
import { CONFIRMATION_MS_MAX, LAST_TASK_MS_MAX } from "../../shared/mesh/stop-limits.ts";
import type { Snapshot } from "../store/store.ts";

export interface StopDelay {
  /** The first endpoint revision without the task among the live endpoints. */
  readonly revision: number;
  /** Monotonic milliseconds. */
  readonly until: number;
  /** The end of the wait for nodes without a session. */
  readonly sessionlessUntil: number;
  /** A node that connects later does not begin the delay again. */
  readonly isLifted: boolean;
}

export type DelaysByTask = ReadonlyMap<TaskID, StopDelay>;

export interface DelayFacts {
  /** Tasks with connections that must stop, or are unhealthy. Delays of other tasks are dropped. */
  readonly stopping: Iterable<TaskID>;
  /** Whether no other task serves the clients of this one. */
  readonly isLast: (taskID: TaskID) => boolean;
  /** The mesh's present revision, in which none of `stopping` is live. */
  readonly revision: number;
  /** The confirmed revision of each session. */
  readonly applied: readonly number[];
  /** A node without a session is likely to return until then, so it is waited for. In the past if there is none. */
  readonly expectedUntil: number;
  readonly now: number;
}

export function planDelays(before: DelaysByTask, facts: DelayFacts): DelaysByTask {
  const confirmed = Math.min(...facts.applied);
  const after = new Map<TaskID, StopDelay>();
  for (const taskID of facts.stopping) {
    const delay = before.get(taskID) ?? {
      revision: facts.revision,
      until: facts.now + CONFIRMATION_MS_MAX,
      sessionlessUntil: facts.now + (facts.isLast(taskID) ? LAST_TASK_MS_MAX : CONFIRMATION_MS_MAX),
      isLifted: false,
    };
    const isExpecting = facts.now < Math.min(facts.expectedUntil, delay.sessionlessUntil);
    const isConfirmed = !isExpecting && confirmed >= delay.revision;
    const isLifted = delay.isLifted || isConfirmed || facts.now >= delay.until;
    after.set(taskID, { ...delay, isLifted });
  }
  return after;
}

/** Tasks that wait for the confirmation of a node. */
export function delayedTasks(delays: DelaysByTask): ReadonlySet<TaskID> {
  return new Set([...delays].filter(([, delay]) => !delay.isLifted).map(([taskID]) => taskID));
}

/** Tasks whose delay is over, and whose release is not in the store yet. */
export function unrecordedReleases(delays: DelaysByTask, snapshot: Snapshot): readonly TaskID[] {
  return [...delays]
    .filter(
      ([taskID, { isLifted }]) => isLifted && snapshot.get("task", taskID)?.isReleased !== true,
    )
    .map(([taskID]) => taskID);
}

/** When a delay ends without an event. Undefined without delays. */
export function nextDelayDeadline(
  delays: DelaysByTask,
  { now, expectedUntil }: Pick<DelayFacts, "now" | "expectedUntil">,
): number | undefined {
  const deadlines = [...delays.values()]
    .filter((delay) => !delay.isLifted)
    .map(({ until, sessionlessUntil }) => {
      const sessionlessEnd = Math.min(expectedUntil, sessionlessUntil);
      return now < sessionlessEnd ? sessionlessEnd : until;
    });
  return deadlines.length === 0 ? undefined : Math.min(...deadlines);
}

/** Tasks whose delay has reached its limit. */
export function overdueTasks(delays: DelaysByTask, now: number): readonly TaskID[] {
  return [...delays]
    .filter(([, { isLifted, until }]) => !isLifted && now >= until)
    .map(([taskID]) => taskID);
}
