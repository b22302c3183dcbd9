/**
 * A bad version gets `parallelism` slots at most, and its update ends in the failure action. Planned operations never
 * make an update to a good version fail.
 */
import type { Snapshot } from "../../../../src/manager/store/store.ts";
import {
  isJob,
  type Service,
  type Task,
  type TaskSpec,
} from "../../../../src/shared/cluster/objects.ts";
import { canaryPercentOf } from "../../../../src/shared/cluster/services/canary.ts";
import { isWanted } from "../../../../src/shared/cluster/tasks/task-lifecycle.ts";
import type { Cluster } from "../cluster.ts";
import { BROKEN_IMAGE, GOOD_IMAGES } from "../operations/specs.ts";
import { type Check, Violation } from "./check.ts";

const isBroken = ({ containerSpec }: TaskSpec) => containerSpec.image === BROKEN_IMAGE;

export function badVersions(cluster: Cluster): Check {
  return {
    name: "a bad version is contained",
    always() {
      const { objects, calm } = cluster;
      if (objects === undefined) return;
      for (const service of objects.list("service")) {
        const fault = faultOf(objects, service, calm !== undefined);
        if (fault !== undefined) throw new Violation(`the update of ${service.spec.name} ${fault}`);
      }
    },
  };
}

function faultOf(
  objects: Snapshot,
  { id, spec, previousSpec, specVersion, updateStatus }: Service,
  isCalm: boolean,
): string | undefined {
  // A job has runs, and no updates.
  if (isJob(spec)) return undefined;
  const { state, message = "" } = updateStatus ?? {};
  const blamed = objects.get("task", /termination of task (\w+)/.exec(message)?.[1] ?? "");
  if (isCalm && GOOD_IMAGES.some((image) => image === blamed?.spec.containerSpec.image))
    return `fails with a good version: ${message}`;
  const { failureAction, parallelism = 1 } = spec.updateConfig ?? {};
  if (!isBroken(spec.taskTemplate) || failureAction === "continue") return undefined;
  if (state === "completed") return "is completed, and its version never ran";
  if (
    previousSpec === undefined ||
    isBroken(previousSpec.taskTemplate) ||
    state?.startsWith("rollback")
  )
    return undefined;
  if (state === "paused" && failureAction === "rollback") return "is paused, and not rolled back";
  const tasks = objects
    .tasksOfService(id)
    .filter((task) => task.desiredState !== "remove" && canaryPercentOf(task) === undefined);
  // A service that had no task gets the version without an update.
  if (tasks.every((task) => isBroken(task.spec))) return undefined;
  const isCounted = (task: Task) =>
    isWanted(task) &&
    task.specVersion.index === specVersion.index &&
    // The update of a global service continues without a node that is away or drained.
    (task.slot !== undefined ||
      (isCalm && objects.get("node", task.nodeID ?? "")?.spec.availability === "active"));
  const slots = new Set(tasks.filter(isCounted).map(({ slot, nodeID }) => slot ?? nodeID)).size;
  if (state === undefined && slots > 0)
    return "has no status, so nothing judges its broken version";
  return parallelism > 0 && slots > parallelism
    ? `gives its broken version to ${slots} slots`
    : undefined;
}

/** Whether the failure action has been taken and leaves the rest to the user, or no update protects the service. */
export function needsCorrection(objects: Snapshot, { id, spec, updateStatus }: Service): boolean {
  if (updateStatus?.state.endsWith("paused")) return true;
  if (!isBroken(spec.taskTemplate)) return false;
  if (spec.updateConfig?.failureAction === "continue") return true;
  const hasOtherVersion = objects
    .tasksOfService(id)
    .some((task) => isWanted(task) && !isBroken(task.spec));
  return (
    (updateStatus === undefined || updateStatus.state === "rollback_completed") && !hasOtherVersion
  );
}
