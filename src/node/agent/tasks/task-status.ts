/** Changes of a local task's status. Pure. The machine adds the time. */

import { defined } from "../../../base/data/defined.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type {
  PortConfig,
  Task,
  TaskFindings,
  TaskState,
  TaskStatus,
} from "../../../shared/cluster/objects.ts";
import { isTaskStateAtLeast, isTerminal } from "../../../shared/cluster/objects.ts";
import {
  isTaskError,
  isUnhealthyExit,
  TASK_ERRORS,
  withProxiedPortNames,
} from "../../../shared/cluster/stored-texts.ts";
import { hostPortsOf } from "./container-config.ts";
import { missingKindOf } from "./findings/missing-kind.ts";
import { type TaskStep } from "./step.ts";

/** The container's part of a status. */
export interface SeenContainer {
  readonly containerID: string;
  readonly pid?: number;
  readonly exitCode?: number;
}

/** The known status, unless the manager's one is further. */
export function newerStatus(reported: TaskStatus, known: TaskStatus | undefined): TaskStatus {
  return known !== undefined && isTaskStateAtLeast(known.state, reported.state) ? known : reported;
}

/** The status after a step of the machine. */
export function statusAfter(
  status: TaskStatus,
  step: Extract<TaskStep, { kind: "report" }>,
  container: SeenContainer | undefined,
): TaskStatus {
  const pullError = isTaskError("localImage", status.err) ? status.err : undefined;
  const { state, message = status.message, err = pullError, ...marks } = step;
  const { unhealthy, interrupted, unchecked, passedCheck } = marks;
  const {
    err: _before,
    unhealthy: _unhealthy,
    interrupted: _expected,
    renewed: _last,
    unchecked: _start,
    ...kept
  } = status;
  const next = {
    ...kept,
    state,
    message,
    ...defined({
      err,
      unhealthy,
      interrupted,
      unchecked,
      passedCheck,
      containerStatus: container && containerStatusOf(container),
    }),
  };
  return withFindings(next, {
    missing: step.err === undefined ? undefined : missingKindOf(step.err),
    // A daemon that was stopped during a copy has left its progress.
    imageCopy: undefined,
    waiting: undefined,
    failedCheck: isAboutCheck(next) ? status.findings?.failedCheck : undefined,
  });
}

/** A change of a task's findings. An undefined value removes its finding. */
export type FindingsChange = {
  readonly [Kind in keyof TaskFindings]?: TaskFindings[Kind] | undefined;
};

export function withFindings(status: TaskStatus, change: FindingsChange): TaskStatus {
  const { findings: known, ...rest } = status;
  const findings = defined({ ...known, ...change });
  return Object.keys(findings).length === 0 ? rest : { ...rest, findings };
}

/** Whether a failed health check can explain the status. */
export function isAboutCheck({ state, unhealthy, err }: TaskStatus): boolean {
  return state === "starting" || unhealthy === true || isUnhealthyExit(err);
}

/** The status of a task whose image may be out of date. `err` has the reason until the task has another error. */
export function withLocalImage(status: TaskStatus, reason: string): TaskStatus {
  return { ...status, err: `${TASK_ERRORS.localImage}${reason}` };
}

/** The status of a draining task. `err` has the text as well, because `service ps` shows it. */
export function draining(status: TaskStatus, connections: number): TaskStatus {
  const message = `draining, ${connections} ${connections === 1 ? "connection" : "connections"}`;
  return { ...status, message, err: message };
}

/**
 * Adds target ports that are served over IPv6. Ports are never removed, since they may have connections. Returns the same
 * status if none is new.
 */
export function servingIPv6(status: TaskStatus, served: readonly string[]): TaskStatus {
  const known = status.ipv6Ports ?? [];
  const ipv6Ports = [...new Set([...known, ...served])].sort();
  return ipv6Ports.length > known.length ? { ...status, ipv6Ports } : status;
}

/**
 * The status that managers and the gossip get. If the mesh has no IPv6 on this host, IPv6 clients of other nodes cannot reach
 * the task. So its IPv6 ports are left out.
 */
export function seenByOthers(status: TaskStatus, hasIPv6: boolean | undefined): TaskStatus {
  const { ipv6Ports: _unreachable, ...rest } = status;
  return hasIPv6 === false ? rest : status;
}

/**
 * Names the ports that are served over IPv4 only, after the last check. Returns the same status if it names them already.
 */
export function withProxiedPorts(status: TaskStatus, ports: readonly PortConfig[]): TaskStatus {
  const left = ports.filter(
    // Nothing relays SCTP.
    (port) => port.protocol !== "sctp" && status.ipv6Ports?.includes(servedKey(port)) !== true,
  );
  const names = shortList(left.map(({ protocol, targetPort }) => `${targetPort}/${protocol}`));
  const message = withProxiedPortNames(status.message, left.length === 0 ? undefined : names);
  return message === status.message ? status : { ...status, message };
}

/** The form of a target port in `ipv6Ports`: "tcp/80". */
export function servedKey({ protocol, targetPort }: PortConfig): string {
  return `${protocol}/${targetPort}`;
}

/** Whether a task in this state has claimed its host-mode ports. */
export function usesPorts(task: Task, state: TaskState): boolean {
  return (
    hostPortsOf(task).length > 0 && isTaskStateAtLeast(state, "starting") && !isTerminal(state)
  );
}

function containerStatusOf({ containerID, pid, exitCode }: SeenContainer) {
  return {
    containerID,
    ...defined({ pid, exitCode }),
  };
}
