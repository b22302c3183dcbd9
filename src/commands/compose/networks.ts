/** The project's networks, and how each service joins them: `network_mode`, and the names that become aliases. */

import type { Json } from "../../base/data/decode.ts";
import { isOfIPv6 } from "../../base/net/ip-address.ts";
import { isPredefined } from "../../shared/cluster/networks/predefined-networks.ts";
import { adviceFor } from "./advice.ts";
import { HOSTNAME_LENGTH_MAX } from "./host-names.ts";
import { ownName, type Project, replicasOf, stackName } from "./project.ts";
import { compact, type Section } from "./section.ts";

const BRIDGE_OPTION = "com.docker.network.bridge.";
const BINDING_OPTION = `${BRIDGE_OPTION}host_binding_ipv4`;
/** The drivers whose containers have an address in the LAN. The Engine publishes no ports for them. */
const LAN_DRIVERS = ["macvlan", "ipvlan"];

export interface Attachments {
  /** The service's `networks`. */
  readonly networks: Json;
  /** The networks that the stack needs for `network_mode`. */
  readonly added: Json;
  /** Whether Compose publishes the service's ports at all. */
  readonly isPublished: boolean;
  /** The host address of ports that name none. */
  readonly defaultAddress: string | undefined;
}

export function attachmentsOf(project: Project, key: string, service: Section): Attachments {
  const mode = service.text("network_mode");
  if (mode !== undefined) return attachmentsOfMode(key, service, mode);
  const joined = [...service.named("networks")];
  const networks = joined.flatMap(([name]) => project.networks.get(name) ?? []);
  const attachments = joined.map(([name, attachment]) => {
    const aliases = [
      ...(attachment.texts("aliases") ?? []),
      ...namesOf(project, key, service, name),
    ];
    const unique = [...new Set(aliases)].filter((alias) => alias !== stackName(key));
    const options = project.cli.copy(attachment, "driver_opts");
    return [stackName(name), compact({ aliases: unique, ...options })] as const;
  });
  const bindings = networks.map((network) => network.mapping("driver_opts")?.[BINDING_OPTION]);
  return {
    networks: Object.fromEntries(attachments),
    added: {},
    isPublished: networks.some((network) => network.flag("internal") !== true && !isInLan(network)),
    defaultAddress: bindings.find((address) => typeof address === "string"),
  };
}

/** The names that Compose's containers in this network resolve to the service. */
function namesOf(project: Project, key: string, service: Section, network: string): string[] {
  const links = [...project.services.values()]
    .filter((other) => other.has("links") && other.named("networks").has(network))
    .flatMap((other) => other.texts("links") ?? [])
    .map((link) => link.split(":"));
  return [
    key,
    service.text("container_name") ?? containerNameOf(project, key, service),
    service.text("hostname"),
    ...links.map(([linked, alias]) => (linked === key ? alias : undefined)),
  ].flatMap((name) => (name && !name.includes("{{") ? [name] : []));
}

/** Compose's name for a service's only container. */
function containerNameOf({ name }: Project, key: string, service: Section): string | undefined {
  const container = `${name}-${key}-1`;
  return replicasOf(service) <= 1 && container.length <= HOSTNAME_LENGTH_MAX
    ? container
    : undefined;
}

function attachmentsOfMode(key: string, service: Section, mode: string): Attachments {
  const only = (name: string, network: Json, isPublished: boolean) => ({
    networks: { [name]: {} },
    added: { [name]: network },
    isPublished,
    defaultAddress: undefined,
  });
  if (service.has("container_name")) {
    service.note("container_name", "Tasks have names of their own. Use the service's name");
  }
  if (service.has("links"))
    service.lose("links", "Names resolve only in the project's networks. Remove network_mode");
  if (mode === "none") {
    service.note("network_mode", "The service gets an internal network of its own");
  } else if (mode.includes(":")) {
    // The other container is often a VPN. An ordinary network would bypass it.
    const text =
      "Tasks cannot share a network stack, so the service is cut off from all networks. Give it networks, or run both programs in one container";
    service.lose("network_mode", text);
  } else {
    const name = mode === "default" ? "bridge" : mode;
    return only(`${stackName(name)}-mode`, { name, external: true }, name !== "host");
  }
  return only(`${stackName(key)}-isolated`, { internal: true }, false);
}

function isInLan(network: Section): boolean {
  return LAN_DRIVERS.includes(network.text("driver") ?? "");
}

export function networkOf(project: string, key: string, network: Section): Json {
  const name = ownName(project, key, network);
  if (network.flag("external") === true) {
    const text =
      "The network must belong to the cluster. Make it with 'docker network create --driver overlay --attachable'";
    if (!isPredefined(name ?? "")) network.note("external", text);
    return compact({ name, external: true });
  }
  if (isInLan(network)) {
    const external = name ?? `${project}_${stackName(key)}`;
    network.leaveOut(
      `Each node needs its own range of addresses. Make the network ${external} with 'docker network create --scope swarm --config-from'`,
    );
    return { name: external, external: true };
  }
  if (network.flag("enable_ipv4") === false)
    network.lose("enable_ipv4", "An overlay network always has IPv4. Remove it");
  if (network.flag("enable_ipv6") === true)
    network.lose("enable_ipv6", adviceFor("enable_ipv6").text);
  // A bridge would reach only the tasks of one node. A stack's default is an overlay.
  const driver = network.text("driver");
  return compact({
    name,
    driver: driver === "bridge" ? undefined : driver,
    driver_opts: driverOptionsOf(network),
    ipam: ipamOf(network.section("ipam")),
    ...network.copy("internal", "attachable", "labels"),
  });
}

function driverOptionsOf(network: Section): Json {
  const options = Object.entries(network.mapping("driver_opts") ?? {});
  const ofBridge = ([name]: readonly [string, unknown]) => name.startsWith(BRIDGE_OPTION);
  for (const [name] of options.filter(ofBridge)) {
    if (name === BINDING_OPTION) continue;
    network.lose(`driver_opts.${name}`, "An overlay network has no options of a bridge. Remove it");
  }
  return Object.fromEntries(options.filter((option) => !ofBridge(option)));
}

function ipamOf(ipam: Section): Json {
  const config = ipam.list("config").flatMap((range) => {
    const subnet = range.text("subnet");
    if (subnet === undefined) return [];
    if (!isOfIPv6(subnet)) return [{ subnet }];
    range.leaveOut(adviceFor("enable_ipv6").text);
    return [];
  });
  return compact({ ...ipam.copy("driver"), config });
}
