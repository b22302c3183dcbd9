/** Limits for one pass of a control loop, so that the event loop can serve everything else. */
import type { Clock } from "./clock.ts";

/** The commit after a pass takes about as long as its plan. Both stay below 50 ms. */
const PASS_MS_MAX = 15;

/** Tasks that one transaction may write. */
export const CHANGES_PER_PASS = 500;

/** A pass handles at least this many objects, since its preparation takes time too. */
export const OBJECTS_PER_PASS_MIN = 250;

/** The returned function checks whether the pass has used its time. */
export function passBudget(clock: Clock): () => boolean {
  const until = clock.monotonic() + PASS_MS_MAX;
  return () => clock.monotonic() > until;
}
