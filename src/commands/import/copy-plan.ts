/** The plan of `weft import copy`: which objects are created in Weft, and which are not. Pure. */

import { type Json, stringOf } from "../../base/data/decode.ts";
import { messageOf } from "../../base/errors.ts";
import { shortList } from "../../base/text/short-list.ts";
import { networkCreateRequest } from "../../manager/control/networks/network-request.ts";
import { validateNetwork } from "../../manager/control/networks/network-writes.ts";
import { validateServiceSpec } from "../../manager/control/services/spec.ts";
import {
  refuseNewProblems,
  serviceLabelProblems,
} from "../../shared/cluster/labels/label-problems.ts";
import { decodeValue } from "../../shared/cluster/objects/schema.ts";
import { serviceSpec } from "../../shared/cluster/objects.ts";
import type { DockerNetwork } from "../../shared/docker/engine-objects.ts";
import {
  decodeServiceSpec,
  type SwarmSecret,
  type SwarmService,
} from "../../shared/docker/swarm-objects.ts";
import { copiedService, hostsOf, localVolumes } from "./copied-service.ts";
import { comparable, definitionChanges } from "./definition-changes.ts";
import {
  hostnameOf,
  hostsByName,
  isDown,
  isInEveryCluster,
  type SwarmSnapshot,
} from "./swarm-snapshot.ts";

export type CopyKind = "network" | "config" | "secret" | "service";

export interface CopyRow {
  readonly kind: CopyKind;
  readonly name: string;
  /**
   * What the copy does with the object. `keep`: Weft already has an object with this name. `refuse`: Weft does not accept
   * the object, and the notes say why.
   */
  readonly action: "make" | "keep" | "refuse";
  readonly notes: readonly string[];
  /** The old object's ID, by which services refer to it. */
  readonly oldID: string;
  /** The body of the API request that creates the object. A secret's data is added when it is read. */
  readonly body: Json;
}

/** The objects that Weft already has, by name. */
export interface Existing {
  readonly network: ReadonlyMap<string, DockerNetwork>;
  readonly config: ReadonlyMap<string, SwarmSecret>;
  readonly secret: ReadonlyMap<string, SwarmSecret>;
  readonly service: ReadonlyMap<string, SwarmService>;
}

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
  const used = only.length === 0 ? undefined : JSON.stringify(services.map(({ raw }) => raw));
  const isUsed = (id: string) => used === undefined || used.includes(`"${id}"`);
  return [
    ...swarm.networks
      .filter((network) => !isInEveryCluster(network) && isUsed(network.Id))
      .map((network) => networkRow(network, swarm, existing)),
    ...swarm.configs.filter(({ ID }) => isUsed(ID)).map((config) => configRow(config, existing)),
    ...swarm.secrets.filter(({ ID }) => isUsed(ID)).map((secret) => secretRow(secret, existing)),
    ...services.map((service) => serviceRow(service, swarm, existing, isHeld)),
  ];
}

/**
 * The notes on tasks that connect to their host. In Docker Swarm they come from docker_gwbridge, whose range many hosts
 * admit to their own servers.
 */
export function hostAccessNotes({ services }: SwarmSnapshot): readonly string[] {
  const names = services.flatMap(({ Spec }) =>
    Spec.EndpointSpec.Ports.length > 0 ? Spec.Name : [],
  );
  if (names.length === 0) return [];
  return [
    `Services with a published port will reach their host from the subnet of the network ingress: ${shortList(names)}`,
    "  Where a host admits 172.16.0.0/12, admit that subnet too. Usually: ufw allow from 10.255.0.0/16 to any port PORT",
  ];
}

/** Whether the name is that of the service or of its stack. */
export function isNamed({ Spec }: SwarmService, name: string): boolean {
  return Spec.Name === name || Spec.Labels["com.docker.stack.namespace"] === name;
}

function networkRow(network: DockerNetwork, swarm: SwarmSnapshot, existing: Existing): CopyRow {
  const { Name, Driver, Internal, Attachable, EnableIPv6, Labels, IPAM, ConfigFrom } = network.raw;
  // Weft assigns its own numbers to tunnels.
  const options = Object.entries(network.Options).filter(([key]) => !key.includes("vxlanid_list"));
  const settings = { IPAM, Options: Object.fromEntries(options) };
  const body = {
    Name,
    Driver,
    Scope: "swarm",
    CheckDuplicate: true,
    Internal,
    Attachable,
    EnableIPv6,
    Labels,
    // Docker shows the settings of the node's configuration network as the network's own.
    ...(network.ConfigFrom.Network === "" ? settings : { ConfigFrom }),
  };
  const subnets = subnetsOf(network);
  const made = row("network", network.Id, body, existing, subnets, () =>
    validateNetwork(decodeValue(networkCreateRequest, body)),
  );
  const here = existing.network.get(network.Name);
  if (here === undefined) return made;
  if (isOldNetwork(here, swarm)) return { ...made, action: "refuse", notes: [OLD_NETWORK] };
  const taken = subnetsOf(here);
  return subnets.every((subnet) => taken.includes(subnet))
    ? made
    : { ...made, notes: [`is there with another subnet, ${taken.join(", ")}`] };
}

const OLD_NETWORK =
  "this host's Engine still has the old Swarm's network. Restart Docker, and repeat the copy";

/**
 * Whether a network in Weft's list is one of the old Swarm's. Weft also lists the networks of its host's Engine. A copy
 * has a new ID, so a network with an old ID is no copy.
 */
export function isOldNetwork(here: DockerNetwork, { networks }: SwarmSnapshot): boolean {
  return networks.some(({ Id }) => Id === here.Id);
}

function subnetsOf(network: DockerNetwork): readonly string[] {
  return network.IPAM.Config.flatMap(({ Subnet }) => Subnet ?? []);
}

function configRow({ ID, Spec }: SwarmSecret, existing: Existing): CopyRow {
  const bytes = Buffer.from(Spec.Data, "base64").length;
  const made = row("config", ID, Spec.raw, existing, [`${bytes} bytes`]);
  const here = existing.config.get(Spec.Name);
  if (here === undefined || here.Spec.Data === Spec.Data) return made;
  return { ...made, notes: ["is there with other data"] };
}

function secretRow({ ID, Spec }: SwarmSecret, existing: Existing): CopyRow {
  const notes = Spec.Driver?.Name === undefined ? [] : [`from driver ${Spec.Driver.Name}`];
  return row("secret", ID, Spec.raw, existing, notes);
}

function serviceRow(
  service: SwarmService,
  swarm: SwarmSnapshot,
  existing: Existing,
  isHeld: boolean,
): CopyRow {
  const { spec, notes } = copiedService(service, swarm, isHeld);
  const made = row("service", service.ID, spec, existing, notes, () => {
    const decoded = decodeValue(serviceSpec, spec);
    refuseNewProblems(serviceLabelProblems(decoded));
    validateServiceSpec(decoded);
  });
  const here = existing.service.get(made.name);
  if (here === undefined) return made;
  const networks = new Map([...existing.network.values()].map(({ Id, Name }) => [Id, Name]));
  const copied = comparable(decodeServiceSpec(spec), networks);
  const changes = definitionChanges(copied, comparable(here.Spec, networks));
  return changes === undefined ? made : { ...made, notes: [`is there with another ${changes}`] };
}

function row(
  kind: CopyKind,
  oldID: string,
  body: Json,
  existing: Existing,
  notes: readonly string[],
  validate: () => void = () => {},
): CopyRow {
  const name = stringOf(body["Name"]) ?? "";
  const common = { kind, name, oldID, body };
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
  let groups: { readonly names: readonly string[]; readonly networks: ReadonlySet<string> }[] = [];
  for (const { Spec } of swarm.services) {
    const given = Spec.TaskTemplate.Networks ?? Spec.Networks;
    const networks = new Set(given.map(({ Target }) => Target)).difference(everywhere);
    const joined = groups.filter((group) => !group.networks.isDisjointFrom(networks));
    groups = [
      ...groups.filter((group) => !joined.includes(group)),
      {
        names: [...joined.flatMap(({ names }) => names), Spec.Name],
        networks: joined.reduce((all, group) => all.union(group.networks), networks),
      },
    ];
  }
  return groups.map(({ names }) => names.toSorted()).filter((names) => names.length > 1);
}

/** The registries of the services' images, without Docker Hub, which needs a login only for private images. */
export function registriesOf(swarm: SwarmSnapshot): readonly string[] {
  const images = swarm.services.map(({ Spec }) => Spec.TaskTemplate.ContainerSpec.Image);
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

/** The order in which the hosts move: workers first, hosts with volumes after the others, managers last. */
export function hostOrder(swarm: SwarmSnapshot): readonly HostStep[] {
  const volumesOf = (hostname: string) =>
    swarm.services
      .filter((service) => hostsOf(service, swarm).includes(hostname))
      .flatMap(localVolumes);
  return [...hostsByName(swarm).values()]
    .filter((node) => !isDown(node))
    .map((node): HostStep => {
      const hostname = hostnameOf(node);
      const isManager = node.Spec.Role === "manager";
      return { hostname, volumes: [...new Set(volumesOf(hostname))], isManager };
    })
    .sort(
      (a, b) => Number(a.isManager) - Number(b.isManager) || a.volumes.length - b.volumes.length,
    );
}
