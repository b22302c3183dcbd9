/** Finds the task that a client names in place of a container. Pure. */

import { isNamedLike } from "../../../manager/control/services/service-names.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { isTerminal, type Service, type Task } from "../../../shared/cluster/objects.ts";
import { shortTaskName, taskName } from "../../../shared/cluster/tasks/task-names.ts";

/** The beginning of a task's or container's ID, at least as long as Docker's CLI prints it. */
const ID_PREFIX = /^[0-9a-z]{12,64}$/;

export type Named =
  /** The task's ID or full name. `docker inspect` finds the task by these too. */
  | { readonly kind: "task"; readonly task: Task }
  /** A slot such as `web.1`, or the container's ID. */
  | { readonly kind: "container"; readonly task: Task }
  | { readonly kind: "service"; readonly service: Service };

export function lookUp(snapshot: Snapshot, reference: string): Named | undefined {
  const [name = "", ...rest] = reference.split(".");
  const service =
    snapshot.get("service", name) ??
    snapshot.list("service").find(({ spec }) => isNamedLike(spec.name, name));
  if (service === undefined) return byID(snapshot, reference);
  if (rest.length === 0) return { kind: "service", service };
  const wanted = [service.spec.name, ...rest].join(".");
  const tasks = snapshot.tasksOfService(service.id);
  const named = tasks.find((task) => taskName(task) === wanted);
  if (named !== undefined) return { kind: "task", task: named };
  const [task] = tasks
    .filter((each) => shortTaskName(each) === wanted)
    .sort((a, b) => rankInSlot(a) - rankInSlot(b) || (b.madeAt ?? 0) - (a.madeAt ?? 0));
  return task && { kind: "container", task };
}

/** The tasks that the service's name may stand for, the lowest slot first. */
export function readyTasks(snapshot: Snapshot, service: Service): readonly Task[] {
  const isReady = ({ status, desiredState, nodeID }: Task) =>
    status.state === "running" &&
    status.unhealthy !== true &&
    // A job's task is to complete.
    (desiredState === "running" || desiredState === "complete") &&
    snapshot.get("node", nodeID ?? "")?.status.state === "ready";
  return snapshot
    .tasksOfService(service.id)
    .filter(isReady)
    .sort((a, b) => (a.slot ?? 0) - (b.slot ?? 0) || a.id.localeCompare(b.id));
}

function byID(snapshot: Snapshot, reference: string): Named | undefined {
  const exact = snapshot.get("task", reference);
  if (exact !== undefined) return { kind: "task", task: exact };
  if (!ID_PREFIX.test(reference)) return undefined;
  const [task, other] = snapshot
    .list("task")
    .filter(
      ({ id, status }) =>
        id.startsWith(reference) || status.containerStatus?.containerID?.startsWith(reference),
    );
  if (task === undefined || other !== undefined) return undefined;
  return { kind: task.id.startsWith(reference) ? "task" : "container", task };
}

/** Ranks the tasks of a slot for its name. In a crash loop the next task has not started yet, and the last one has the log. */
function rankInSlot({ status, desiredState }: Task): number {
  if (status.state === "running" && desiredState === "running") return 0;
  if (status.state === "starting" && desiredState === "running") return 1;
  const hasRun = status.state === "running" || isTerminal(status.state);
  return hasRun && status.containerStatus?.containerID ? 2 : 3;
}
