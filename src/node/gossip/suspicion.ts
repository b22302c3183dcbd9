/** The timeout of a suspicion. The more members suspect on their own, the shorter it is (Lifeguard §IV.B). */
export interface Suspicion {
  readonly startedAt: number;
  /** The member that raised it. Its repeated accusation is no confirmation. */
  readonly from: string;
  readonly confirmations: readonly string[];
  /** The number of confirmations that give the shortest timeout. */
  readonly wanted: number;
  readonly timeoutMsMin: number;
  readonly timeoutMsMax: number;
  /** Whether this node has sent the accusation to the suspect directly, in addition to gossip. */
  readonly suspectNotified: boolean;
}

/**
 * Milliseconds until the suspect is declared dead; 0 or less when that is due.
 * timeout = max - (max - min) · log(confirmations + 1) / log(wanted + 1), at least min.
 */
export function remainingSuspicionTime(suspicion: Suspicion, now: number): number {
  const { startedAt, confirmations, wanted, timeoutMsMin, timeoutMsMax } = suspicion;
  const share = wanted < 1 ? 1 : Math.log(confirmations.length + 1) / Math.log(wanted + 1);
  const timeoutMs = timeoutMsMax - (timeoutMsMax - timeoutMsMin) * share;
  return Math.max(timeoutMsMin, timeoutMs) - (now - startedAt);
}

/**
 * When the accusation is sent to the suspect directly. That leaves time to refute if gossip missed one of the
 * two.
 */
export function notifiesSuspectAt({ startedAt, timeoutMsMin }: Suspicion): number {
  return startedAt + timeoutMsMin / 2;
}

/** The suspicion with this confirmation, or undefined if it is not a new one. */
export function confirm(suspicion: Suspicion, from: string): Suspicion | undefined {
  const { confirmations, wanted } = suspicion;
  if (confirmations.length >= wanted) return undefined;
  if (from === suspicion.from || confirmations.includes(from)) return undefined;
  return { ...suspicion, confirmations: [...confirmations, from] };
}
