/**
 * Names of tasks and containers: `web.1.<task id>` in a replicated service, `web.<node id>.<task id>` in a global one.
 */
import type { Task } from "../objects.ts";

/** The task's full name, which is unique in the cluster. Its container has the same name. */
export function taskName(task: Task): string {
  return `${shortTaskName(task)}.${task.id}`;
}

/** The name in `docker service ps`, which the task shares with its predecessors. */
export function shortTaskName(task: Task): string {
  // A job's first slot is 0, which Docker treats as absent.
  const place = task.slot ? String(task.slot) : (task.nodeID ?? "0");
  return `${task.serviceAnnotations.name}.${place}`;
}

/** The fields by which a log line names a task. */
export function logFieldsOf({ id, serviceAnnotations }: Task) {
  return { service: serviceAnnotations.name, task: id };
}

/** The names of a container in its Engine. */
export interface ContainerNames {
  readonly name: string;
  readonly containerID: string;
}

/** The first characters of a container's ID, which are its default hostname. */
export function shortID(containerID: string): string {
  return containerID.slice(0, 12);
}
