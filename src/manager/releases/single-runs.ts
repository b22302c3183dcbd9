/** Recognizes the services that a write would run again, such as a migration. Pure. */
import { isJob, type Service, type ServiceSpec, type Task } from "../../shared/cluster/objects.ts";
import { isOneShot } from "../../shared/cluster/services/one-shot.ts";
import { isScheduled } from "../../shared/cluster/services/schedule.ts";
import { isEndedByPolicy } from "../orchestrator/slots/restart-policy.ts";
import { slotsOf } from "../orchestrator/slots/slots.ts";
import { dependentsOf } from "../orchestrator/start-order/dependencies.ts";
import type { Snapshot } from "../store/store.ts";

/** Whether a write runs the job. A write of a scheduled job only changes its later runs. */
export function runsAtWrite(spec: ServiceSpec): boolean {
  return isJob(spec) && !isScheduled(spec);
}

/** Whether a service that is no job is used as one. With restarts, that holds only while all its work is finished. */
export function runsOnce(snapshot: Snapshot, service: Service): boolean {
  const { id, spec } = service;
  if (isJob(spec)) return false;
  const tasks = snapshot.tasksOfService(id);
  const isFinished = (task: Task | undefined) =>
    task?.status.state === "complete" && isOneShot(task);
  if (spec.taskTemplate.restartPolicy?.condition === "none")
    return dependentsOf(snapshot, id).length > 0 || tasks.some(isFinished);
  const slots = slotsOf(tasks);
  return (
    slots.length > 0 &&
    slots.every((slot) => isEndedByPolicy(slot, service) && isFinished(slot.tasks.at(-1)))
  );
}
