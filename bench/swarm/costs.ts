/** What the guest measures and sends to the benchmark, one line of JSON for each cluster. Pure. */
import type { ClusterKind } from "../control/cluster.ts";

export const PATHS = ["kept-local", "kept-remote", "new-local", "new-remote"] as const;
export type PathName = (typeof PATHS)[number];

export interface ClusterCosts {
  readonly kind: ClusterKind;
  /** Thousands of instructions for a request, with everything that takes part: one figure for each round. */
  readonly requests: Readonly<Record<PathName, readonly number[]>>;
  /** Millions of instructions in a second that all daemons of the cluster use at rest. */
  readonly atRest: number;
}
