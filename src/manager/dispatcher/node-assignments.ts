/** Selects a node's tasks, and what the node may do with them now. Pure. */

import { isDeepStrictEqual } from "node:util";
import { defined, present } from "../../base/data/defined.ts";
import type { TaskID } from "../../base/ids.ts";
import {
  type Config,
  isTaskStateAtLeast,
  isTerminal,
  type Secret,
  type Task,
  type TaskState,
} from "../../shared/cluster/objects.ts";
import { registryAuthFor } from "../../shared/cluster/services/registry-auth.ts";
import { asReplica } from "../../shared/cluster/tasks/one-off.ts";
import {
  mustStop,
  type TaskAssignment,
  type VolumeAssignment,
} from "../../shared/protocol/assignment.ts";
import { findCluster } from "../store/queries/finders.ts";
import type { Snapshot } from "../store/store.ts";
import { guarded, type OnDamage } from "./damaged-objects.ts";
import type { LastTasks } from "./mesh/endpoint-state.ts";

/** Tasks that must stop and do not know it yet. */
export interface LeavingTasks {
  /** Some node may still forward connections to them. */
  readonly delayed: ReadonlySet<TaskID>;
  /** The last serving tasks of their services. They get new connections until their node reports `renewed`. */
  readonly last: LastTasks;
  /** Reports a task that cannot be read. The node does not get it. */
  readonly onDamage?: OnDamage;
}

/**
 * Every task of the node from `assigned` until the store removes it. Ended tasks stay, so that their containers keep their
 * logs.
 */
export function assignmentsOfNode(
  snapshot: Snapshot,
  nodeID: string,
  leaving: LeavingTasks,
): ReadonlyMap<string, TaskAssignment> {
  const assignments = new Map<string, TaskAssignment>();
  const logDriver = findCluster(snapshot)?.spec.taskDefaults.logDriver;
  for (const task of snapshot.tasksOfNode(nodeID)) {
    guarded(leaving.onDamage, `task ${task.id}`, undefined, () => {
      if (!isTaskStateAtLeast(task.status.state, "assigned")) return;
      const registryAuth = registryAuthFor(
        snapshot.get("service", asReplica(task).serviceID),
        task,
      );
      const desiredState = allowedState(task, leaving);
      const volumes = volumesOf(snapshot, task);
      assignments.set(task.id, {
        task: withLogDriver(
          desiredState === task.desiredState ? task : { ...task, desiredState },
          logDriver,
        ),
        ...defined({ registryAuth }),
        ...present({ isLast: leaving.last.has(task.id), volumes }),
      });
    });
  }
  return assignments;
}

/** Adds the cluster's default. A stored task lacks it, so a new default replaces no task and applies to new containers. */
function withLogDriver(task: Task, logDriver: Task["spec"]["logDriver"]): Task {
  return logDriver === undefined ? task : { ...task, spec: { logDriver, ...task.spec } };
}

/**
 * An unhealthy task may stop once no node forwards to it. A delayed task continues if its node has begun to start it, and does
 * not start otherwise.
 */
function allowedState(
  { id, desiredState, status }: Task,
  { delayed, last }: LeavingTasks,
): TaskState {
  if (last.has(id)) return "running";
  if (delayed.has(id)) return isTaskStateAtLeast(status.state, "starting") ? "running" : "ready";
  return status.unhealthy === true && !mustStop(desiredState) ? "shutdown" : desiredState;
}

/** The task's cluster volumes that its node may mount already. */
function volumesOf(
  snapshot: Snapshot,
  { volumes = [], nodeID }: Task,
): readonly VolumeAssignment[] {
  return volumes.flatMap(({ id }) => {
    const volume = snapshot.get("volume", id);
    const status = volume?.publishStatus?.find((each) => each.nodeID === nodeID);
    if (volume?.info === undefined || status?.state !== "published") return [];
    const { volumeID, volumeContext } = volume.info;
    const { driver, accessMode, secrets } = volume.spec;
    const { publishContext } = status;
    return [
      {
        id,
        volumeID,
        driver: driver.name,
        accessMode,
        ...defined({ volumeContext, publishContext, secrets }),
      },
    ];
  });
}

/** Data of secrets and configs by ID, in the store's base64. */
export interface NodePayloads {
  readonly secrets: ReadonlyMap<string, string>;
  readonly configs: ReadonlyMap<string, string>;
  /** IDs of the templates. */
  readonly templates: ReadonlySet<string>;
}

/** The secrets and configs of tasks that may still run. Other nodes never get them. */
export function payloadsOfNode(
  snapshot: Snapshot,
  assignments: ReadonlyMap<string, TaskAssignment>,
): NodePayloads {
  const secrets = new Map<string, string>();
  const configs = new Map<string, string>();
  const templates = new Set<string>();
  const add = (data: Map<string, string>, payload: Secret | Config | undefined) => {
    if (payload === undefined) return;
    data.set(payload.id, payload.spec.data);
    if (payload.spec.templating !== undefined) templates.add(payload.id);
  };
  for (const { task, volumes = [] } of assignments.values()) {
    if (mustStop(task.desiredState) || isTerminal(task.status.state)) continue;
    // A node rejects a task without a container, so it needs no data.
    const { secrets: secretRefs = [], configs: configRefs = [] } = task.spec?.containerSpec ?? {};
    for (const { secretID } of secretRefs) add(secrets, snapshot.get("secret", secretID));
    for (const { configID } of configRefs) add(configs, snapshot.get("config", configID));
    for (const { secret } of volumes.flatMap(({ secrets: needed = [] }) => needed)) {
      add(secrets, snapshot.get("secret", secret));
    }
  }
  return { secrets, configs, templates };
}

/**
 * Whether two assignments are equal for their node. The status does not count: it comes from the node, and an echo would cost
 * a message per report.
 */
export function isSameAssignment(a: TaskAssignment, b: TaskAssignment): boolean {
  if (a.registryAuth !== b.registryAuth || a.isLast !== b.isLast) return false;
  if (!isDeepStrictEqual(a.volumes, b.volumes)) return false;
  return a.task === b.task || isDeepStrictEqual(agentsPart(a.task), agentsPart(b.task));
}

function agentsPart(task: Task): unknown {
  const { version: _version, updatedAt: _updatedAt, status: _status, ...rest } = task;
  return rest;
}
