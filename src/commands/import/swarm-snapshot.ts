/** The objects of a Docker Swarm, as its API returns them. `weft import` copies them, or saves them in a file. */

import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import type { EngineClient } from "../../node/runtime/docker/engine-client.ts";
import { PREDEFINED_NETWORKS } from "../../shared/cluster/predefined-networks.ts";

/** Docker's own JSON objects, as far as they are copied. */
export interface SwarmSnapshot {
  readonly clusterID: string;
  readonly nodes: readonly Json[];
  readonly networks: readonly Json[];
  readonly configs: readonly Json[];
  /** Secrets without their data. In a saved file, `Spec.Data` has it in base64. */
  readonly secrets: readonly Json[];
  readonly services: readonly Json[];
  /** Includes ended tasks, because their hosts have the volumes. */
  readonly tasks: readonly Json[];
}

/** The service that reads secrets. A killed copy leaves it in the old Swarm. */
export const READER = "weft-import-reader";

/** A longer list is an error. A list of configs has their data. */
const LIST_BYTES_MAX = 3 * 1024 ** 3;

type Filters = Readonly<Record<string, readonly string[]>>;

export async function readList(
  client: EngineClient,
  path: string,
  filters?: Filters,
): Promise<readonly Json[]> {
  const query = filters === undefined ? {} : { filters: JSON.stringify(filters) };
  return listOf(await client.call("GET", path, { query, bodyBytesMax: LIST_BYTES_MAX })).map(
    recordOf,
  );
}

export async function readSwarm(client: EngineClient): Promise<SwarmSnapshot> {
  const list = (path: string, filters?: Filters) => readList(client, path, filters);
  // This request comes first, because a worker refuses it with Docker's own error.
  const cluster = recordOf(await client.call("GET", "/swarm"));
  const [nodes, listed, configs, secrets, allServices, tasks] = await Promise.all([
    list("/nodes"),
    list("/networks", { scope: ["swarm"] }),
    list("/configs"),
    list("/secrets"),
    list("/services"),
    list("/tasks"),
  ]);
  const network = async (name: string, query = {}) =>
    recordOf(await client.call("GET", `/networks/${name}`, { query }));
  const networks = await Promise.all([
    // Lists leave out some fields of a network.
    ...listed.map(({ Id }) => network(String(Id))),
    // Docker lists these in no swarm, but services refer to them by ID.
    ...PREDEFINED_NETWORKS.map((name) => network(name, { scope: "swarm" })),
  ]);
  const services = allServices.filter((service) => nameOf(service) !== READER);
  const clusterID = stringOf(cluster["ID"]) ?? "";
  return { clusterID, nodes, networks, configs, secrets, services, tasks };
}

export async function readNodes(client: EngineClient): Promise<readonly Json[]> {
  return listOf(await client.call("GET", "/nodes")).map(recordOf);
}

/** Whether a task of the service runs, and is meant to. */
export function runsIn({ tasks }: Pick<SwarmSnapshot, "tasks">, service: Json): boolean {
  return tasks.some(
    ({ ServiceID, DesiredState, Status }) =>
      ServiceID === service["ID"] &&
      DesiredState === "running" &&
      recordOf(Status)["State"] === "running",
  );
}

/** Whether every cluster has the network, so that it is not copied: `ingress`, `host` or `bridge`. */
export function isInEveryCluster({ Ingress, Labels }: Json): boolean {
  return Ingress === true || recordOf(Labels)["com.docker.swarm.predefined"] === "true";
}

export function specOf(object: Json): Json {
  return recordOf(object["Spec"]);
}

export function nameOf(object: Json): string {
  return stringOf(specOf(object)["Name"]) ?? stringOf(object["Name"]) ?? "";
}

/** A host that has left or joined again is still listed as down. */
export function isDown(node: Json): boolean {
  return recordOf(node["Status"])["State"] === "down";
}

export function presentHostnames(nodes: readonly Json[]): ReadonlySet<string> {
  return new Set(nodes.filter((node) => !isDown(node)).map(hostnameOf));
}

/** One node for each hostname: the one that is not down, if there is one. */
export function hostsByName({ nodes }: SwarmSnapshot): ReadonlyMap<string, Json> {
  const downFirst = nodes.toSorted((a, b) => Number(isDown(b)) - Number(isDown(a)));
  return new Map(downFirst.map((node) => [hostnameOf(node), node]));
}

export function hostnameOf(node: Json): string {
  return stringOf(recordOf(node["Description"])["Hostname"]) ?? "";
}
