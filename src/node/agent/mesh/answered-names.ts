/**
 * The DNS names that this node answers: those of each network with a task here, and those for load balancers outside of
 * containers. Pure. Unchanged parts are the same objects as before.
 */

import { present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import {
  addressesOf,
  ingressOf,
  type Mesh,
  type MeshEndpoint,
  type MeshNode,
  type MeshPort,
  type MeshService,
  type OverlayNetwork,
  type PublishedTask,
} from "../../../shared/mesh/mesh.ts";
import {
  isDomainName,
  type NamedPort,
  type NameEntry,
  type NameGroup,
  type NameSetChange,
  networkSetID,
} from "../../keeper/dns/name-sets.ts";
import { answeredAt } from "./bound-addresses.ts";

export interface NameSet
  extends Pick<NameSetChange, "set" | "suffix" | "subnets" | "stack" | "listen"> {
  readonly groups: readonly NameGroup[];
}

/** The DNS zone for clients outside of containers. */
export interface ZoneInit {
  /** The zone's name, as "weft". */
  readonly zone: string;
  /** The addresses to listen on, as `address:port`. Empty to answer nowhere. */
  readonly listen: readonly string[];
}

/** The default zone, which answers on no public address. The daemon's options name others. */
export const DEFAULT_ZONE: ZoneInit = { zone: "weft", listen: ["127.0.0.1:9353"] };

/** The names of a network. The same network gives the same object. */
export const networkNames = onceForEach(namesOfNetwork);

function namesOfNetwork(network: OverlayNetwork): NameSet {
  return {
    set: networkSetID(network.vni),
    suffix: network.name,
    subnets: network.subnets,
    ...present({ stack: network.stack }),
    groups: [
      ...network.services.flatMap(overlayServiceGroups),
      ...network.containers.map(containerGroup),
    ],
  };
}

const ZONE_SET = "outside";
/** The name of all answering nodes as one host. */
const ALL_NODES = "all.nodes";

export function zoneNames(
  mesh: Pick<Mesh, "nodes" | "networks">,
  { zone, listen }: ZoneInit,
): NameSet {
  const groups = [
    ...mesh.nodes.map(nodeGroup),
    allNodesGroup(mesh.nodes),
    ...ingressOf(mesh).services.map((service) =>
      isLimited(service) ? limitedGroupsAt(mesh.nodes)(service) : publishedGroup(service),
    ),
  ];
  return { set: ZONE_SET, suffix: zone, subnets: [], listen, groups };
}

// ---- in a network ------------------------------------------------------------------------------

/**
 * The number of endpoints in one group of names. A larger service has several, because a group is sent whole when one name
 * changes.
 */
const ENDPOINTS_PER_GROUP_MAX = 1_000;

const overlayServiceGroups = onceForEach((service: MeshService): readonly NameGroup[] => {
  const { serviceID, serviceName, aliases = [], virtualIPs = [], endpoints, awaited } = service;
  const names = [serviceName, ...aliases];
  const live = addressesIn("live", endpoints);
  const begun = addressesIn("starting", endpoints.filter(hasBegun));
  // Without a ready task, the names resolve to starting ones: members of a cluster look for each other before they listen,
  // and some look only once. While a service waits for its next task, that one need not have begun.
  const next = awaited ? addressesIn("starting", endpoints) : begun;
  const found =
    live.length === 0 ? { addresses: next } : { addresses: live, ...present({ peers: begun }) };
  const own: NameEntry =
    virtualIPs.length === 0
      ? { names: lower(names), ...found }
      : {
          names: lower(names),
          addresses: virtualIPs,
          reverse: serviceName.toLowerCase(),
          ...present({ idle: live.length === 0 }),
        };
  const tasks = { names: lower(names.map((name) => `tasks.${name}`)), ...found };
  // Stack files often set the service's name as hostname. That name must still resolve to the virtual IP.
  const taken = new Set(lower(names));
  // A suspect leaves its hostname to a successor or a replica that has the same one.
  const inUse = new Set(
    endpoints.flatMap((one) => (one.state === "draining" ? [] : (one.aliases ?? []))),
  );
  const entryOf = (endpoint: MeshEndpoint) => {
    const kept = endpoint.aliases?.filter(
      (one) => endpoint.state !== "draining" || !inUse.has(one),
    );
    return endpointEntry({
      ...endpoint,
      aliases: lower(kept ?? []).filter((one) => !taken.has(one)),
    });
  };
  const { stack } = service;
  const groupOf = (id: string, some: readonly MeshEndpoint[], ...shared: NameEntry[]) => ({
    id,
    entries: [...shared, ...some.map(entryOf)],
    ...present({ stack, tasks: stack === undefined ? [] : some.map(({ address }) => address) }),
  });
  if (endpoints.length <= ENDPOINTS_PER_GROUP_MAX)
    return [groupOf(serviceID, endpoints, own, tasks)];
  // Grouped by the task's ID, so that changes of other endpoints do not move it to another group.
  const parts = Map.groupBy(endpoints, ({ taskID }) => taskID.slice(0, 1));
  return [
    groupOf(serviceID, [], own, tasks),
    ...Array.from(parts, ([part, some]) => groupOf(`${serviceID} ${part}`, some)),
  ];
});

function hasBegun({ begun }: MeshEndpoint): boolean {
  return begun === true;
}

function addressesIn(
  wanted: MeshEndpoint["state"],
  endpoints: readonly MeshEndpoint[],
): readonly string[] {
  return endpoints.flatMap((one) => (one.state === wanted ? addressesOf(one) : []));
}

const containerGroup = onceForEach(
  (container: MeshEndpoint): NameGroup => ({
    id: container.taskID,
    entries: [endpointEntry(container)],
  }),
);

/**
 * The names of one task. A starting task's name already resolves, because the task may wait for its own peers. A draining
 * task's name exists but has no address. A suspect keeps its address, because its peers may still reach it.
 */
function endpointEntry(endpoint: MeshEndpoint): NameEntry {
  const { taskName = "", aliases = [], state, suspect } = endpoint;
  const names = lower([taskName, ...aliases]);
  if (state === "draining" && suspect !== true) return { names };
  const addresses = addressesOf(endpoint);
  const reverse = taskName.toLowerCase();
  return { names, addresses, ...(isDomainName(reverse) ? { reverse } : {}) };
}

// ---- outside -----------------------------------------------------------------------------------

function nodeName(index: number): string {
  return `${index}.nodes`;
}

/** The node's addresses for ports whose service does not say. */
const nodeGroup = onceForEach((node: MeshNode): NameGroup => {
  const names = [nodeName(node.index)];
  const addresses = answeredAt(node, [undefined]);
  return { id: `node ${node.index}`, entries: [{ names, addresses }] };
});

function allNodesGroup(nodes: readonly MeshNode[]): NameGroup {
  const hosts = nodes
    .filter((node) => node.down !== true && answeredAt(node, [undefined]).length > 0)
    .map(({ index }) => nodeName(index));
  return { id: "all nodes", entries: [{ names: [ALL_NODES], hosts: hosts.toSorted() }] };
}

/**
 * The names of a service with published ports. A service in the mesh is at every node. A service in host mode is where its
 * live tasks are.
 */
const publishedGroup = onceForEach((service: MeshService): NameGroup => {
  const { serviceID, serviceName, ports, published = [] } = service;
  const own = [...new Set(published.map(({ nodeIndex }) => nodeName(nodeIndex)))];
  const hosts = ports.length > 0 ? [ALL_NODES] : own;
  const at: PortHosts = {
    mesh: () => ALL_NODES,
    task: ({ nodeIndex }) => nodeName(nodeIndex),
  };
  const names = [serviceName.toLowerCase()];
  return { id: serviceID, entries: [{ names, hosts }, ...portEntries(service, at)] };
});

/** The host names of a published port. */
interface PortHosts {
  readonly mesh: (port: MeshPort) => string;
  readonly task: (task: PublishedTask) => string;
}

function portEntries(
  { serviceName, ports, published = [] }: MeshService,
  hostOf: PortHosts,
): readonly NameEntry[] {
  const name = serviceName.toLowerCase();
  const served = new Map<string, NamedPort[]>();
  const serve = (port: number, protocol: string, at: NamedPort) => {
    const key = `_${port}._${protocol}.${name}`;
    served.set(key, [...(served.get(key) ?? []), at]);
  };
  for (const port of ports) {
    serve(port.targetPort, port.protocol, { host: hostOf.mesh(port), port: port.publishedPort });
  }
  for (const task of published) {
    serve(task.targetPort, task.protocol, { host: hostOf.task(task), port: task.publishedPort });
  }
  // The published number works as well, unless it is another port's target.
  for (const port of ports) {
    const { protocol, publishedPort } = port;
    if (served.has(`_${publishedPort}._${protocol}.${name}`)) continue;
    serve(publishedPort, protocol, { host: hostOf.mesh(port), port: publishedPort });
  }
  return [...served].map(([key, at]): NameEntry => ({ names: [key], ports: at }));
}

// ---- outside, of a service whose labels say where its ports are answered ----------------------

function isLimited({ ports, published = [] }: MeshService): boolean {
  return [...ports, ...published].some(({ boundTo }) => boundTo !== undefined);
}

const limitedGroupsAt = onceForEach((nodes: readonly MeshNode[]) =>
  onceForEach((service: MeshService) => limitedGroup(service, nodes)),
);

/**
 * The names of a service whose ports answer only at some addresses. Each port has hosts of its own, with the addresses at
 * which nodes answer it.
 */
function limitedGroup(service: MeshService, nodes: readonly MeshNode[]): NameGroup {
  const { serviceID, serviceName, ports, published = [] } = service;
  const name = serviceName.toLowerCase();
  const up = nodes.filter(({ down }) => down !== true);
  const hostsNameOf = (port: number, protocol: string) => `${port}-${protocol}.${name}.nodes`;
  const hosts = new Map<string, NameEntry>();
  const addHost = (hostsName: string, node: MeshNode, boundTo: readonly string[] | undefined) => {
    const host = `${node.index}.${hostsName}`;
    const addresses = answeredAt(node, [boundTo]);
    if (addresses.length > 0) hosts.set(host, { names: [host], addresses });
    return hosts.has(host) ? [host] : [];
  };
  for (const { publishedPort, protocol, boundTo } of ports) {
    const hostsName = hostsNameOf(publishedPort, protocol);
    const own = up.flatMap((node) => addHost(hostsName, node, boundTo));
    hosts.set(hostsName, { names: [hostsName], hosts: own.toSorted() });
  }
  const reached = published.filter(({ publishedPort, protocol, boundTo, nodeIndex }) => {
    const node = up.find(({ index }) => index === nodeIndex);
    const hostsName = hostsNameOf(publishedPort, protocol);
    return node !== undefined && addHost(hostsName, node, boundTo).length > 0;
  });
  const at: PortHosts = {
    mesh: ({ publishedPort, protocol }) => hostsNameOf(publishedPort, protocol),
    task: ({ publishedPort, protocol, nodeIndex }) =>
      `${nodeIndex}.${hostsNameOf(publishedPort, protocol)}`,
  };
  const own = { names: [name], addresses: addressesOfAll(service, up) };
  const entries = portEntries({ ...service, published: reached }, at);
  return { id: serviceID, entries: [own, ...hosts.values(), ...entries] };
}

/** Addresses that answer all of the service's ports. If no address does, those that answer any port. */
function addressesOfAll(
  { ports, published = [] }: MeshService,
  nodes: readonly MeshNode[],
): readonly string[] {
  const bindingsAt = ({ index }: MeshNode) =>
    [
      ...ports,
      ...published.filter(({ nodeIndex }) => ports.length === 0 && nodeIndex === index),
    ].map(({ boundTo }) => boundTo);
  const asked = nodes
    .map((node) => ({ node, bindings: bindingsAt(node) }))
    .filter(({ bindings }) => bindings.length > 0);
  const all = asked.flatMap(({ node, bindings }) => answeredAt(node, bindings));
  if (all.length > 0) return all;
  const any = asked.flatMap(({ node, bindings }) =>
    bindings.flatMap((binding) => answeredAt(node, [binding])),
  );
  return [...new Set(any)];
}

/** The names in lower case, without those that DNS does not allow. */
function lower(names: readonly string[]): readonly string[] {
  const plain = names.map((name) => name.toLowerCase().replace(/\.$/, ""));
  return [...new Set(plain)].filter(isDomainName);
}
