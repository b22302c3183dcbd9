/** What the guest measures and sends to the benchmark, one line of JSON for each cluster. Pure. */
import { InvalidParameterError } from "../../src/base/errors.ts";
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

/** Only these requests cross between nodes, so only they are encrypted. */
export const REMOTE_PATHS = ["kept-remote", "new-remote"] as const;
export type RemoteCosts = Pick<ClusterCosts["requests"], (typeof REMOTE_PATHS)[number]>;

export interface EncryptionCosts {
  readonly plain: RemoteCosts;
  readonly encrypted: RemoteCosts;
}

const PREFIX = "COSTS ";

export function lineOf(costs: ClusterCosts | EncryptionCosts): string {
  return `${PREFIX}${JSON.stringify(costs)}\n`;
}

/** The costs in the guest's output. Kernel messages may stand between the lines. */
export function costsIn(output: string): readonly unknown[] {
  const found = output.split("\n").flatMap((line) => {
    const at = line.indexOf(PREFIX);
    return at < 0 ? [] : [JSON.parse(line.slice(at + PREFIX.length)) as unknown];
  });
  if (found.length === 0) throw new InvalidParameterError(`the guest sent no figures:\n${output}`);
  return found;
}
