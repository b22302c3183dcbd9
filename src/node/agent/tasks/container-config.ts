/** The container of a task: names and labels as in Docker, with defaults filled in. Pure. */

import { defined, present } from "../../../base/data/defined.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import { isOfIPv6, withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { MESH_PREFIX } from "../../../shared/cluster/networks/endpoint-options.ts";
import { isOnHostNetwork } from "../../../shared/cluster/networks/predefined-networks.ts";
import { resourceVariables } from "../../../shared/cluster/nodes/generic-resources.ts";
import type { Labels, Mount, PortConfig, Task } from "../../../shared/cluster/objects.ts";
import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import {
  type ContainerOptions,
  containerOptionsOf,
} from "../../../shared/cluster/tasks/container-labels.ts";
import { stopGraceMsOf } from "../../../shared/cluster/tasks/stop-times.ts";
import { taskName } from "../../../shared/cluster/tasks/task-names.ts";
import { expandTemplates, type TemplateNode } from "../../../shared/cluster/tasks/template.ts";
import { isComposeService } from "../../../shared/cluster/volumes/project-mounts.ts";
import { ALIASES_OPTION, INTERFACE_OPTION } from "../../../shared/plugins/network-plugin.ts";
import type { ContainerConfig, ContainerNetwork } from "../../engine/engine.ts";

/** The task's address in the ingress network, without prefix length. Undefined if it is not in that network. */
export function taskAddress(task: Task): string | undefined {
  const ingress = task.networksAttachments.find(({ network }) => network.overlay !== true);
  const [address] = ingress?.addresses ?? [];
  return address && withoutPrefixLength(address);
}

/** The task's IPv6 address there. Undefined if the mesh has none. */
export function taskAddress6(task: Task): string | undefined {
  const ingress = task.networksAttachments.find(({ network }) => network.overlay !== true);
  const address = ingress?.addresses.find(isOfIPv6);
  return address && withoutPrefixLength(address);
}

/** Whether the task is in an overlay network, where all its ports are reachable. */
export function isOnOverlay(task: Task): boolean {
  return task.networksAttachments.some(({ network }) => network.overlay === true);
}

/** Whether the mesh may forward connections to the task, through a published port, a route or an overlay network. */
export function getsMeshTraffic(task: Task): boolean {
  return targetPortsOf(task).length > 0 || isOnOverlay(task);
}

/** The task's host-mode ports. */
export function hostPortsOf(task: Task): readonly PortConfig[] {
  return (task.endpoint?.ports ?? []).filter(({ publishMode }) => publishMode === "host");
}

type NamedNetwork = { readonly id: string; readonly name: string };

function attachmentOf({ spec }: Task, { id, name }: NamedNetwork) {
  return spec.networks?.find(({ target }) => target === id || target === name);
}

/**
 * The names that lead to the task's own address in this network. Under Compose, a program can listen at its service's
 * names, and its health check can ask them. The virtual IP allows neither. A task of `weft run` is a client of its
 * service.
 */
function ownNamesOf(task: Task, network: NamedNetwork): readonly string[] {
  const isReplica = isComposeService(task.serviceAnnotations.labels) && task.oneOff === undefined;
  const aliases = (isReplica && attachmentOf(task, network)?.aliases) || [];
  return aliases.filter((alias) => /^[\w.-]+$/.test(alias));
}

/** The service's options for one network. It cannot set Weft's own. */
function driverOptsOf(task: Task, network: NamedNetwork): Pick<ContainerNetwork, "driverOpts"> {
  const given = attachmentOf(task, network)?.driverOpts;
  const options = Object.entries(given ?? {}).filter(
    ([key]) => ![INTERFACE_OPTION, ALIASES_OPTION].includes(key),
  );
  return options.length === 0 ? {} : { driverOpts: Object.fromEntries(options) };
}

/**
 * The role and name of the task's interface in the mesh. On Docker Swarm, only a port in ingress mode puts a task into the
 * ingress network. Otherwise `eth0` is another network's.
 */
function meshInterfaceOf(task: Task): Pick<ContainerNetwork, "isMesh" | "interfacePrefix"> {
  const isOnIngress = task.endpoint?.ports.some(({ publishMode }) => publishMode === "ingress");
  const hasOthers = isOnOverlay(task) || (task.localNetworks ?? []).length > 0;
  return isOnIngress !== true && hasOthers
    ? { isMesh: true, interfacePrefix: MESH_PREFIX }
    : { isMesh: true };
}

export interface ProvidedMounts {
  /** The mounts of the task's secrets and configs. */
  readonly files?: readonly Mount[];
  /** The paths of its cluster volumes on this host, by the path in the container. */
  readonly volumes?: ReadonlyMap<string, string>;
}

/** The configuration of the task's container. Throws the reason for which the task is rejected. */
export function containerConfigOf(
  task: Task,
  node: TemplateNode,
  { files = [], volumes = new Map() }: ProvidedMounts = {},
): ContainerConfig {
  const spec = expandTemplates(task, node);
  // "process" means what Linux does anyway.
  if (spec.isolation === "hyperv") {
    throw new InvalidParameterError("invalid isolation 'hyperv' on linux");
  }
  const attached = task.networksAttachments.map(({ network, addresses }) => ({
    name: network.name,
    addresses: addresses.map(withoutPrefixLength),
    ...(network.overlay === true ? driverOptsOf(task, network) : meshInterfaceOf(task)),
    ...present({ ownNames: ownNamesOf(task, network) }),
  }));
  const local = (task.localNetworks ?? []).map((network) => ({
    name: network.name,
    addresses: [],
    ...driverOptsOf(task, network),
  }));
  const networks = [...attached, ...local];
  return {
    name: taskName(task),
    taskID: task.id,
    image: spec.image,
    labels: labelsOf(task),
    env: [...(spec.env ?? []), ...resourceVariables(task.assignedGenericResources ?? [])],
    mounts: [...(spec.mounts ?? []).map((mount) => withVolume(mount, volumes)), ...files],
    stopGraceMs: stopGraceMsOf(task),
    ...defined({
      entrypoint: spec.command,
      args: spec.args,
      hostname: spec.hostname,
      workingDir: spec.dir,
      user: spec.user,
      groups: spec.groups,
      tty: spec.tty,
      openStdin: spec.openStdin,
      stdinOnce: task.oneOff && true,
      terminal: task.oneOff?.terminal,
      readOnly: spec.readOnly,
      init: spec.init,
      stopSignal: spec.stopSignal,
      healthcheck: spec.healthcheck,
      extraHosts: spec.hosts?.flatMap(extraHostsOf),
      dns: spec.dnsConfig,
      sysctls: spec.sysctls,
      capabilityAdd: spec.capabilityAdd,
      capabilityDrop: spec.capabilityDrop,
      ulimits: spec.ulimits,
      privileges: spec.privileges,
      options: optionsOf(task),
      oomScoreAdj: spec.oomScoreAdj,
      limits: task.spec.resources?.limits,
      swapBytes: task.spec.resources?.swapBytes,
      memorySwappiness: task.spec.resources?.memorySwappiness,
      logDriver: task.spec.logDriver,
    }),
    ...present({
      engineSocket: LABELS.dockerSocket.of(task.serviceAnnotations.labels) === "engine",
      checksEarly: task.isOfRelease,
      hostNetwork: isOnHostNetwork(task.spec),
      networks,
    }),
  };
}

/**
 * The container's options from the task's labels. A request for a number of GPUs, or for all, gets those that the task has
 * reserved by name.
 */
function optionsOf({ spec, assignedGenericResources = [] }: Task): ContainerOptions | undefined {
  const options = containerOptionsOf(spec.containerSpec);
  const deviceIDs = assignedGenericResources.flatMap(({ namedResourceSpec: named }) =>
    named?.kind.toLowerCase().endsWith("gpu") ? named.value : [],
  );
  if (options?.gpus === undefined || deviceIDs.length === 0) return options;
  const gpus = options.gpus.map((one) => (one.count === 0 ? one : { ...one, count: 0, deviceIDs }));
  return { ...options, gpus };
}

/** Replaces a cluster volume by its directory on the host, because the Engine does not know such volumes. */
function withVolume(mount: Mount, volumes: ReadonlyMap<string, string>): Mount {
  const { type, target, readOnly } = mount;
  const source = volumes.get(target);
  if (type !== "cluster" || source === undefined) return mount;
  return { type: "bind", source, target, ...defined({ readOnly }) };
}

/** The spec's labels and those of Docker. A spec cannot override Docker's. */
function labelsOf(task: Task): Labels {
  return {
    ...task.spec.containerSpec.labels,
    "com.docker.swarm.node.id": task.nodeID ?? "",
    "com.docker.swarm.service.id": task.serviceID,
    "com.docker.swarm.service.name": task.serviceAnnotations.name,
    "com.docker.swarm.task": "",
    "com.docker.swarm.task.id": task.id,
  };
}

/** Converts a line of /etc/hosts, `address name alias…`, to the `name:address` pairs of the Engine's API. */
function extraHostsOf(line: string): readonly string[] {
  const [address, ...names] = line.trim().split(/\s+/);
  return names.map((name) => `${name}:${address}`);
}
