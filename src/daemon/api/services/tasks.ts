/** `/tasks`: the tasks of all services. */

import { SystemError } from "../../../base/errors.ts";
import { taskErrors } from "../../../manager/causes/task-errors.ts";
import { waitOf } from "../../../manager/causes/tasks/task-waits.ts";
import { findNode, findService, findTask } from "../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { shownPresenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import { TASK_STATES, type Task, type TaskState } from "../../../shared/cluster/objects.ts";
import { isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { hasEnded } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { taskName } from "../../../shared/cluster/tasks/task-names.ts";
import { type Answer, type ApiCall, param } from "../request/call.ts";
import { type Filters, parseFilters } from "../request/filters.ts";
import { requireManager } from "../request/manager.ts";
import { encodeTask, shownDesiredState } from "../wire/task.ts";

/** Docker's CLI uses `_up-to-date` while it waits for a service to converge. */
const FILTERS = [
  "name",
  "id",
  "label",
  "service",
  "node",
  "desired-state",
  "_up-to-date",
  "runtime",
];

export function listTasks(call: ApiCall): Answer {
  const filters = parseFilters(call.query, FILTERS);
  checkDesiredStates(filters);
  const snapshot = requireManager(call.context).store.view();
  const services = filters.get("service").map((service) => findService(snapshot, service).id);
  const { nodeID } = call.context.backend.status();
  const nodes = filters
    .get("node")
    .map((node) => findNode(snapshot, node === "self" ? nodeID : node).id);
  const candidates = candidatesOf(snapshot, services, nodes);
  const describe = encoderOf(snapshot, call.context.clock.now());
  const tasks = candidates.filter(
    (task) =>
      (nodes.length === 0 || nodes.some((node) => node === task.nodeID)) &&
      isListed(task, filters, snapshot),
  );
  return { status: 200, body: tasks.map(describe) };
}

export function inspectTask(call: ApiCall): Answer {
  const snapshot = requireManager(call.context).store.view();
  const task = findTask(snapshot, param(call, "id"));
  return { status: 200, body: describeTask(snapshot, task, call.context.clock.now()) };
}

export function describeTask(snapshot: Snapshot, task: Task, nowMs: number): unknown {
  return encoderOf(snapshot, nowMs)(task);
}

/** Selects tasks with the smallest suitable index. */
function candidatesOf(
  snapshot: Snapshot,
  services: readonly string[],
  nodes: readonly string[],
): readonly Task[] {
  if (services.length > 0) {
    return [...new Set(services)].flatMap((service) => snapshot.tasksOfService(service));
  }
  if (nodes.length > 0) return [...new Set(nodes)].flatMap((node) => snapshot.tasksOfNode(node));
  return snapshot.list("task");
}

function isListed(task: Task, filters: Filters, snapshot: Snapshot): boolean {
  return (
    // Clients look up the service of each task, and one of `weft run` has none.
    task.oneOff === undefined &&
    !isLeftover(task, snapshot) &&
    filters.prefix("id", [task.id]) &&
    filters.prefix("name", [taskName(task)]) &&
    filters.labels("label", task.serviceAnnotations.labels) &&
    filters.some(
      "desired-state",
      (state) => state === "" || state.toLowerCase() === shownDesiredState(task, snapshot),
    ) &&
    filters.some("runtime", (runtime) => runtime === "container") &&
    filters.some("_up-to-date", (wanted) => String(isCurrent(task, snapshot)) === wanted)
  );
}

/**
 * Whether the task's service is removed, and no node is stopping the task. `docker stack rm --detach=false` counts the
 * answers that have an ended task, and waits until the list has that length. So one such answer can make it wait for ever.
 */
function isLeftover(task: Task, snapshot: Snapshot): boolean {
  if (snapshot.get("service", task.serviceID) !== undefined) return false;
  return (
    hasEnded(task) || shownPresenceOf(task, snapshot.get("node", task.nodeID ?? "")) !== "present"
  );
}

/** Whether the orchestrator will keep the task. Clients that wait for an update ignore the others. */
function isCurrent(task: Task, snapshot: Snapshot): boolean {
  const service = snapshot.get("service", task.serviceID);
  const node = snapshot.get("node", task.nodeID ?? "");
  return service !== undefined && !isTaskDirty(service, task, node);
}

function checkDesiredStates(filters: Filters): void {
  for (const state of filters.get("desired-state")) {
    if (state !== "" && !TASK_STATES.includes(state.toLowerCase() as TaskState)) {
      throw new SystemError(`Invalid desired-state filter: '${state}'`);
    }
  }
}

/** Encodes the tasks of one snapshot, each with its causes. */
function encoderOf(snapshot: Snapshot, nowMs: number): (task: Task) => unknown {
  const errorOf = taskErrors(snapshot, nowMs);
  return (task) => {
    const wait = waitOf(task, nowMs);
    const shown = wait
      ? { ...task, status: { ...task.status, message: `${task.status.message}; ${wait}` } }
      : task;
    return encodeTask(shown, snapshot, errorOf(task));
  };
}
