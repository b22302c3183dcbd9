/** The steps and time limits of a daemon's stop. The API stops between `prepareStop` and `stopNode`. */

import { type Clock, within } from "../base/clock.ts";
import type { NodeLife } from "./life/node-life.ts";

/**
 * The time that a stopping daemon waits for requests to the Engine. A task may take minutes to stop, and the next
 * daemon continues with it.
 */
const ENGINE_LEFT_MS = 1_000;

/** A daemon that got SIGTERM ends after this time at the latest. The next one continues from the disk and the kernel. */
export const STOP_MS_MAX = 30_000;

/** The time for tasks to end when the host shuts down. The Engine stops the remaining ones. */
const TASKS_ENDED_MS_MAX = 15_000;

/** Hands the leadership over, and ends the tasks if the host shuts down. The API must still answer other managers. */
export async function prepareStop(
  life: NodeLife,
  clock: Clock,
  isHostStopping: () => Promise<boolean>,
): Promise<void> {
  await life.running?.manager?.handOver();
  if (!(await isHostStopping())) return;
  // Without this, the Engine would end the tasks after the daemon, which could then not report that they stop serving.
  const member = life.running?.member;
  if (member !== undefined) await within(clock, TASKS_ENDED_MS_MAX, member.endTasks());
}

/** Stops the node's components, and cuts their requests to the Engine if these take long. */
export async function stopNode(
  life: NodeLife,
  clock: Clock,
  engine: { close(): void },
): Promise<void> {
  const leaving = clock.timer("engine left", ENGINE_LEFT_MS, () => engine.close());
  await life.stop();
  leaving.cancel();
}
