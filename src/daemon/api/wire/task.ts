/** Tasks and networks as Docker's JSON has them (api/types/swarm/task.go, network.go). */

import { defined, present } from "../../../base/data/defined.ts";
import { requestedOptions } from "../../../manager/store/queries/encryption.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { hidesIngress, isLocal } from "../../../shared/cluster/networks/network-properties.ts";
import { shownPresenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import {
  type Codec,
  int,
  list,
  omittedWhenEmpty,
  optional,
  required,
  struct,
  structOf,
  text,
  textOf,
  unlessEmpty,
} from "../../../shared/cluster/objects/schema.ts";
import {
  type ContainerStatus,
  genericResources,
  isTerminal,
  type Network,
  type NetworkAttachment,
  portConfig,
  type Task,
  type TaskSpec,
  type TaskState,
  type TaskStatus,
  taskSpec,
} from "../../../shared/cluster/objects.ts";
import { awaitsNode } from "../../../shared/cluster/tasks/failover.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { encodeIteration, encodeMeta } from "./meta.ts";

const containerStatus = structOf<ContainerStatus>("swarm.ContainerStatus", {
  containerID: required("ContainerID", text, ""),
  pid: required("PID", int, 0),
  exitCode: required("ExitCode", int, 0),
});

/** A task's status without the fields that Docker's JSON lacks. */
type ShownStatus = Omit<
  TaskStatus,
  | "fullNetworks"
  | "unhealthy"
  | "renewed"
  | "interrupted"
  | "unchecked"
  | "passedCheck"
  | "ipv6Ports"
  | "findings"
>;

const taskStatus = structOf<ShownStatus>("swarm.TaskStatus", {
  timestamp: required("Timestamp", text, ""),
  state: required("State", textOf("swarm.TaskState") as Codec<TaskStatus["state"]>, "new"),
  message: omittedWhenEmpty("Message", text, ""),
  err: unlessEmpty("Err", text),
  containerStatus: optional("ContainerStatus", containerStatus),
  portStatus: required(
    "PortStatus",
    struct("swarm.PortStatus", {
      ports: omittedWhenEmpty("Ports", list(portConfig), []),
    }),
    { ports: [] },
  ),
});

/** The task in Docker's JSON. `err` is the task's own error, with the causes that concern it. */
export function encodeTask(task: Task, snapshot: Snapshot, err = task.status.err) {
  const { assignedGenericResources: assigned = [], localNetworks = [], volumes = [] } = task;
  const attachments: readonly NetworkAttachment[] = [
    ...task.networksAttachments.filter(
      ({ network }) => !(hidesIngress(task) && snapshot.get("network", network.id)?.spec.ingress),
    ),
    ...localNetworks.map(({ id, name }) => ({ network: { id, name }, addresses: [] })),
  ];
  const { unhealthy: _unhealthy, ...reported } = shownStatus(task, snapshot);
  const { ipv6Ports: _ports, portStatus, ...others } = reported;
  // An ended task has no ports, although its status still names those that it had.
  const status = isTerminal(task.status.state) ? others : { ...others, ...defined({ portStatus }) };
  return {
    ...encodeMeta(task),
    Labels: {},
    Spec: encodeSpec(task.spec),
    ServiceID: task.serviceID,
    ...(task.slot ? { Slot: task.slot } : {}),
    ...defined({ NodeID: task.nodeID }),
    Status: taskStatus.encode(err === undefined ? status : { ...status, err }),
    DesiredState: shownDesiredState(task, snapshot),
    ...present({
      NetworksAttachments: attachments.map((attachment) => encodeAttachment(attachment, snapshot)),
    }),
    ...(assigned.length === 0 ? {} : { GenericResources: genericResources.write(assigned) }),
    ...present({
      Volumes: volumes.map(({ id, source, target }) => ({
        ID: id,
        Source: source,
        Target: target,
      })),
    }),
    ...defined({
      JobIteration:
        task.jobIteration === undefined ? undefined : encodeIteration(task.jobIteration),
    }),
  };
}

/** The task's spec in Docker's JSON. It lacks the runtime, which only a service's spec has. */
function encodeSpec(spec: TaskSpec) {
  const { Runtime: _, ...shown } = taskSpec.encode(spec) as Record<string, unknown>;
  return shown;
}

/**
 * The desired state as Docker shows it. A job's task should complete. A task on an unavailable node is shown as shut
 * down, although it continues if the node returns in time.
 */
export function shownDesiredState(task: Task, snapshot: Snapshot): TaskState {
  const { jobIteration, desiredState, status } = task;
  if (desiredState === "remove") return desiredState;
  if (jobIteration === undefined) return isLost(task, snapshot) ? "shutdown" : desiredState;
  return desiredState === "running" || status.state === "complete" ? "complete" : desiredState;
}

/** Whether the task should run, but its node is unavailable and not waited for. A complete task stays complete. */
function isLost(task: Task, snapshot: Snapshot): boolean {
  const isToRun = isWanted(task) && task.status.state !== "complete";
  const node = snapshot.get("node", task.nodeID ?? "");
  return isToRun && shownPresenceOf(task, node) === "absent" && !awaitsNode(task, node);
}

/**
 * The status as Docker's clients see it. A task that waits for its absent node is shown as pending, because proxies send
 * requests to all running tasks.
 */
function shownStatus(task: Task, snapshot: Snapshot): Task["status"] {
  const { status } = task;
  const node = snapshot.get("node", task.nodeID ?? "");
  if (node === undefined || shownPresenceOf(task, node) !== "absent" || !awaitsNode(task, node))
    return status;
  if (!isWanted(task) || isTerminal(status.state)) return status;
  return {
    ...status,
    state: "pending",
    message: "waiting for its node",
    timestamp: node.updatedAt,
  };
}

function encodeAttachment(attachment: NetworkAttachment, snapshot: Snapshot) {
  const network = snapshot.get("network", attachment.network.id);
  return {
    Network:
      network === undefined
        ? { ID: attachment.network.id, Spec: { Name: attachment.network.name } }
        : encodeSwarmNetwork(network),
    Addresses: attachment.addresses,
  };
}

/** A network within a task. Its JSON differs from that of `/networks`. */
function encodeSwarmNetwork(network: Network) {
  const { spec, ipam } = network;
  return {
    ...encodeMeta(network),
    Spec: {
      Name: spec.name,
      Labels: spec.labels,
      DriverConfiguration: driverConfiguration(network),
      ...present({
        IPv6Enabled: spec.ipv6Enabled,
        Ingress: spec.ingress,
        Attachable: spec.attachable,
        Internal: spec.internal,
      }),
      IPAMOptions: { Driver: {} },
      Scope: "swarm",
    },
    DriverState: { Name: spec.driver, Options: driverOptions(network) },
    IPAMOptions: { Driver: { Name: ipam.driver }, Configs: ipamConfigs(network, "Range") },
  };
}

/** The driver as requested. The ingress network has no requested driver. */
function driverConfiguration(network: Network) {
  if (network.spec.ingress) return {};
  const Options = requestedOptions(network);
  return { Name: network.spec.driver, ...(Object.keys(Options).length === 0 ? {} : { Options }) };
}

/** The driver's options and the network's number, under the name that Docker's overlay driver has for it. */
export function driverOptions(network: Network): Readonly<Record<string, string>> | null {
  if (isLocal(network)) {
    const { driverOptions: options } = network.spec;
    return Object.keys(options).length === 0 ? null : options;
  }
  return {
    ...requestedOptions(network),
    "com.docker.network.driver.overlay.vxlanid_list": String(network.vni),
  };
}

/** The network's subnets. `/networks` and tasks have different names for the address range. */
export function ipamConfigs(network: Network, rangeKey: "IPRange" | "Range") {
  return network.ipam.config.map(({ subnet, ipRange, gateway, auxiliaryAddresses }) => ({
    Subnet: subnet,
    ...defined({ [rangeKey]: ipRange, Gateway: gateway }),
    ...(auxiliaryAddresses === undefined || rangeKey === "Range"
      ? {}
      : { AuxiliaryAddresses: auxiliaryAddresses }),
  }));
}
