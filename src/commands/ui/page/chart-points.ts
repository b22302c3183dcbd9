/** The points of a chart of the last 15 minutes. Pure. */
import { HISTORY_STEP_MS, HISTORY_STEPS } from "../../../shared/mesh/traffic-history.ts";
import type { TrafficStep } from "../ui-state.ts";

export interface Series {
  readonly now: number;
  readonly steps: readonly TrafficStep[];
  readonly ports: readonly string[];
  /** 0: connections, 1: bytes. */
  readonly field: 0 | 1;
  /** Earlier steps were not counted, and have no point. */
  readonly since?: number;
}

/** A step is shown once it was counted for this long. Its rate is too inaccurate before. */
const COUNTED_MS_MIN = 3_000;

/** Seconds and rates. A step that was not counted has null, which charts draw as a gap. */
export function pointsOf(series: Series): [number[], (number | null)[]] {
  const { now, steps, ports, field, since = -Infinity } = series;
  const current = now - (now % HISTORY_STEP_MS);
  const last = now - current < COUNTED_MS_MIN ? current - HISTORY_STEP_MS : current;
  const byTime = new Map(steps.map((step) => [step.at, step]));
  const times = Array.from(
    { length: HISTORY_STEPS },
    (_, n) => last - (HISTORY_STEPS - 1 - n) * HISTORY_STEP_MS,
  );
  const values = times.map((at) => {
    const step = byTime.get(at);
    if (at < since || step === undefined || step.countedMs < COUNTED_MS_MIN) return null;
    const sum = ports.reduce((total, port) => total + (step.ports[port]?.[field] ?? 0), 0);
    return sum / (step.countedMs / 1_000);
  });
  return [times.map((at) => at / 1_000), values];
}

export const SPARKLINE_HEIGHT = 16;

/** An SVG path with one unit for each step. Empty without traffic. */
export function sparklineOf(series: Series): string {
  const [, values] = pointsOf(series);
  const peak = Math.max(...values.map((value) => value ?? 0));
  if (peak === 0) return "";
  return values
    .map((value, x) => {
      if (value === null) return "";
      const pen = typeof values[x - 1] === "number" ? "L" : "M";
      return `${pen}${x},${Math.round(SPARKLINE_HEIGHT * (1 - value / peak))}`;
    })
    .join("");
}
