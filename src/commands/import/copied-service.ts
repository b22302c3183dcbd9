/**
 * Converts a service of the old Swarm for Weft. The definition stays the same, except for IDs that are only valid in
 * the old Swarm. Pure.
 */

import { type Json, listOf, recordOf, stringOf, stringsOf } from "../../base/data/decode.ts";
import { HOLD_LABEL } from "../../shared/cluster/service-labels.ts";
import { hostnameOf, hostsByName, type SwarmSnapshot, specOf } from "./swarm-snapshot.ts";

export interface CopiedService {
  readonly spec: Json;
  /** Differences from the old definition, and what its user should know. */
  readonly notes: readonly string[];
}

export function copiedService(service: Json, swarm: SwarmSnapshot, isHeld: boolean): CopiedService {
  const old = specOf(service);
  const task = recordOf(old["TaskTemplate"]);
  const constraints = constraintsOf(old);
  const home = homeOf(service, swarm);
  const named = [
    ...constraints.map((text) => withHostname(text, swarm)),
    ...(home === undefined ? [] : [`node.hostname==${home}`]),
  ];
  const ports = withAssignedPorts(service);
  const endpoint = recordOf(old["EndpointSpec"]);
  const labels = { ...recordOf(old["Labels"]), ...(isHeld ? { [HOLD_LABEL]: "true" } : {}) };
  const { Networks: _, ...rest } = old;
  const spec = {
    ...rest,
    Labels: labels,
    TaskTemplate: {
      ...task,
      ...(named.length === 0
        ? {}
        : { Placement: { ...recordOf(task["Placement"]), Constraints: named } }),
      Networks: networksOf(old, swarm),
    },
    ...(ports.length === 0
      ? {}
      : { EndpointSpec: { ...endpoint, Ports: ports.map(({ port }) => port) } }),
  };
  const notes = [
    ...(isHeld ? ["held"] : []),
    ...constraints.flatMap((text, n) => (text === named[n] ? [] : [`${text} becomes ${named[n]}`])),
    ...ports.flatMap(({ kept }) => (kept === undefined ? [] : [`port ${kept} is kept`])),
    ...volumeNotes(service, swarm),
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
export function homeOf(service: Json, swarm: SwarmSnapshot): string | undefined {
  const constraints = constraintsOf(specOf(service));
  const [host, ...others] = hostsOf(service, swarm);
  const hasData = localVolumes(service).length > 0;
  const isReplicated = recordOf(specOf(service)["Mode"])["Replicated"] !== undefined;
  if (!hasData || !isReplicated || others.length > 0) return undefined;
  return constraints.some((text) => isOfOneNode(text, swarm)) ? undefined : host;
}

export function constraintsOf(spec: Json): readonly string[] {
  return stringsOf(recordOf(recordOf(spec["TaskTemplate"])["Placement"])["Constraints"]);
}

/** The definition with another constraint. Running tasks that meet it are not restarted. */
export function constrained(spec: Json, constraint: string): Json {
  const task = recordOf(spec["TaskTemplate"]);
  const Constraints = [...constraintsOf(spec), constraint];
  const Placement = { ...recordOf(task["Placement"]), Constraints };
  return { ...spec, TaskTemplate: { ...task, Placement } };
}

function isOfOneNode(constraint: string, swarm: SwarmSnapshot): boolean {
  const [, key = "", value] = /^ *node\.([\w.-]+) *== *(\S+) *$/.exec(constraint) ?? [];
  if (["id", "hostname"].includes(key)) return true;
  const label = key.startsWith("labels.") ? key.slice("labels.".length) : undefined;
  if (label === undefined) return false;
  const nodes = [...hostsByName(swarm).values()];
  return nodes.filter((node) => recordOf(specOf(node)["Labels"])[label] === value).length === 1;
}

/** The service's networks by name, because they have other IDs in Weft. */
function networksOf(old: Json, swarm: SwarmSnapshot): readonly Json[] {
  const names = new Map(swarm.networks.map((network) => [network["Id"], network["Name"]]));
  const given = listOf(recordOf(old["TaskTemplate"])["Networks"] ?? old["Networks"] ?? []);
  return given.map((each) => {
    const network = recordOf(each);
    return { ...network, Target: names.get(network["Target"]) ?? network["Target"] };
  });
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
  service: Json,
): readonly { readonly port: Json; readonly kept?: number }[] {
  const assigned = listOf(recordOf(service["Endpoint"])["Ports"] ?? []).map(recordOf);
  const given = listOf(recordOf(specOf(service)["EndpointSpec"])["Ports"] ?? []).map(recordOf);
  return given.map((port) => {
    if (Number(port["PublishedPort"] ?? 0) !== 0 || port["PublishMode"] === "host") return { port };
    const isSame = (other: Json) =>
      other["TargetPort"] === port["TargetPort"] && other["Protocol"] === port["Protocol"];
    const kept = Number(assigned.find(isSame)?.["PublishedPort"] ?? 0);
    return kept === 0 ? { port } : { port: { ...port, PublishedPort: kept }, kept };
  });
}

/** The service's volumes that exist on only one host. Volumes without a name do not count: each task gets a new one. */
export function localVolumes(service: Json): readonly string[] {
  const names = mountsOf(service).flatMap((mount) => {
    const driver = stringOf(recordOf(recordOf(mount["VolumeOptions"])["DriverConfig"])["Name"]);
    const isLocal = mount["Type"] === "volume" && (driver === undefined || driver === "local");
    return isLocal ? (stringOf(mount["Source"]) ?? []) : [];
  });
  return [...new Set(names)];
}

/** The hosts that run the service in the old Swarm. If none does, as after a drain, the last one that did. */
export function hostsOf(
  service: Json,
  { nodes, tasks }: Pick<SwarmSnapshot, "nodes" | "tasks">,
): readonly string[] {
  const placed = tasks
    .filter(({ ServiceID, NodeID }) => ServiceID === service["ID"] && (NodeID ?? "") !== "")
    .toSorted((a, b) => String(a["CreatedAt"]).localeCompare(String(b["CreatedAt"])));
  const running = placed.filter(({ DesiredState }) => DesiredState === "running");
  const ids = new Set(
    (running.length > 0 ? running : placed.slice(-1)).map(({ NodeID }) => NodeID),
  );
  return nodes.filter(({ ID }) => ids.has(ID)).map(hostnameOf);
}

function volumeNotes(service: Json, swarm: SwarmSnapshot): readonly string[] {
  const volumes = localVolumes(service);
  const hosts = hostsOf(service, swarm);
  const place = hosts.length === 0 ? "its host" : hosts.join(", ");
  const shared = mountsOf(service).filter(({ Type }) => Type === "cluster");
  return [
    ...(volumes.length === 0 ? [] : [`volume ${volumes.join(", ")} stays on ${place}`]),
    ...shared.map(({ Source }) => `waits until you create the cluster volume ${String(Source)}`),
  ];
}

function mountsOf(service: Json): readonly Json[] {
  const container = recordOf(recordOf(specOf(service)["TaskTemplate"])["ContainerSpec"]);
  return listOf(container["Mounts"] ?? []).map(recordOf);
}
