/**
 * Converts a service of the old Swarm for Weft. The definition stays the same, except for IDs that are only valid in
 * the old Swarm. Pure.
 */

import type { Json } from "../../base/data/decode.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { isWritable } from "../../shared/cluster/tasks/failover.ts";
import type { SwarmService, SwarmServiceSpec } from "../../shared/docker/swarm-objects.ts";
import { hostnameOf, hostsByName, type SwarmSnapshot } from "./swarm-snapshot.ts";

export interface CopiedService {
  readonly spec: Json;
  /** Differences from the old definition, and what its user should know. */
  readonly notes: readonly string[];
}

export function copiedService(
  service: SwarmService,
  swarm: SwarmSnapshot,
  isHeld: boolean,
): CopiedService {
  const old = service.Spec;
  const task = old.TaskTemplate;
  const constraints = task.Placement.Constraints;
  const home = homeOf(service, swarm);
  const named = [
    ...constraints.map((text) => withHostname(text, swarm)),
    ...(home === undefined ? [] : [`node.hostname==${home}`]),
  ];
  const ports = withAssignedPorts(service);
  const labels = { ...old.Labels, ...(isHeld ? { [LABELS.hold.name]: "true" } : {}) };
  const { Networks: _, ...rest } = old.raw;
  const spec = {
    ...rest,
    Labels: labels,
    TaskTemplate: {
      ...task.raw,
      ...(named.length === 0 ? {} : { Placement: { ...task.Placement.raw, Constraints: named } }),
      Networks: networksOf(old, swarm),
    },
    ...(ports.length === 0
      ? {}
      : { EndpointSpec: { ...old.EndpointSpec.raw, Ports: ports.map(({ port }) => port) } }),
  };
  const notes = [
    ...(isHeld ? ["held"] : []),
    ...constraints.flatMap((text, n) => (text === named[n] ? [] : [`${text} becomes ${named[n]}`])),
    ...ports.flatMap(({ kept }) => (kept === undefined ? [] : [`port ${kept} is kept`])),
    ...volumeNotes(service, swarm),
    ...bindNotes(service, named, swarm),
    ...(home === undefined
      ? []
      : [`node.hostname==${home} is added in both clusters, so that it finds its data`]),
  ];
  return { spec, notes };
}

/**
 * The host of the service's data, if nothing else keeps the service there. In a new cluster, or after a drain, it would often
 * start on another host, with an empty volume.
 */
export function homeOf(service: SwarmService, swarm: SwarmSnapshot): string | undefined {
  const constraints = service.Spec.TaskTemplate.Placement.Constraints;
  const [host, ...others] = hostsOf(service, swarm);
  const hasData = localVolumes(service).length > 0;
  const isReplicated = service.Spec.Mode.Replicated !== undefined;
  if (!hasData || !isReplicated || others.length > 0) return undefined;
  return constraints.some((text) => isOfOneNode(text, swarm)) ? undefined : host;
}

/** The definition with another constraint. Running tasks that meet it are not restarted. */
export function constrained(
  { raw, TaskTemplate: task }: SwarmServiceSpec,
  constraint: string,
): Json {
  const Placement = {
    ...task.Placement.raw,
    Constraints: [...task.Placement.Constraints, constraint],
  };
  return { ...raw, TaskTemplate: { ...task.raw, Placement } };
}

function isOfOneNode(constraint: string, swarm: SwarmSnapshot): boolean {
  const [, key = "", value] = /^ *node\.([\w.-]+) *== *(\S+) *$/.exec(constraint) ?? [];
  if (["id", "hostname"].includes(key)) return true;
  const label = key.startsWith("labels.") ? key.slice("labels.".length) : undefined;
  if (label === undefined) return false;
  const nodes = [...hostsByName(swarm).values()];
  return nodes.filter(({ Spec }) => Spec.Labels[label] === value).length === 1;
}

/** The service's networks by name, because they have other IDs in Weft. */
function networksOf(old: SwarmServiceSpec, swarm: SwarmSnapshot): readonly Json[] {
  const names = new Map(swarm.networks.map(({ Id, Name }) => [Id, Name]));
  const given = old.TaskTemplate.Networks ?? old.Networks;
  return given.map(({ raw, Target }) => ({ ...raw, Target: names.get(Target) ?? Target }));
}

function withHostname(constraint: string, { nodes }: SwarmSnapshot): string {
  const found = /^ *node\.id *(==|!=) *(\S+) *$/.exec(constraint);
  const node = nodes.find(({ ID }) => ID === found?.[2]);
  return found === null || node === undefined
    ? constraint
    : `node.hostname${found[1]}${hostnameOf(node)}`;
}

/**
 * Adds the published ports that the old Swarm chose, which are not in the definition. Otherwise Weft would choose other
 * ones.
 */
function withAssignedPorts(
  service: SwarmService,
): readonly { readonly port: Json; readonly kept?: number }[] {
  return service.Spec.EndpointSpec.Ports.map(({ raw: port, ...given }) => {
    if ((given.PublishedPort ?? 0) !== 0 || given.PublishMode === "host") return { port };
    const assigned = service.Endpoint.Ports.find(
      ({ TargetPort, Protocol }) => TargetPort === given.TargetPort && Protocol === given.Protocol,
    );
    const kept = assigned?.PublishedPort ?? 0;
    return kept === 0 ? { port } : { port: { ...port, PublishedPort: kept }, kept };
  });
}

/** The service's volumes that exist on only one host. Volumes without a name do not count: each task gets a new one. */
export function localVolumes(service: SwarmService): readonly string[] {
  const names = service.Spec.TaskTemplate.ContainerSpec.Mounts.flatMap((mount) => {
    const driver = mount.VolumeOptions.DriverConfig.Name ?? "local";
    return mount.Type === "volume" && driver === "local" ? (mount.Source ?? []) : [];
  });
  return [...new Set(names)];
}

/** The hosts that run the service in the old Swarm. If none does, as after a drain, the last one that did. */
export function hostsOf(
  service: SwarmService,
  { nodes, tasks }: Pick<SwarmSnapshot, "nodes" | "tasks">,
): readonly string[] {
  const placed = tasks
    .filter(({ ServiceID, NodeID }) => ServiceID === service.ID && NodeID !== "")
    .toSorted((a, b) => a.CreatedAt.localeCompare(b.CreatedAt));
  const running = placed.filter(({ DesiredState }) => DesiredState === "running");
  const ids = new Set(
    (running.length > 0 ? running : placed.slice(-1)).map(({ NodeID }) => NodeID),
  );
  return nodes.filter(({ ID }) => ids.has(ID)).map(hostnameOf);
}

function volumeNotes(service: SwarmService, swarm: SwarmSnapshot): readonly string[] {
  const volumes = localVolumes(service);
  const hosts = hostsOf(service, swarm);
  const place = hosts.length === 0 ? "its host" : hosts.join(", ");
  const shared = service.Spec.TaskTemplate.ContainerSpec.Mounts.filter(
    ({ Type }) => Type === "cluster",
  );
  return [
    ...(volumes.length === 0 ? [] : [`volume ${volumes.join(", ")} stays on ${place}`]),
    ...shared.map(({ Source }) => `waits until you create the cluster volume ${Source}`),
  ];
}

/** A directory may be on shared storage, so only the user knows whether the service needs a constraint. */
function bindNotes(
  service: SwarmService,
  constraints: readonly string[],
  swarm: SwarmSnapshot,
): readonly string[] {
  const { Mode, TaskTemplate } = service.Spec;
  const paths = TaskTemplate.ContainerSpec.Mounts.flatMap(
    ({ Type: type, Source: source = "", Target: target, ReadOnly: readOnly }) =>
      type === "bind" && isWritable({ type, source, target, readOnly }) ? [source] : [],
  );
  const mayMove =
    Mode.Replicated !== undefined && !constraints.some((text) => isOfOneNode(text, swarm));
  if (paths.length === 0 || !mayMove) return [];
  const place = hostsOf(service, swarm).join(", ") || "its host";
  return [`${paths.join(", ")} stays on ${place}: add a constraint unless all hosts share it`];
}
