/** The autoscaler's record on a service. */
import type { Version } from "./meta.ts";

export interface Autoscaling {
  readonly last?: ScaleChange & {
    readonly at: string;
    readonly writtenIn: Version;
    /** The last change of the spec that was not the autoscaler's. */
    readonly editedIn: Version;
  };
  readonly obstacle?: ScaleObstacle;
}

export interface ScaleChange {
  readonly from: number;
  readonly to: number;
  readonly reason: "busy" | "quiet" | "out-of-range";
  /** The load of all tasks together that has led to the change. */
  readonly cores: number;
}

/** Why the replicas do not follow the load. `refusal` is the scheduler's text. */
export type ScaleObstacle =
  | { readonly kind: "maximum" | "no-figures" | "failing-tasks" }
  | { readonly kind: "no-room"; readonly refusal: string };
