/** Adds the number of tasks and the defaults to a stored service. */

import { defined } from "../../../base/data/defined.ts";
import { NANOSECONDS_PER_MILLISECOND } from "../../../base/text/duration.ts";
import { localNetworks } from "../../../manager/store/queries/service-networks.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { publishedPorts } from "../../../shared/cluster/networks/predefined-networks.ts";
import { presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import {
  endpoint,
  isJob,
  type JobStatus,
  type Service,
  type ServiceSpec,
  serviceSpec,
  type TaskState,
  type UpdateStatus,
  updateStatus,
} from "../../../shared/cluster/objects.ts";
import {
  DEFAULT_MONITOR_MS,
  DEFAULT_RESTART_DELAY_MS,
  DEFAULT_STOP_GRACE_MS,
} from "../../../shared/cluster/services/service-defaults.ts";
import { encodeIteration, encodeMeta } from "../wire/meta.ts";
import { failedOrderStatus } from "./failed-order.ts";
import { stalledStatus } from "./stalled-update.ts";

const DEFAULT_STOP_GRACE_PERIOD = DEFAULT_STOP_GRACE_MS * NANOSECONDS_PER_MILLISECOND;
const DEFAULT_RESTART_DELAY = DEFAULT_RESTART_DELAY_MS * NANOSECONDS_PER_MILLISECOND;
const DEFAULT_MONITOR = DEFAULT_MONITOR_MS * NANOSECONDS_PER_MILLISECOND;

export function encodeService(service: Service, snapshot: Snapshot) {
  const update = shownUpdateStatus(service, snapshot);
  return {
    ...encodeMeta(service),
    Spec: serviceSpec.encode(service.spec),
    ...defined({ PreviousSpec: service.previousSpec && serviceSpec.encode(service.previousSpec) }),
    Endpoint: encodeEndpoint(service, snapshot),
    ...defined({
      UpdateStatus: update && updateStatus.encode(update),
      JobStatus: service.jobStatus && encodeJobStatus(service.jobStatus),
    }),
  };
}

function encodeJobStatus({ jobIteration, lastExecution }: JobStatus): unknown {
  return { JobIteration: encodeIteration(jobIteration), LastExecution: lastExecution };
}

/**
 * As in Docker, a service's endpoint is empty until it needs an address or a port, and keeps its mode after it has lost
 * them. Networks that each node makes by itself are listed without an address.
 */
function encodeEndpoint(
  { endpoint: allocated, spec, previousSpec = spec }: Service,
  snapshot: Snapshot,
): unknown {
  if (allocated === undefined) return { Spec: {} };
  const local = allocated.spec.mode === "vip" ? localNetworks(snapshot, spec) : [];
  const virtualIPs = [
    ...allocated.virtualIPs,
    ...local.map(({ id: networkID }) => ({ networkID, addr: "" })),
  ];
  const ports = publishedPorts(allocated, spec.taskTemplate);
  const isNone =
    ports.length + virtualIPs.length === 0 && ![spec, previousSpec].some(needsEndpoint);
  return isNone ? { Spec: {} } : endpoint.encode({ ...allocated, ports, virtualIPs });
}

function needsEndpoint({ endpointSpec, taskTemplate: { networks = [] } }: ServiceSpec): boolean {
  const { mode = "vip", ports = [] } = endpointSpec ?? {};
  return ports.length > 0 || (mode === "vip" && networks.length > 0);
}

/** The service with all defaults filled in. */
export function withDefaults(service: Service): Service {
  return { ...service, spec: specWithDefaults(service.spec) };
}

function specWithDefaults(spec: ServiceSpec): ServiceSpec {
  const { taskTemplate } = spec;
  const { containerSpec } = taskTemplate;
  return {
    ...spec,
    taskTemplate: {
      ...taskTemplate,
      containerSpec: {
        ...containerSpec,
        stopGracePeriod: containerSpec.stopGracePeriod ?? DEFAULT_STOP_GRACE_PERIOD,
        dnsConfig: containerSpec.dnsConfig ?? {},
      },
      resources: taskTemplate.resources ?? {},
      restartPolicy: { delay: DEFAULT_RESTART_DELAY, ...taskTemplate.restartPolicy },
      placement: taskTemplate.placement ?? {},
    },
    updateConfig: { monitor: DEFAULT_MONITOR, ...(spec.updateConfig ?? { parallelism: 1 }) },
    rollbackConfig: { monitor: DEFAULT_MONITOR, ...(spec.rollbackConfig ?? { parallelism: 1 }) },
    endpointSpec: spec.endpointSpec ?? { mode: "vip", ports: [] },
  };
}

/** The numbers of running and desired tasks. Only tasks that are present by `presence` count as running. */
export function statusOfService(service: Service, snapshot: Snapshot, presence = presenceOf) {
  const { mode } = service.spec;
  const counted = snapshot
    .tasksOfService(service.id)
    .filter((task) => task.jobIteration === service.jobStatus?.jobIteration)
    .filter(
      (task) =>
        task.status.state === "complete" ||
        presence(task, snapshot.get("node", task.nodeID ?? "")) === "present",
    );
  const inState = (state: TaskState) =>
    counted.filter((task) => task.status.state === state).length;
  const wanted = counted.filter(
    (task) => task.desiredState === "running" && task.status.state !== "complete",
  ).length;
  return {
    RunningTasks: inState("running"),
    DesiredTasks: mode.replicated?.replicas ?? mode.replicatedJob?.maxConcurrent ?? wanted,
    CompletedTasks: isJob(service.spec) ? inState("complete") : 0,
  };
}

/**
 * Without `--detach`, Docker's CLI waits until a job is complete or its update is (docker/cli: service/progress). A
 * scheduled job therefore shows a completed update, unless the last write has forced a run.
 */
export function shownUpdateStatus(service: Service, snapshot: Snapshot): UpdateStatus | undefined {
  const { jobStatus, updateStatus } = service;
  if (jobStatus?.schedule === undefined || jobStatus.schedule.isForced)
    return failedOrderStatus(snapshot, service) ?? stalledStatus(snapshot, service) ?? updateStatus;
  return { state: "completed", message: "the job runs on its schedule" };
}
