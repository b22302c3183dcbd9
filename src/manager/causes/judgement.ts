/** Decides which causes are problems, and which are only remarks. Pure. */
import type { Cause, CauseKind } from "./cause.ts";

export interface Judgement {
  /** They set the service's condition, the exit status of `weft why` and the alerts. The worst comes first. */
  readonly problems: readonly Cause[];
  readonly remarks: readonly Cause[];
}

/** These kinds show that a program fails, and leave open why. */
const SYMPTOMS: readonly CauseKind[] = ["crash", "cannot-start", "unhealthy", "server-errors"];

/**
 * Judges the causes of one service. A problem cannot be silenced, so a service that works as intended must have none.
 *
 * 1. A cause whose harm is seen or certain is a problem.
 * 2. A cause with possible harm is a problem while one of its tasks has a symptom. A symptom without tasks concerns all.
 * 3. Any other cause is a remark.
 */
export function judged(causes: readonly Cause[]): Judgement {
  const symptoms = causes.filter((one) => isHarmful(one) && SYMPTOMS.includes(one.kind));
  const suffering = new Set(symptoms.flatMap(({ taskIDs }) => taskIDs));
  const allSuffer = symptoms.some(({ taskIDs }) => taskIDs.length === 0);
  const isProblem = (one: Cause) =>
    isHarmful(one) ||
    (one.harm === "possible" && (allSuffer || one.taskIDs.some((id) => suffering.has(id))));
  return {
    problems: causes.filter(isProblem).sort((a, b) => rankOf(a) - rankOf(b)),
    remarks: causes.filter((one) => !isProblem(one)),
  };
}

export function isHarmful({ harm }: Pick<Cause, "harm">): boolean {
  return harm === undefined;
}

function rankOf({ severity }: Cause): number {
  return severity === "failing" ? 0 : 1;
}
