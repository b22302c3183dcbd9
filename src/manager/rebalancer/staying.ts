/** Which tasks a rebalancing must leave where they are. */

import { defined } from "../../base/data/defined.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { isOnHostNetwork } from "../../shared/cluster/networks/predefined-networks.ts";
import { isJob, isUnfinished, type Service, type Task } from "../../shared/cluster/objects.ts";
import { isOneShot } from "../../shared/cluster/services/one-shot.ts";
import { containerOptionsOf } from "../../shared/cluster/tasks/container-labels.ts";
import { keepsData } from "../../shared/cluster/tasks/failover.ts";
import { isTaskDirty } from "../../shared/cluster/tasks/task-dirty.ts";
import { isHealthy, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { followsVolumes, isLocalVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import { unavailability } from "../scheduler/filters.ts";
import type { Snapshot } from "../store/store.ts";

/** Why no task of the service is moved. Most reasons mean that two copies of a task must not run at once. */
export function whyServiceStays(service: Service): string | undefined {
  if (service.problem !== undefined) return service.problem;
  const { spec, endpoint } = service;
  const { labels, taskTemplate, endpointSpec } = spec;
  const [wait, hold] = [LABELS.failover.of(labels), LABELS.hold.of(labels)];
  if (isJob(spec)) return "it is a job";
  if (spec.mode.global !== undefined) return "it is a global service";
  if (LABELS.rebalance.of(labels) === "never")
    return `it has the label ${LABELS.rebalance.name}=never`;
  if (hold !== "false") return `it has the label ${LABELS.hold.name}=${hold}`;
  if (keepsData(taskTemplate)) return "it has a writable mount";
  if (taskTemplate.containerSpec.mounts?.some(({ type }) => type === "cluster") === true)
    return "it has a cluster volume";
  if (followsVolumes(labels) && taskTemplate.containerSpec.mounts?.some(isLocalVolume) === true)
    return "it has a local volume";
  // The same path on another node is another disk or another piece of hardware.
  if (containerOptionsOf(taskTemplate.containerSpec)?.devices !== undefined)
    return "it uses a device of its host";
  if (endpointSpec?.ports.some(({ publishMode }) => publishMode === "host") === true)
    return "it has a host-mode port";
  if (isOnHostNetwork(taskTemplate)) return "it uses its host's network";
  if (wait !== undefined && wait.ms > 0)
    return `it has the label ${LABELS.failover.name}=${wait.text}, so a task must not run twice`;
  if (taskTemplate.restartPolicy?.condition === "none") return "its restart condition is none";
  if (wait === undefined && isOneShot({ spec: taskTemplate, ...defined({ endpoint }) }))
    return "it has the restart condition on-failure and no port or health check, so it may be a job";
  return isUpdating(service) ? "its update is not complete" : undefined;
}

/** Includes a paused update. */
export function isUpdating({ updateStatus }: Service): boolean {
  return isUnfinished(updateStatus);
}

/** The slot's only wanted task, if it is healthy and up to date. A paused node keeps its tasks. */
export function movableTaskOf(
  snapshot: Snapshot,
  service: Service,
  slot: readonly Task[],
): Task | undefined {
  const [task, other] = slot.filter(isWanted);
  const node = snapshot.get("node", task?.nodeID ?? "");
  if (task === undefined || other !== undefined || node === undefined) return undefined;
  const isFit = isHealthy(task) && unavailability(node) === undefined;
  return isFit && !isTaskDirty(service, task, node) ? task : undefined;
}
