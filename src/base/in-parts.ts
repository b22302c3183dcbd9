import { setImmediate } from "node:timers/promises";

/** A computation that pauses now and then, so that its caller can do other work. */
export type InParts<T> = Generator<void, T, void>;

/** Runs it without a pause. */
export function atOnce<T>(steps: InParts<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Gives the event loop a turn at each pause. Resolves to undefined when `isStopped` before the end. */
export async function inTurns<T>(
  steps: InParts<T>,
  isStopped: () => boolean,
): Promise<T | undefined> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    await setImmediate();
    if (isStopped()) return undefined;
  }
}
