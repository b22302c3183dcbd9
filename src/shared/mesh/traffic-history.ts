/** The recent traffic of published ports, as nodes record it and `weft ui` draws it. */

/** A history covers 15 minutes. */
export const HISTORY_STEP_MS = 15_000;
export const HISTORY_STEPS = 60;

export interface HistoryStep {
  /** The beginning in milliseconds since the epoch. */
  readonly at: number;
  readonly ports: readonly CarriedByPort[];
}

export interface CarriedByPort {
  /** As "tcp/8080", or "udp/53#2" for a further service of the port. */
  readonly port: string;
  readonly connections: number;
  /** In both directions. */
  readonly bytes: number;
}
