/**
 * The virtual clock of tests with real sockets or files. It advances by one step in a turn of the event loop, and never
 * faster than real time. On a busy machine it slows down with the process, so no deadline passes while the process waits
 * for a processor.
 */
import type { Clock } from "../clock.ts";
import { FakeClock } from "./fake-clock.ts";

const STEP_MS = 5;

const virtual = new FakeClock();
let pace: NodeJS.Timeout | undefined;

export const pacedClock: Clock = {
  // TLS checks certificates by the real date.
  now: () => Date.now(),
  monotonic: () => virtual.monotonic(),
  timer(name, delayMs, callback) {
    pace ??= setInterval(() => virtual.advance(STEP_MS), STEP_MS).unref();
    return virtual.timer(name, Math.max(0, delayMs), callback);
  },
};
