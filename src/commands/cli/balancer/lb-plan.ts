/** Collects what a load balancer's configuration needs from the daemon's answers. Pure. */

import { InvalidParameterError } from "../../../base/errors.ts";
import { canonicalAddress, isOfIPv6, isWithin } from "../../../base/net/ip-address.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import type { Labels } from "../../../shared/cluster/objects.ts";
import { namesItsAddresses, portAddresses } from "../../../shared/cluster/ports/shared-ports.ts";
import { UsageError } from "../usage-error.ts";
import { configWordOf, isConfigWord } from "./lb-words.ts";

/**
 * How the balancer reaches the tasks. `mesh`: through the published port of every node. `names`: directly at the tasks'
 * own ports, found by DNS.
 */
export const WAYS = ["mesh", "names"] as const;
export type BalancerWay = (typeof WAYS)[number];

export interface BalancerServer {
  readonly name: string;
  readonly address: string;
}

export interface BalancedPort {
  readonly protocol: "tcp" | "udp";
  /** The balancer's own port, to which clients connect. */
  readonly listen: number;
  readonly targetPort: number;
  /** Absent when Docker chooses a port for each task. */
  readonly publishedPort?: number;
}

export interface BalancerPlan {
  readonly service: string;
  readonly way: BalancerWay;
  readonly http: boolean;
  readonly ports: readonly BalancedPort[];
  /** All nodes at which the mesh answers, also those without a task. */
  readonly servers: readonly BalancerServer[];
  /** Whether nodes have IPv6 addresses. Then the balancer listens on IPv6 too, and looks up IPv6 addresses. */
  readonly ipv6: boolean;
  /** DNS servers, as `address:port`. */
  readonly resolvers: readonly string[];
  readonly zone: string;
  /** The most tasks that HAProxy can follow. */
  readonly slots: number;
}

export interface BalancerOptions {
  readonly way?: BalancerWay;
  readonly http: boolean;
  readonly resolvers: readonly string[];
  readonly zone: string;
  readonly slots: number;
}

/** The used fields of `GET /services/NAME`. */
export interface ServiceAnswer {
  readonly Spec: { readonly Name: string; readonly Labels?: Labels | null };
  readonly Endpoint?: { readonly Ports?: readonly PortAnswer[] | null };
}

interface PortAnswer {
  readonly Protocol: string;
  readonly TargetPort: number;
  readonly PublishedPort?: number;
  readonly PublishMode?: string;
}

/** The used fields of a node in `GET /nodes`. */
export interface NodeAnswer {
  readonly ID: string;
  readonly Description?: { readonly Hostname?: string };
  readonly Status?: { readonly Addr?: string };
}

export function balancerPlan(
  service: ServiceAnswer,
  nodes: readonly NodeAnswer[],
  options: BalancerOptions,
): BalancerPlan {
  const { Name } = service.Spec;
  if (!isConfigWord(Name)) {
    throw new InvalidParameterError(
      `the service name ${JSON.stringify(Name)} cannot be written to a balancer's configuration`,
    );
  }
  const published = (service.Endpoint?.Ports ?? []).filter(
    ({ Protocol }) => Protocol === "tcp" || Protocol === "udp",
  );
  if (published.length === 0 && (service.Endpoint?.Ports ?? []).length > 0) {
    throw new InvalidParameterError(
      `service ${Name} publishes only SCTP ports, which neither nginx nor HAProxy balances`,
    );
  }
  if (published.length === 0) {
    throw new InvalidParameterError(
      `service ${Name} publishes no port: ${commandLine("docker", "service", "update", "--publish-add", "published=8080,target=80", Name)}`,
    );
  }
  const isMesh = ({ PublishMode }: PortAnswer) => PublishMode !== "host";
  const way = options.way ?? (published.some(isMesh) ? "mesh" : "names");
  const used = published.filter((port) => way === "names" || isMesh(port));
  if (used.length === 0) {
    throw new UsageError(`service ${Name} publishes only in host mode: use --way names`);
  }
  const servers = way === "mesh" ? answering(serversOf(nodes), service, used) : serversOf(nodes);
  return {
    service: Name,
    way,
    http: options.http,
    ports: used.map(portOf).filter(isFirstOfItsKind),
    servers,
    ipv6: servers.some(({ address }) => isOfIPv6(address)),
    resolvers: options.resolvers,
    zone: options.zone,
    slots: options.slots,
  };
}

/**
 * The nodes whose address is within the service's `weft.publish.address`, or else its floating addresses. Another
 * service may have the same port at the others.
 */
function answering(
  nodes: readonly BalancerServer[],
  { Spec }: ServiceAnswer,
  ports: readonly PortAnswer[],
): readonly BalancerServer[] {
  const limits = ports
    .map(({ PublishedPort = 0 }) => portAddresses(Spec.Labels ?? {}, PublishedPort))
    .filter(namesItsAddresses);
  const within = nodes.filter(({ address }) =>
    limits.every(({ boundTo = [] }) => boundTo.some((network) => isWithin(address, network))),
  );
  const [limit] = limits;
  if (within.length > 0 || limit === undefined) return within;
  const { floating = [] } = limit;
  if (floating.length > 0)
    return floating.map((address, at) => ({ name: `floating-${at + 1}`, address }));
  throw new InvalidParameterError(
    `service ${Spec.Name} is not answered at the address of any node: add these to its label weft.publish.address, or give it a floating address`,
  );
}

function portOf({ Protocol, TargetPort, PublishedPort }: PortAnswer): BalancedPort {
  return {
    protocol: Protocol === "udp" ? "udp" : "tcp",
    listen: TargetPort,
    targetPort: TargetPort,
    ...(PublishedPort === undefined || PublishedPort === 0 ? {} : { publishedPort: PublishedPort }),
  };
}

/** A task's port that is published twice is balanced once. */
function isFirstOfItsKind(port: BalancedPort, at: number, all: readonly BalancedPort[]): boolean {
  return all.findIndex((one) => isSame(one, port)) === at;
}

function isSame(one: BalancedPort, other: BalancedPort): boolean {
  return one.listen === other.listen && one.protocol === other.protocol;
}

/** Sorted by name. Each name is unique: nodes with the same hostname get their IDs appended. */
function serversOf(nodes: readonly NodeAnswer[]): readonly BalancerServer[] {
  const named = nodes.flatMap(({ ID, Description, Status }) => {
    const address = canonicalAddress(Status?.Addr ?? "");
    return address === undefined
      ? []
      : [{ id: ID, name: configWordOf(Description?.Hostname ?? ID), address }];
  });
  const hostnames = named.map(({ name }) => name);
  const taken = new Set(hostnames);
  const uniqueName = (name: string, id: string) => {
    if (hostnames.indexOf(name) === hostnames.lastIndexOf(name)) return name;
    let unique = `${name}-${configWordOf(id)}`;
    while (taken.has(unique)) unique += "-";
    taken.add(unique);
    return unique;
  };
  return named
    .map(({ id, name, address }) => ({ name: uniqueName(name, id), address }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** The name of a port's section, as `my-web_80` or `my-dns_53_udp`. */
export function sectionName({ service }: BalancerPlan, { listen, protocol }: BalancedPort): string {
  return `${service}_${listen}${protocol === "udp" ? "_udp" : ""}`;
}
