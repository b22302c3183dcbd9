import { messageOf } from "../../../src/base/errors.ts";

/** Something that a check has found wrong. */
export interface Fault {
  /** The expectation that failed. It stays the same for as long as the fault lasts. */
  readonly expected: string;
  readonly seen: string;
  /** The service that `weft why` must not call healthy meanwhile. */
  readonly service?: string;
  /** A breach must never happen, so it counts even if it heals. Other faults count only if they last. */
  readonly isBreach?: true;
}

/** A check that can be repeated. */
export type Look = () => Promise<readonly Fault[]>;

export function breach(expected: string, seen: string): Fault {
  return { expected, seen, isBreach: true };
}

/** An error of the check is a fault too. */
export function faultsSeenBy(look: Look): Promise<readonly Fault[]> {
  return look().catch((error: unknown) => [
    { expected: "the checks can run", seen: messageOf(error) },
  ]);
}
