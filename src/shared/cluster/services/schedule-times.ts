/** The times that a crontab's expression gives in a time zone. Pure. */
import { Cron, CronPattern } from "croner";
import type { TimeZone } from "../../../base/time-zones/time-zone.ts";

/** No zone changes its offset twice within this time before and after a moment. */
const NEAR_MS = 86_400_000;
const OPTIONS = { mode: "5-part", utcOffset: 0 } as const;

/**
 * The first time after `timeMs`. Infinite without such a time. croner would take a zone's rules from Node.js, so it only finds
 * the local times, which it takes for UTC.
 */
export function nextTimeOf(expression: string, zone: TimeZone, timeMs: number): number {
  // Without a function to call, croner sets no timer.
  const cron = new Cron(expression, OPTIONS);
  const { isFixedTime } = new CronPattern(expression, undefined, OPTIONS);
  let localMs = timeMs + Math.min(zone(timeMs), zone(timeMs + NEAR_MS));
  let nextMs = Number.POSITIVE_INFINITY;
  for (;;) {
    const found = cron.nextRun(new Date(localMs));
    if (found === null) return nextMs;
    localMs = found.getTime();
    const offsets = [zone(localMs - NEAR_MS), zone(localMs + NEAR_MS)];
    const [earliest, latest] = [localMs - Math.max(...offsets), localMs - Math.min(...offsets)];
    const moments = [earliest, latest].filter((ms) => ms + zone(ms) === localMs);
    // As in Vixie cron, a job for one time of day runs once: the first time, or right after a skipped hour.
    const runs = isFixedTime ? [moments[0] ?? changeBetween(zone, earliest, latest)] : moments;
    nextMs = Math.min(nextMs, ...runs.filter((ms) => ms > timeMs));
    // In a repeated hour, a later local time can come first.
    if (earliest >= nextMs) return nextMs;
  }
}

function changeBetween(zone: TimeZone, beforeMs: number, afterMs: number): number {
  if (afterMs - beforeMs <= 1) return afterMs;
  const middleMs = Math.floor((beforeMs + afterMs) / 2);
  return zone(middleMs) === zone(beforeMs)
    ? changeBetween(zone, middleMs, afterMs)
    : changeBetween(zone, beforeMs, middleMs);
}
