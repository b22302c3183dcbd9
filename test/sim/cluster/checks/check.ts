/** The form of a check. Checks look at the hosts from outside, and change nothing. */
import type { Program } from "../edges/programs.ts";

export interface Check {
  readonly name: string;
  /** Throws if a promise is broken. It is called ten times in each second, also during faults. */
  always?(): void;
  /** The same at the moment before a daemon sends a program its stop signal. */
  beforeStop?(program: Program): void;
  /** The remaining problem of a cluster that should have converged. Undefined if it has none. */
  settled?(): string | undefined;
  /** `settled` has to find no problem once within this time, which is shorter than that for the whole cluster. */
  readonly settledMsMax?: number;
}

/** A broken promise of the product, as opposed to an error of the simulation. */
export class Violation extends Error {
  override readonly name = "Violation";
}
