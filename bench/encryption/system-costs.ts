/** The results that the guest sends to the benchmark, one for each system. Pure. */
import type { RequestKind } from "../emulator/requests.ts";
import type { CipherFunction } from "./profile.ts";

/** "WireGuard" is the floor, without an orchestrator. "unencrypted" is Weft without `weft encryption on`. */
export const SYSTEMS = ["WireGuard", "Docker Swarm", "Weft", "unencrypted"] as const;
export type System = (typeof SYSTEMS)[number];

export const ENTRANCES = ["port", "virtual IP"] as const;
export type Entrance = (typeof ENTRANCES)[number];

export const KINDS = ["kept", "new", "large"] as const satisfies readonly RequestKind[];

export interface RowCosts {
  readonly entrance: Entrance;
  readonly kind: RequestKind;
  /** The results of `costOf`, one for each round. */
  readonly rounds: readonly number[];
}

export interface SystemCosts {
  readonly system: System;
  readonly rows: readonly RowCosts[];
  /** In a profile of large answers. Empty without encryption. */
  readonly ciphers: readonly CipherFunction[];
}
