/** How long a silent node is only suspected. Managers and nodes apply the same times. */

/** A silent node is hung if its keeper leaves a question unanswered for this time. A busy host answers sooner. */
export const HUNG_MS = 6_000;

/** A suspected node is lost after this time. With the time to notice the failure, that is within 30 s. */
const SUSPECTED_MS = 25_000;

/** The time from the finding that a node is in this state until it is lost. */
export function lostAfterMs(condition: "unreachable" | "hung"): number {
  return condition === "hung" ? SUSPECTED_MS - HUNG_MS : SUSPECTED_MS;
}
