/** The objects of a Docker Swarm, as its API returns them. `weft import` copies them, or saves them in a file. */

import { type Json, stringOf } from "../../base/data/decode.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { PREDEFINED_NETWORKS } from "../../shared/cluster/networks/predefined-networks.ts";
import {
  type DockerNetwork,
  decodeInfo,
  decodeNetworks,
  type EngineInfo,
} from "../../shared/docker/engine-objects.ts";
import {
  decodeNodes,
  decodeSecrets,
  decodeServices,
  decodeSwarm,
  decodeTasks,
  type SwarmNode,
  type SwarmSecret,
  type SwarmService,
  type SwarmTask,
} from "../../shared/docker/swarm-objects.ts";

/** Docker's own JSON objects, as far as they are copied. */
export interface SwarmSnapshot {
  readonly clusterID: string;
  readonly nodes: readonly SwarmNode[];
  readonly networks: readonly DockerNetwork[];
  readonly configs: readonly SwarmSecret[];
  /** Secrets without their data. In a saved file, `Spec.Data` has it in base64. */
  readonly secrets: readonly SwarmSecret[];
  readonly services: readonly SwarmService[];
  /** Includes ended tasks, because their hosts have the volumes. */
  readonly tasks: readonly SwarmTask[];
}

/** The service that reads secrets. A killed copy leaves it in the old Swarm. */
export const READER = "weft-import-reader";

/** A longer list is an error. A list of configs has their data. */
const LIST_BYTES_MAX = 3 * 1024 ** 3;

type Filters = Readonly<Record<string, readonly string[]>>;

export function readList(client: EngineClient, path: string, filters?: Filters): Promise<unknown> {
  const query = filters === undefined ? {} : { filters: JSON.stringify(filters) };
  return client.call("GET", path, { query, bodyBytesMax: LIST_BYTES_MAX });
}

export async function readSwarm(client: EngineClient): Promise<SwarmSnapshot> {
  const list = (path: string, filters?: Filters) => readList(client, path, filters);
  // This request comes first, because a worker refuses it with Docker's own error.
  const { ID: clusterID } = decodeSwarm(await client.call("GET", "/swarm"));
  const [nodes, listed, configs, secrets, allServices, tasks] = await Promise.all([
    list("/nodes"),
    list("/networks", { scope: ["swarm"] }).then(decodeNetworks),
    list("/configs"),
    list("/secrets"),
    list("/services").then(decodeServices),
    list("/tasks"),
  ]);
  const network = (name: string, query = {}) => client.call("GET", `/networks/${name}`, { query });
  const networks = await Promise.all([
    // Lists leave out some fields of a network.
    ...listed.map(({ Id }) => network(Id)),
    // Docker lists these in no swarm, but services refer to them by ID.
    ...PREDEFINED_NETWORKS.map((name) => network(name, { scope: "swarm" })),
  ]);
  const services = allServices.filter(({ Spec }) => Spec.Name !== READER).map(({ raw }) => raw);
  return decodeSnapshot({ clusterID, nodes, networks, configs, secrets, services, tasks });
}

export function decodeSnapshot(json: Json): SwarmSnapshot {
  return {
    clusterID: stringOf(json["clusterID"]) ?? "",
    nodes: decodeNodes(json["nodes"]),
    networks: decodeNetworks(json["networks"]),
    configs: decodeSecrets(json["configs"]),
    secrets: decodeSecrets(json["secrets"]),
    services: decodeServices(json["services"]),
    tasks: decodeTasks(json["tasks"]),
  };
}

export function encodeSnapshot({ clusterID, ...lists }: SwarmSnapshot): Json {
  const given = Object.entries(lists).map(
    ([kind, all]) => [kind, all.map(({ raw }) => raw)] as const,
  );
  return { clusterID, ...Object.fromEntries(given) };
}

export async function readInfo(client: EngineClient): Promise<EngineInfo> {
  return decodeInfo(await client.call("GET", "/info"));
}

export async function readNodes(client: EngineClient): Promise<readonly SwarmNode[]> {
  return decodeNodes(await client.call("GET", "/nodes"));
}

/** Whether a task of the service runs, and is meant to. */
export function runsIn({ tasks }: Pick<SwarmSnapshot, "tasks">, service: SwarmService): boolean {
  return tasks.some(
    ({ ServiceID, DesiredState, Status }) =>
      ServiceID === service.ID && DesiredState === "running" && Status.State === "running",
  );
}

/** Whether every cluster has the network, so that it is not copied: `ingress`, `host` or `bridge`. */
export function isInEveryCluster({ Ingress, Labels }: DockerNetwork): boolean {
  return Ingress || Labels["com.docker.swarm.predefined"] === "true";
}

/** A host that has left or joined again is still listed as down. */
export function isDown(node: SwarmNode): boolean {
  return node.Status.State === "down";
}

export function presentHostnames(nodes: readonly SwarmNode[]): ReadonlySet<string> {
  return new Set(nodes.filter((node) => !isDown(node)).map(hostnameOf));
}

/** One node for each hostname: the one that is not down, if there is one. */
export function hostsByName({ nodes }: SwarmSnapshot): ReadonlyMap<string, SwarmNode> {
  const downFirst = nodes.toSorted((a, b) => Number(isDown(b)) - Number(isDown(a)));
  return new Map(downFirst.map((node) => [hostnameOf(node), node]));
}

export function hostnameOf(node: SwarmNode): string {
  return node.Description.Hostname;
}
