/** Waits for Ctrl-C. A pending promise alone does not keep a process alive. */

import { keepProcessAlive } from "../base/clock.ts";

/** Fires at the next SIGINT or SIGTERM. */
export function interruption(): AbortSignal {
  const controller = new AbortController();
  const onSignal = () => controller.abort(new Error("interrupted"));
  for (const name of ["SIGINT", "SIGTERM"] as const) process.once(name, onSignal);
  return controller.signal;
}

/** Keeps the process alive until the signal fires. */
export async function stayUp(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  using _alive = keepProcessAlive();
  await new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));
}
