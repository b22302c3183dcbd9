/** The result of one orchestrator's side, and the figures that it takes from a client's samples. Pure. */
import type { Sample } from "./clients/client-process.ts";
import type { Harm } from "./program.ts";

/** A shorter time between two served requests is no outage. */
const GAP_MS_MIN = 2_000;

export interface Case {
  readonly program: string;
  readonly operation: string;
}

export type Outcome = Case &
  (
    | { readonly kind: "not set"; readonly reason: string }
    | { readonly kind: "played"; readonly steps: readonly StepOutcome[]; readonly harm: Harm }
  );

export interface StepOutcome {
  readonly name: string;
  /** The time until the program reached the step's goal and stayed there, or until the step's limit. */
  readonly tookMs: number;
  /** The reason why it had not reached the goal at the limit. */
  readonly missing?: string;
  readonly outageMs: number;
  /** The number of tasks that stop one after the other. */
  readonly turns: number;
}

/** The sum of the times in which the client was not served. */
export function outageOf(samples: readonly Sample[], fromMs: number, toMs: number): number {
  const served = samples
    .filter(({ kind, atMs }) => kind === "served" && atMs > fromMs && atMs < toMs)
    .map(({ atMs }) => atMs);
  const gaps = [...served, toMs].map((time, at) => time - (served[at - 1] ?? fromMs));
  return gaps.filter((gap) => gap >= GAP_MS_MIN).reduce((sum, gap) => sum + gap, 0);
}

/** The highest count of each kind that a check has found. */
export function harmOf(samples: readonly Sample[], fromMs: number): Harm {
  const worst: Record<string, number> = {};
  for (const sample of samples) {
    if (sample.kind !== "checked" || sample.atMs < fromMs) continue;
    for (const [kind, count] of Object.entries(sample.condition.harm ?? {}))
      if (count > (worst[kind] ?? 0)) worst[kind] = count;
  }
  return worst;
}
