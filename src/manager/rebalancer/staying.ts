/** Which tasks a rebalancing must leave where they are. */
import { defined } from "../../base/data/defined.ts";
import { parseDuration } from "../../base/text/duration.ts";
import { containerOptionsOf } from "../../shared/cluster/container-labels.ts";
import { keepsData } from "../../shared/cluster/failover.ts";
import { followsVolumes, isLocalVolume } from "../../shared/cluster/local-volumes.ts";
import { isJob, type Service, type Task } from "../../shared/cluster/objects.ts";
import { isOneShot } from "../../shared/cluster/one-shot.ts";
import { isOnHostNetwork } from "../../shared/cluster/predefined-networks.ts";
import {
  FAILOVER_LABEL,
  HOLD_LABEL,
  REBALANCE_LABEL,
} from "../../shared/cluster/service-labels.ts";
import { isTaskDirty } from "../../shared/cluster/task-dirty.ts";
import { isWanted } from "../../shared/cluster/task-lifecycle.ts";
import { isWell } from "../orchestrator/slots.ts";
import { unavailability } from "../scheduler/filters.ts";
import type { Snapshot } from "../store/store.ts";

/** Why no task of the service is moved. Most reasons mean that two copies of a task must not run at once. */
export function whyServiceStays(service: Service): string | undefined {
  if (service.problem !== undefined) return service.problem;
  const { spec, endpoint } = service;
  const { labels, taskTemplate, endpointSpec } = spec;
  const { [FAILOVER_LABEL]: wait = "0", [HOLD_LABEL]: hold = "false" } = labels;
  if (isJob(spec)) return "it is a job";
  if (spec.mode.global !== undefined) return "it is a global service";
  if (labels[REBALANCE_LABEL] === "never") return `it has the label ${REBALANCE_LABEL}=never`;
  if (hold !== "false") return `it has the label ${HOLD_LABEL}=${hold}`;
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
  if (parseDuration(wait) !== 0)
    return `it has the label ${FAILOVER_LABEL}=${wait}, so a task must not run twice`;
  if (taskTemplate.restartPolicy?.condition === "none") return "its restart condition is none";
  if (
    labels[FAILOVER_LABEL] === undefined &&
    isOneShot({ spec: taskTemplate, ...defined({ endpoint }) })
  )
    return "it has the restart condition on-failure and no port or health check, so it may be a job";
  return isUpdating(service) ? "its update is not complete" : undefined;
}

/** Includes a paused update. */
export function isUpdating({ updateStatus }: Service): boolean {
  return updateStatus !== undefined && !updateStatus.state.endsWith("completed");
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
  const isFit = isWell(task) && unavailability(node) === undefined;
  return isFit && !isTaskDirty(service, task, node) ? task : undefined;
}
