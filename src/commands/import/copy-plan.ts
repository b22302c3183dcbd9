/** The plan of `weft import copy`: which objects are created in Weft, and which are not. Pure. */

import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { messageOf } from "../../base/errors.ts";
import { validateNetwork } from "../../daemon/api/networks/network-writes.ts";
import { validateServiceSpec } from "../../daemon/api/services/spec.ts";
import { networkCreateRequest } from "../../daemon/api/wire/network-create.ts";
import { decodeValue } from "../../daemon/api/wire/schema.ts";
import { serviceSpec } from "../../daemon/api/wire/service.ts";
import { copiedService, hostsOf, localVolumes } from "./copied-service.ts";
import { comparable, definitionChanges } from "./definition-changes.ts";
import {
  hostnameOf,
  hostsByName,
  isDown,
  isInEveryCluster,
  nameOf,
  type SwarmSnapshot,
  specOf,
} from "./swarm-snapshot.ts";

export type CopyKind = "network" | "config" | "secret" | "service";

export interface CopyRow {
  readonly kind: CopyKind;
  readonly name: string;
  /**
   * `keep`: Weft already has an object with this name. `refuse`: Weft does not accept the object, and the notes say
   * why.
   */
  readonly action: "make" | "keep" | "refuse";
  readonly notes: readonly string[];
  /** The old object's ID, by which services refer to it. */
  readonly oldID: string;
  /** The body of the API request that creates the object. A secret's data is added when it is read. */
  readonly body: Json;
}

/** The objects that Weft already has, by name. */
export type Existing = Readonly<Record<CopyKind, ReadonlyMap<string, Json>>>;

export interface CopyOptions {
  /** Services by name; all when empty. The copy includes their networks, configs and secrets. */
  readonly only: readonly string[];
  readonly isHeld: boolean;
}

export function copyPlan(
  swarm: SwarmSnapshot,
  existing: Existing,
  { only, isHeld }: CopyOptions,
): readonly CopyRow[] {
  const services = swarm.services.filter(
    (service) => only.length === 0 || only.some((name) => isNamed(service, name)),
  );
  const used = only.length === 0 ? undefined : JSON.stringify(services);
  const isUsed = (id: unknown) => used === undefined || used.includes(`"${String(id)}"`);
  return [
    ...swarm.networks
      .filter((network) => !isInEveryCluster(network) && isUsed(network["Id"]))
      .map((network) => networkRow(network, existing)),
    ...swarm.configs.filter(({ ID }) => isUsed(ID)).map((config) => configRow(config, existing)),
    ...swarm.secrets.filter(({ ID }) => isUsed(ID)).map((secret) => secretRow(secret, existing)),
    ...services.map((service) => serviceRow(service, swarm, existing, isHeld)),
  ];
}

/** Whether the name is that of the service or of its stack. */
export function isNamed(service: Json, name: string): boolean {
  const stack = recordOf(specOf(service)["Labels"])["com.docker.stack.namespace"];
  return nameOf(service) === name || stack === name;
}

function networkRow(network: Json, existing: Existing): CopyRow {
  const name = nameOf(network);
  const options = Object.entries(recordOf(network["Options"]));
  const settings = {
    IPAM: network["IPAM"],
    // Weft assigns its own numbers to tunnels.
    Options: Object.fromEntries(options.filter(([key]) => !key.includes("vxlanid_list"))),
  };
  const { ConfigFrom } = network;
  const hasConfig = (stringOf(recordOf(ConfigFrom)["Network"]) ?? "") !== "";
  const body = {
    Name: name,
    Driver: network["Driver"],
    Scope: "swarm",
    CheckDuplicate: true,
    Internal: network["Internal"],
    Attachable: network["Attachable"],
    EnableIPv6: network["EnableIPv6"],
    Labels: network["Labels"],
    // Docker shows the settings of the node's configuration network as the network's own.
    ...(hasConfig ? { ConfigFrom } : settings),
  };
  const subnets = subnetsOf(network);
  const made = row("network", network["Id"], body, existing, subnets, () =>
    validateNetwork(decodeValue(networkCreateRequest, body)),
  );
  const here = existing.network.get(name);
  const taken = here === undefined ? [] : subnetsOf(here);
  const isSame = subnets.every((subnet) => taken.includes(subnet));
  return isSame || here === undefined
    ? made
    : { ...made, notes: [`is there with another subnet, ${taken.join(", ")}`] };
}

function subnetsOf(network: Json): readonly string[] {
  return listOf(recordOf(network["IPAM"])["Config"]).flatMap(
    (config) => stringOf(recordOf(config)["Subnet"]) ?? [],
  );
}

function configRow(config: Json, existing: Existing): CopyRow {
  const spec = specOf(config);
  const bytes = Buffer.from(stringOf(spec["Data"]) ?? "", "base64").length;
  const made = row("config", config["ID"], spec, existing, [`${bytes} bytes`]);
  const here = existing.config.get(nameOf(config));
  if (here === undefined || specOf(here)["Data"] === spec["Data"]) return made;
  return { ...made, notes: ["is there with other data"] };
}

function secretRow(secret: Json, existing: Existing): CopyRow {
  const spec = specOf(secret);
  const driver = stringOf(recordOf(spec["Driver"])["Name"]);
  const notes = driver === undefined ? [] : [`from driver ${driver}`];
  return row("secret", secret["ID"], spec, existing, notes);
}

function serviceRow(
  service: Json,
  swarm: SwarmSnapshot,
  existing: Existing,
  isHeld: boolean,
): CopyRow {
  const { spec, notes } = copiedService(service, swarm, isHeld);
  const made = row("service", service["ID"], spec, existing, notes, () =>
    validateServiceSpec(decodeValue(serviceSpec, spec)),
  );
  const here = existing.service.get(made.name);
  if (here === undefined) return made;
  const networks = new Map(
    [...existing.network.values()].map((each) => [each["Id"] ?? each["ID"], nameOf(each)]),
  );
  const changes = definitionChanges(comparable(spec, networks), comparable(specOf(here), networks));
  return changes === undefined ? made : { ...made, notes: [`is there with another ${changes}`] };
}

function row(
  kind: CopyKind,
  oldID: unknown,
  body: Json,
  existing: Existing,
  notes: readonly string[],
  validate: () => void = () => {},
): CopyRow {
  const name = stringOf(body["Name"]) ?? "";
  const common = { kind, name, oldID: String(oldID), body };
  if (existing[kind].has(name)) return { ...common, action: "keep", notes: ["is there"] };
  try {
    validate();
  } catch (error) {
    return { ...common, action: "refuse", notes: [messageOf(error)] };
  }
  return { ...common, action: "make", notes };
}

/**
 * Groups of services that share networks. While the services of a group are in different clusters, they cannot reach
 * each other.
 */
export function groupsOf(swarm: SwarmSnapshot): readonly (readonly string[])[] {
  const everywhere = new Set(swarm.networks.filter(isInEveryCluster).map(({ Id }) => Id));
  let groups: { readonly names: readonly string[]; readonly networks: ReadonlySet<unknown> }[] = [];
  for (const service of swarm.services) {
    const task = recordOf(specOf(service)["TaskTemplate"]);
    const given = listOf(task["Networks"] ?? specOf(service)["Networks"] ?? []);
    const networks = new Set(
      given.map((each) => recordOf(each)["Target"]).filter((id) => !everywhere.has(id)),
    );
    const joined = groups.filter((group) => !group.networks.isDisjointFrom(networks));
    groups = [
      ...groups.filter((group) => !joined.includes(group)),
      {
        names: [...joined.flatMap(({ names }) => names), nameOf(service)],
        networks: joined.reduce((all, group) => all.union(group.networks), networks),
      },
    ];
  }
  return groups.map(({ names }) => names.toSorted()).filter((names) => names.length > 1);
}

/** The registries of the services' images, without Docker Hub, which needs a login only for private images. */
export function registriesOf(swarm: SwarmSnapshot): readonly string[] {
  const images = swarm.services.map((service) => {
    const task = recordOf(specOf(service)["TaskTemplate"]);
    return stringOf(recordOf(task["ContainerSpec"])["Image"]) ?? "";
  });
  // As in Docker: the first part is a registry if it could be a host.
  const hosts = images.flatMap((image) => {
    const [first = "", ...rest] = image.split("/");
    return rest.length > 0 && (/[.:]/.test(first) || first === "localhost") ? [first] : [];
  });
  return [...new Set(hosts)].filter((host) => host !== "docker.io").sort();
}

export interface HostStep {
  readonly hostname: string;
  readonly volumes: readonly string[];
  readonly isManager: boolean;
}

/** Workers first, hosts with volumes after the others, managers last. */
export function hostOrder(swarm: SwarmSnapshot): readonly HostStep[] {
  const volumesOf = (hostname: string) =>
    swarm.services
      .filter((service) => hostsOf(service, swarm).includes(hostname))
      .flatMap(localVolumes);
  return [...hostsByName(swarm).values()]
    .filter((node) => !isDown(node))
    .map((node): HostStep => {
      const hostname = hostnameOf(node);
      const isManager = specOf(node)["Role"] === "manager";
      return { hostname, volumes: [...new Set(volumesOf(hostname))], isManager };
    })
    .sort(
      (a, b) => Number(a.isManager) - Number(b.isManager) || a.volumes.length - b.volumes.length,
    );
}
