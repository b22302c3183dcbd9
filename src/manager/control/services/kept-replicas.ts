/** The number of replicas after a user's update of a service with `weft.scale.*`. Pure. */

import { command } from "../../../base/text/shell-command.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { optional, struct, text, unlessEmpty } from "../../../shared/cluster/objects/schema.ts";
import type { Service, ServiceSpec } from "../../../shared/cluster/objects.ts";
import {
  keepsReplicas,
  replicasOf,
  scalePolicyOf,
  withReplicas,
} from "../../../shared/cluster/services/scale-labels.ts";

/**
 * Tells an edit of an inspected spec from a deploy, for which the API has no flag. Its answers always have `Runtime`. An
 * edit sends that back, and a stack file cannot express it.
 */
export const editMark = struct("swarm.ServiceSpec", {
  task: optional(
    "TaskTemplate",
    struct("swarm.TaskSpec", { runtime: unlessEmpty("Runtime", text) }),
  ),
});

/**
 * The spec with the number of replicas that the service keeps. Only an edit of the present spec sets the number, as in
 * `docker service scale`.
 */
export function withKeptReplicas(
  service: Service,
  given: ServiceSpec,
  { version, isDeploy }: { readonly version: number; readonly isDeploy?: boolean },
): ServiceSpec {
  if (!keepsReplicas(given)) return given;
  const isOvertaken = version < (service.autoscaling?.last?.writtenIn.index ?? 0);
  return withReplicas(given, replicasOf(isDeploy === true || isOvertaken ? service.spec : given));
}

export function replicaWarnings(given: ServiceSpec, stored: ServiceSpec): readonly string[] {
  if (!keepsReplicas(stored) || replicasOf(given) === replicasOf(stored)) return [];
  if (replicasOf(stored) === 0)
    return [
      `${stored.name} keeps its 0 replicas: start it with ${command("docker", "service", "scale", `${stored.name}=1`)}`,
    ];
  const policy = scalePolicyOf(stored);
  const reason =
    policy === undefined
      ? `it has the label ${LABELS.scaleKeep.name}`
      : `its labels scale it between ${policy.min} and ${policy.max}`;
  return [`the number of replicas of ${stored.name} is ${replicasOf(stored)}, because ${reason}`];
}
