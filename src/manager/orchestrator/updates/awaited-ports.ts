/**
 * An update's new task must listen on one of the old tasks' ports. Its node keeps it `starting` until then, so it gets no
 * clients and the update waits. This module chooses the ports, and decides when the wait pauses the update. The task may
 * be migrating a database, so the wait never stops it.
 */

import { present } from "../../../base/data/defined.ts";
import { millisecondsOf } from "../../../base/text/duration.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import {
  type AwaitedPorts,
  isTerminal,
  type Listening,
  type Orchestration,
  type PortRange,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { missedPorts } from "../../../shared/cluster/ports/missed-ports.ts";
import { commonRanges, portCount } from "../../../shared/cluster/ports/port-ranges.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { configOf } from "../../../shared/cluster/services/update-config.ts";
import { isHealthy, isServing, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { ServiceContext } from "../service-context.ts";
import { changedTasks } from "../slots/slots.ts";

/** The shortest wait for a task that listens elsewhere. It may have opened a port for metrics or debugging first. */
const ELSEWHERE_MS = 30_000;
/** The shortest wait for other tasks. A new version may first migrate its database. */
const SILENT_MS = 120_000;
/** A new task may take this many times as long as the slowest old one. */
const SLOWER = 3;
/** The assumed time of an old task whose start its node has not seen, as before an upgrade of Weft. */
const UNKNOWN_AFTER_MS = 100_000;
/** A node that has returned, or has a new leader, reports its tasks within this time. */
export const REPORT_MS_MAX = 10_000;
/** With this many unserved target ports, a program may open those beside them on demand, as for passive FTP or RTP. */
const SPARE_PORTS_MIN = 4;

/** The notes for a new task's wait, from the sockets of the old tasks. */
export function portsToAwait(
  context: ServiceContext,
  tasks: readonly Task[],
): Pick<Orchestration, "awaitedPorts" | "followsWorkers"> {
  const running = tasks.filter((task) => isWanted(task) && isHealthy(task));
  const followsWorkers =
    running.length > 0 && running.every(({ status }) => status.findings?.isWorker);
  return { ...commonPorts(context, tasks), ...present({ followsWorkers }) };
}

/**
 * The ports on which all running tasks listen. A port that only some have, such as the active one of a pair, is not awaited.
 * If no task runs, the ports of an earlier update apply.
 */
function commonPorts(
  { service }: ServiceContext,
  tasks: readonly Task[],
): Pick<Orchestration, "awaitedPorts"> {
  if (configOf(service).failureAction === "continue") return {};
  const wanted = tasks.filter(isWanted);
  const known = wanted
    .filter((task) => isHealthy(task) && !lacksAwaitedPort(task))
    .flatMap(({ status }) => status.findings?.listening ?? []);
  if (known.length === 0) return keptPorts(wanted.find((task) => task.orchestration?.awaitedPorts));
  const ports = known.map(permanentPorts).reduce(commonRanges);
  const afterMs = known.reduce((ms, one) => Math.max(ms, one.afterMs ?? UNKNOWN_AFTER_MS), 0);
  return ports.length === 0 ? {} : { awaitedPorts: { ports, afterMs } };
}

function permanentPorts({ served, unserved }: Listening): readonly PortRange[] {
  if (portCount(unserved) < SPARE_PORTS_MIN) return served;
  const widened = (range: PortRange) => ({
    ...range,
    first: range.first - 1,
    last: range.last + 1,
  });
  return served.filter((range) => commonRanges([widened(range)], unserved).length === 0);
}

/** For the successor of a task that has not listened on the ports. Its wait begins again. */
export function keptPorts(task: Task | undefined): Pick<Orchestration, "awaitedPorts"> {
  const awaited = task?.orchestration?.awaitedPorts;
  if (awaited === undefined) return {};
  return { awaitedPorts: { ports: awaited.ports, afterMs: awaited.afterMs } };
}

/** Records when each wait begins, is overdue and ends. */
export function noteAwaitedPorts(context: ServiceContext, tasks: readonly Task[]): readonly Task[] {
  const isUnchecked = configOf(context.service).failureAction === "continue";
  const serves = (task: Task) =>
    isWanted(task) && isServing(task, context.nodes) && !lacksAwaitedPort(task);
  let isServed: boolean | undefined;
  return changedTasks(tasks, (task) => {
    if (task.orchestration?.awaitedPorts === undefined || !isWanted(task)) return task;
    const { awaitedPorts: before, ...orchestration } = task.orchestration;
    if (isUnchecked || hasEndedWait(task)) return { ...task, orchestration };
    if (!lacksAwaitedPort(task)) return task;
    isServed ??= tasks.some(serves);
    const lackingSince = before.lackingSince ?? context.deadlines.now;
    const awaitedPorts: AwaitedPorts = {
      ...before,
      lackingSince,
      // Its other ports are better than none.
      ...present({
        mayRun: !isServed,
        isOverdue: hasPortWaitTimedOut(context, task, before, lackingSince),
      }),
    };
    if (sameValue(awaitedPorts, before)) return task;
    return { ...task, orchestration: { ...orchestration, awaitedPorts } };
  });
}

function hasEndedWait(task: Task): boolean {
  return task.status.state === "running" && !lacksAwaitedPort(task);
}

function hasPortWaitTimedOut(
  { service, nodes, deadlines }: ServiceContext,
  task: Task,
  awaited: AwaitedPorts,
  since: string,
): boolean {
  const waitMs = Math.max(
    listensElsewhere(task, awaited) ? ELSEWHERE_MS : SILENT_MS,
    SLOWER * awaited.afterMs,
    millisecondsOf(configOf(service).monitor ?? 0),
  );
  if (!deadlines.reached(task.id, Date.parse(since), waitMs)) return false;
  // The task may have begun to listen while its node could not report that.
  const node = nodes.get(task.nodeID ?? "");
  return (
    node !== undefined &&
    nodeStateOf(node).kind === "ready" &&
    deadlines.hasLasted(node.id, REPORT_MS_MAX)
  );
}

/**
 * Whether the task has a socket that looks like the one for its clients. A socket at a
 * loopback address counts only with the number of an awaited port.
 */
function listensElsewhere({ status }: Task, { ports }: AwaitedPorts): boolean {
  const { instead = [] } = status.findings?.listening ?? {};
  const isAwaited = (port: number) =>
    ports.some(({ first, last }) => first <= port && port <= last);
  return instead.some(({ port, onlyAt }) => onlyAt === undefined || isAwaited(port));
}

/** Whether the task is alive and listens on none of the awaited ports. */
export function lacksAwaitedPort(task: Task): boolean {
  const { state, findings } = task.status;
  return !isTerminal(state) && missedPorts(task, findings?.listening).length > 0;
}

/** Whether the task pauses its update. It is not stopped, and may still begin to listen. */
export function isOverdue(task: Task): boolean {
  const isLate = task.orchestration?.awaitedPorts?.isOverdue === true;
  return isLate && isWanted(task) && lacksAwaitedPort(task);
}

/** For the update's message. */
export function lackText(task: Task): string {
  const lacked = missedPorts(task, task.status.findings?.listening).map(
    ({ protocol, first, last }) => `${first === last ? first : `${first}-${last}`}/${protocol}`,
  );
  const instead = (task.status.findings?.listening?.instead ?? []).map(
    ({ protocol, port, onlyAt }) => `${port}/${protocol}${onlyAt ? ` at ${onlyAt} only` : ""}`,
  );
  const others = instead.length === 0 ? "" : `, but on ${shortList(instead)}`;
  return `the new task did not listen on ${shortList(lacked)} like the old ones${others}`;
}
