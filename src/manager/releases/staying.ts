/** The services that neither an undo nor a rollback returns to an earlier version. Pure. */
import {
  isJob,
  type Service,
  type ServiceSpec,
  type Task,
  type TaskSpec,
} from "../../shared/cluster/objects.ts";
import { isOneShot } from "../../shared/cluster/services/one-shot.ts";
import { isScheduled } from "../../shared/cluster/services/schedule.ts";
import { isTaskError } from "../../shared/cluster/stored-texts.ts";
import { differenceOf } from "../../shared/cluster/tasks/task-dirty.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { isDatabase, servicesWriting } from "../orchestrator/placement/databases.ts";
import { shouldRestart } from "../orchestrator/slots/restart-policy.ts";
import { dependentsOf } from "../orchestrator/start-order/dependencies.ts";
import type { Snapshot } from "../store/store.ts";

/** A write runs such a job. A write of a scheduled job only changes its later runs. */
export function runsAtWrite(spec: ServiceSpec): boolean {
  return isJob(spec) && !isScheduled(spec);
}

/** Whether a write of the service would repeat its work. Without jobs in Docker's CLI, a migration is a service that ends. */
export function runsOnce(snapshot: Snapshot, { id, spec }: Service): boolean {
  if (isJob(spec)) return runsAtWrite(spec);
  const mustComplete = spec.taskTemplate.restartPolicy?.condition === "none";
  const isFinished = (task: Task) =>
    task.status.state === "complete" && isOneShot(task) && !shouldRestart(task);
  return (
    (mustComplete && dependentsOf(snapshot, id).length > 0) ||
    snapshot.tasksOfService(id).some(isFinished)
  );
}

/** Whether the service is a database whose present version may have converted its files. */
export function mayHaveConverted(snapshot: Snapshot, service: Service): boolean {
  if (!isDatabase(snapshot, service)) return false;
  const tasks = snapshot.tasksOfService(service.id);
  const isPresent = ({ spec }: Task) =>
    differenceOf(service.spec.taskTemplate, spec) !== "container";
  // A service with 0 replicas keeps no record of what has run.
  return tasks.length === 0 || tasks.some((task) => isPresent(task) && mayHaveRun(task));
}

/**
 * Compares a database that a release has added with a service that it has removed. Undefined unless they write the same
 * files, and so are one database under two names. With the same image, the earlier name may take the files back.
 */
export function renaming(
  snapshot: Snapshot,
  added: Service,
  { taskTemplate }: ServiceSpec,
): "same image" | "other image" | undefined {
  const sharesFiles = servicesWriting(snapshot, taskTemplate).some(({ id }) => id === added.id);
  if (!sharesFiles || !mayHaveConverted(snapshot, added)) return undefined;
  const imageOf = ({ pinnedImage, containerSpec }: TaskSpec) =>
    pinnedImage?.content ?? containerSpec.image;
  return imageOf(taskTemplate) === imageOf(added.spec.taskTemplate) ? "same image" : "other image";
}

/** A task with the order to run may have started since its node's last report. */
export function mayHaveRun(task: Task): boolean {
  const { state, err, containerStatus } = task.status;
  if (state === "running" || state === "complete") return true;
  if (!hasEnded(task) && task.desiredState === "running") return task.nodeID !== undefined;
  if (state === "rejected" || isTaskError("startFailed", err)) return false;
  return state === "failed" || state === "starting" || containerStatus !== undefined;
}
