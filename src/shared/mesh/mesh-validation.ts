/**
 * Validates the managers' mesh on the node. Its addresses, networks and ports become text for `nft` and `ip`, which accept
 * a transaction as a whole or not at all. Invalid values are left out, so that each costs only its own endpoint, port,
 * node or network.
 */

import { isIP, isIPv4 } from "node:net";
import { isDeepStrictEqual } from "node:util";
import { defined } from "../../base/data/defined.ts";
import { PORT_MAX } from "../../base/net/host-port.ts";
import { parseNetworks, parseNetworksAndInterfaces } from "../cluster/labels/address-values.ts";
import { isFloatingAddress } from "../cluster/labels/floating-values.ts";
import { isRouteHost, isRoutePath } from "../cluster/labels/http-values.ts";
import { contains, formatCidr, parseCidr } from "../cluster/networks/cidr.ts";
import { formatCidr6, parseCidr6, reachableAddress } from "../cluster/networks/cidr6.ts";
import { isMTU, VNI_MAX, VNI_MIN } from "../cluster/networks/network-constants.ts";
import { PORT_PROTOCOLS } from "../cluster/objects/ports.ts";
import { SHARERS_MAX } from "../cluster/ports/shared-ports.ts";
import type { HttpRoute } from "../cluster/routes/http-labels.ts";
import { targetsIn } from "../cluster/routes/route-targets.ts";
import {
  type EndpointState,
  isPortKey,
  type Mesh,
  type MeshEndpoint,
  type MeshNetwork,
  type MeshNode,
  type MeshPort,
  type MeshService,
  NO_INGRESS,
  NODE_INDEX_MAX,
  tunnelAddressOf,
} from "./mesh.ts";

export interface ValidatedMesh {
  readonly mesh: Mesh;
  /** Parts that were left out and not logged yet, as `endpoint "t1" in network "lan": address "10.0.0.300"`. */
  readonly refused: readonly string[];
}

/** Logged faults that are remembered. At the bound the list is cleared, and they are logged again. */
const LOGGED_MAX = 1_000;
/** An invalid value is quoted up to this length. */
const TEXT_LENGTH_MAX = 64;

/** Remembers validated objects, so that only changed nodes and services are checked again. */
export class MeshValidator {
  readonly #nodes = new WeakMap<MeshNode, MeshNode | "invalid">();
  readonly #networks = new WeakMap<MeshNetwork, MeshNetwork | "invalid">();
  /** A network is a new object whenever one of its services changes. */
  readonly #services = new WeakMap<MeshService, ValidatedService>();
  readonly #logged = new Set<string>();

  validate(mesh: Mesh): ValidatedMesh {
    const refused: string[] = [];
    const nodes = mesh.nodes.flatMap((node) =>
      once(this.#nodes, node, () => validNode(node, refused)),
    );
    const networks = mesh.networks.flatMap((network) =>
      once(this.#networks, network, () => this.#validNetwork(network, refused)),
    );
    return { mesh: { ...mesh, nodes, networks }, refused: this.#unlogged(refused) };
  }

  #validNetwork(network: MeshNetwork, refused: string[]): MeshNetwork | undefined {
    const what = `network ${text(network.name)}`;
    const isValid = isValidConfig(network, what, refused);
    if (!isValid && network.kind === "overlay") return undefined;
    // Names of host-mode ports need no ingress network.
    const config = isValid ? network : NO_INGRESS;
    const subnet = config.kind === "ingress" ? config.subnets[0] : undefined;
    const services = network.services.map((service) => {
      const known = this.#services.get(service);
      if (known !== undefined && known.subnet === subnet) return known.service;
      const valid = validService(service, { what, subnet }, refused);
      this.#services.set(service, { subnet, service: valid });
      return valid;
    });
    const containers = validEndpoints(network.containers, { what, subnet }, refused);
    return { ...config, services, containers };
  }

  #unlogged(refused: readonly string[]): readonly string[] {
    const unlogged = [...new Set(refused)].filter((one) => !this.#logged.has(one));
    if (this.#logged.size + unlogged.length > LOGGED_MAX) this.#logged.clear();
    for (const one of unlogged.slice(0, LOGGED_MAX)) this.#logged.add(one);
    return unlogged;
  }
}

interface ValidatedService {
  readonly subnet: string | undefined;
  readonly service: MeshService;
}

/** The network of a service or an endpoint. */
interface Surroundings {
  /** As `network "lan"`. */
  readonly what: string;
  /** Endpoints must be in this subnet, if there is one. */
  readonly subnet: string | undefined;
}

function once<T extends object>(
  memo: WeakMap<T, T | "invalid">,
  value: T,
  validate: () => T | undefined,
): T[] {
  const valid = memo.get(value) ?? validate() ?? "invalid";
  memo.set(value, valid);
  return valid === "invalid" ? [] : [valid];
}

function isValidConfig(network: MeshNetwork, what: string, refused: string[]): boolean {
  const { subnets, vni, mtu } = network;
  const isIngress = network.kind === "ingress";
  if (isIngress && network.removed) return true;
  const areSubnets = subnets
    .map((subnet, at) => {
      const isValid = isIngress ? isExactNetwork(subnet, at === 0) : isNetwork(subnet);
      return passes(isValid, refused, `${what}: subnet`, subnet);
    })
    .every(Boolean);
  const isVNI = isWithin(vni, VNI_MAX) && (isIngress || vni >= VNI_MIN);
  const port = isIngress ? network.dataPathPort : PORT_MAX;
  return (
    areSubnets &&
    passes(isVNI, refused, `${what}: VNI`, vni) &&
    passes(mtu === undefined || isMTU(mtu), refused, `${what}: MTU`, mtu) &&
    passes(isWithin(port, PORT_MAX), refused, `${what}: port`, port)
  );
}

function validNode(node: MeshNode, refused: string[]): MeshNode | undefined {
  const what = `node ${text(node.nodeID)}`;
  const { index, underlayAddress, overlayAddress } = node;
  if (!passes(isWithin(index, NODE_INDEX_MAX), refused, `${what}: index`, index)) return undefined;
  for (const outer of [underlayAddress, tunnelAddressOf(node)]) {
    const isReachable = reachableAddress(outer) === outer;
    if (!passes(isReachable, refused, `${what}: address`, outer)) return undefined;
  }
  if (!passes(isIPv4(overlayAddress), refused, `${what}: overlay address`, overlayAddress))
    return undefined;
  const { uplinkMTU: mtu } = node;
  if (!passes(mtu === undefined || isMTU(mtu), refused, `${what}: MTU`, mtu)) return undefined;
  const addresses = node.addresses.filter((one) =>
    passes(isAddress(one), refused, `${what}: address`, one),
  );
  const { publishDefault = [], interfaces = [] } = node;
  const isNamed =
    passes(
      isParsed(parseNetworksAndInterfaces, publishDefault),
      refused,
      `${what}: networks`,
      publishDefault,
    ) &&
    interfaces.every(({ name, addresses: own }) =>
      passes(own.every(isAddress), refused, `${what}: addresses of ${text(name)}`, own),
    );
  if (isNamed && addresses.length === node.addresses.length) return node;
  const { publishDefault: _default, interfaces: _interfaces, ...bare } = node;
  return { ...(isNamed ? node : bare), addresses };
}

/** Returns the same service if it is valid. */
function validService(service: MeshService, network: Surroundings, refused: string[]): MeshService {
  const name = text(service.serviceName);
  if (service.routes?.some((route) => !isValidRoute(route, `route of ${name}`, refused))) {
    const { routes: _routes, ...unrouted } = service;
    return validService(unrouted, network, refused);
  }
  const ports = service.ports.filter((port) =>
    isValidPort(port, `port ${text(port.publishedPort)} of ${name}`, refused),
  );
  const published = service.published?.filter((task) =>
    isValidPort(task, `host port of task ${text(task.taskID)} of ${name}`, refused),
  );
  const virtualIPs = service.virtualIPs?.filter((one) =>
    passes(isAddress(one), refused, `${name} in ${network.what}: address`, one),
  );
  const floating = service.floating?.filter((one) =>
    passes(isFloatingAddress(one), refused, `${name}: floating address`, one),
  );
  const endpoints = validEndpoints(service.endpoints, network, refused);
  const { canaryPercent = 0, ...balance } = service.balance ?? {};
  const isShare = canaryPercent === 0 || isWithin(canaryPercent, 100);
  if (!passes(isShare, refused, `${name}: canary's share`, canaryPercent))
    return validService({ ...service, balance }, network, refused);
  const isWhole =
    ports.length === service.ports.length &&
    published?.length === service.published?.length &&
    virtualIPs?.length === service.virtualIPs?.length &&
    floating?.length === service.floating?.length &&
    endpoints === service.endpoints;
  return isWhole
    ? service
    : { ...service, ports, endpoints, ...defined({ floating, published, virtualIPs }) };
}

/** Each property of a port needs its check, or this does not compile. Each check also accepts the absent value. */
const PORT_CHECKS: { readonly [Key in keyof MeshPort]-?: (value: MeshPort[Key]) => boolean } = {
  protocol: (protocol) => PORT_PROTOCOLS.includes(protocol),
  publishedPort: (port) => isWithin(port, PORT_MAX),
  targetPort: (port) => isWithin(port, PORT_MAX),
  allowedSources: (networks) => isParsed(parseNetworks, networks),
  boundTo: (networks) => isParsed(parseNetworksAndInterfaces, networks),
  leaving: () => true,
  sharer: (sharer) => sharer === undefined || isWithin(sharer, SHARERS_MAX - 1),
};

/** With one invalid network the whole port is left out. Without that network, it might accept every client. */
function isValidPort(port: MeshPort, what: string, refused: string[]): boolean {
  return Object.entries(PORT_CHECKS).every(([name, isValid]) => {
    const value = port[name as keyof MeshPort];
    return passes(
      (isValid as (one: unknown) => boolean)(value),
      refused,
      `${what}: ${name}`,
      value,
    );
  });
}

/** With one invalid route, all routes of the service are left out. Their values become part of the proxy's configuration. */
function isValidRoute(route: HttpRoute, what: string, refused: string[]): boolean {
  const { hosts, path, port = PORT_MAX, allow, boundTo } = route;
  return (
    hosts.every((host) => passes(isRouteHost(host), refused, `${what}: host`, host)) &&
    passes(path === undefined || isRoutePath(path), refused, `${what}: path`, path) &&
    passes(isWithin(port, PORT_MAX), refused, `${what}: port`, port) &&
    passes(PORT_CHECKS.allowedSources(allow), refused, `${what}: clients`, allow) &&
    passes(PORT_CHECKS.boundTo(boundTo), refused, `${what}: addresses`, boundTo)
  );
}

/** Above the tasks of any service, and within the 16 bits that the kernel's rules have for a slot. */
const SLOT_MAX = 60_000;
const STATES: ReadonlySet<EndpointState> = new Set(["starting", "live", "draining"]);

/** Returns the same list if all are valid. */
function validEndpoints(
  endpoints: readonly MeshEndpoint[],
  { what, subnet }: Surroundings,
  refused: string[],
): readonly MeshEndpoint[] {
  const network = subnet === undefined ? undefined : parseCidr(subnet);
  const valid = endpoints.filter(({ taskID, address, nodeIndex, state, ...endpoint }) => {
    const { addresses6 = [], ipv6Ports = [], portTargets = [] } = endpoint;
    const of = `endpoint ${text(taskID)} in ${what}`;
    const isInside =
      isIPv4(address) && (network === undefined || contains(network, parseCidr(`${address}/32`)));
    const arePorts = ipv6Ports.every(isPortKey);
    return (
      passes(isInside, refused, `${of}: address`, address) &&
      passes(addresses6.every(isAddress), refused, `${of}: addresses`, addresses6) &&
      passes(STATES.has(state), refused, `${of}: state`, state) &&
      passes(arePorts, refused, `${of}: IPv6 ports`, ipv6Ports) &&
      passes(portTargets.every(isPortTarget), refused, `${of}: ports`, portTargets) &&
      targetsIn(endpoint).every(({ port }) =>
        passes(isWithin(port, PORT_MAX), refused, `${of}: port`, port),
      ) &&
      passes(isWithin(endpoint.slot ?? 1, SLOT_MAX), refused, `${of}: slot`, endpoint.slot) &&
      passes(isWithin(nodeIndex, NODE_INDEX_MAX), refused, `${of}: node`, nodeIndex)
    );
  });
  return valid.length === endpoints.length ? endpoints : valid;
}

/** As "tcp/8080/80". */
function isPortTarget(port: string): boolean {
  const [protocol, published, target, ...rest] = port.split("/");
  return (
    rest.length === 0 &&
    [published, target].every((one) => isPortKey(`${protocol}/${one}`)) &&
    isWithin(Number(published), PORT_MAX) &&
    isWithin(Number(target), PORT_MAX)
  );
}

/** Notes an invalid value, which is then left out. */
function passes(isValid: boolean, refused: string[], what: string, value: unknown): boolean {
  if (!isValid) refused.push(`${what} ${text(Array.isArray(value) ? value.join(" ") : value)}`);
  return isValid;
}

function isWithin(value: number, max: number): boolean {
  return Number.isInteger(value) && value >= 1 && value <= max;
}

function isAddress(value: string): boolean {
  return isIP(value) !== 0 && !value.includes("%");
}

/** Host bits do not matter here. */
function isNetwork(value: string): boolean {
  const [address = "", length = "", ...rest] = value.split("/");
  const bits = { 0: -1, 4: 32, 6: 128 }[isIP(address)] ?? -1;
  return rest.length === 0 && /^\d{1,3}$/.test(length) && Number(length) <= bits;
}

/** The form that `ip` and `nft` accept, without host bits. The ingress network has one subnet of each IP family. */
function isExactNetwork(value: string, isFirst: boolean): boolean {
  try {
    return (isFirst ? formatCidr(parseCidr(value)) : formatCidr6(parseCidr6(value))) === value;
  } catch {
    return false;
  }
}

/** Networks and addresses of one set must not overlap, because an interval set refuses that. */
function isParsed(parse: typeof parseNetworks, values: readonly string[] = []): boolean {
  if (values.length === 0) return true;
  try {
    return isDeepStrictEqual(parse(values.join()), values);
  } catch {
    return false;
  }
}

function text(value: unknown): string {
  return JSON.stringify(String(value).slice(0, TEXT_LENGTH_MAX));
}
