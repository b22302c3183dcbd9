/**
 * The one source of causes: what is wrong with a service, found in a snapshot of the store. `docker service ps`, `weft
 * why`, `weft mesh`, `weft trace` and the page only print the result. Pure.
 */
import { onceForEach } from "../../base/data/memo.ts";
import type { Service } from "../../shared/cluster/objects.ts";
import { restartsOfService } from "../orchestrator/restart-counts.ts";
import type { Snapshot } from "../store/store.ts";
import type { Cause, Condition } from "./cause.ts";
import { portCauses } from "./port-causes.ts";
import { type Progress, progressOf } from "./progress.ts";
import { type Subject, subjectOf } from "./subject.ts";

export interface Diagnosis extends Omit<Progress, "condition"> {
  readonly condition: Condition;
  /** The worst first. Equal causes of several tasks are one. */
  readonly causes: readonly Cause[];
  readonly restarts: number;
}

/** Among causes of one severity, those of earlier entries come first. */
const FINDERS: readonly ((subject: Subject) => readonly Cause[])[] = [portCauses];

/** Returns a function that examines each service of the snapshot at most once. */
export function diagnoser(snapshot: Snapshot, nowMs: number): (service: Service) => Diagnosis {
  return onceForEach((service: Service) => {
    const subject = subjectOf(snapshot, service, nowMs);
    const progress = progressOf(subject);
    const found = FINDERS.flatMap((find) => find(subject));
    const causes = found.toSorted((a, b) => rankOf(a) - rankOf(b));
    return {
      ...progress,
      condition: causes[0]?.severity ?? progress.condition,
      causes,
      restarts: restartsOfService(snapshot.tasksOfService(service.id)),
    };
  });
}

function rankOf({ severity }: Cause): number {
  return severity === "failing" ? 0 : 1;
}
