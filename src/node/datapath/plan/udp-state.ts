/** The part of a node's state that UDP flows depend on, and the flows that a change of it may concern. */
import { isDeepStrictEqual } from "node:util";
import { isWithin } from "../../../base/net/ip-address.ts";
import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import type { MeshPort } from "../../../shared/mesh/mesh.ts";
import { onHost } from "../desired/desired.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import { answeredPorts, NextHops } from "../desired/reachable-endpoints.ts";
import type { ViewOnHost } from "./narrow-views.ts";

/** A published port with a live task. */
export interface UDPPort {
  readonly number: number;
  readonly boundTo: MeshPort["boundTo"];
  readonly allowedSources: MeshPort["allowedSources"];
  /** As "10.255.0.9 . 53". With the spare ones of `weft.balance`, which keep their flows. */
  readonly targets: ReadonlySet<string>;
  readonly targets6: ReadonlySet<string>;
  /** Addresses of the service's tasks, draining ones too. */
  readonly tasks: ReadonlySet<string>;
}

export interface MeshUDP {
  /** By number. Ports with one number have different addresses. */
  readonly ports: ReadonlyMap<number, readonly UDPPort[]>;
  /** Addresses of this node's tasks from their start to their end, IPv4 and IPv6. */
  readonly localTasks: ReadonlySet<string>;
  /** The floating addresses of all services. */
  readonly floating: ReadonlySet<string>;
  /** Whether an address is in the ingress network. */
  readonly isInMesh: (address: string) => boolean;
}

export interface UDPState extends MeshUDP {
  /** Whether the host has the address at present. */
  readonly isOwn: (address: string) => boolean;
}

export function meshUDP({ view: whole, facts }: ViewOnHost): MeshUDP {
  const services = whole.services.filter(({ ports }) => ports.some(isUDP));
  const view = onHost({ ...whole, services, hostPorts: whole.hostPorts.filter(isUDP) }, facts);
  const local = view.localLinks.filter(({ link }) => facts.links.has(link));
  const subnets = [whole.subnet, whole.subnet6].filter((subnet) => subnet !== undefined);
  return {
    ports: Map.groupBy(portsOf(view, new NextHops(view, facts.links)), ({ number }) => number),
    localTasks: new Set(local.flatMap(({ address }) => inBothFamilies(view, address))),
    floating: new Set(whole.services.flatMap(({ floating }) => floating ?? [])),
    isInMesh: (address) => subnets.some((subnet) => isWithin(address, subnet)),
  };
}

/** The ports whose flows may have lost their reason. A further task takes no flow from another one. */
export function changedPorts(before: MeshUDP, after: MeshUDP): ReadonlySet<number> {
  const numbers = new Set([...before.ports.keys(), ...after.ports.keys()]);
  const keepsFlows = (number: number) => {
    const [was = [], is = []] = [before.ports.get(number), after.ports.get(number)];
    return was.length === is.length && was.every((one) => is.some((now) => isWithinPort(one, now)));
  };
  return new Set([...numbers].filter((number) => !keepsFlows(number)));
}

export function hasEndedTask(before: MeshUDP, after: MeshUDP): boolean {
  return !isSubset(before.localTasks, after.localTasks);
}

function isWithinPort(was: UDPPort, is: UDPPort): boolean {
  return (
    isDeepStrictEqual([was.boundTo, was.allowedSources], [is.boundTo, is.allowedSources]) &&
    (was.targets6.size > 0 || is.targets6.size === 0) &&
    (["targets", "targets6", "tasks"] as const).every((set) => isSubset(was[set], is[set]))
  );
}

function* portsOf(view: MeshView, hops: NextHops): Generator<UDPPort> {
  const parts = [
    { ...view, services: [] },
    ...view.services.map((service) => ({ ...view, hostPorts: [], services: [service] })),
  ];
  for (const part of parts) {
    const tasks = new Set(part.services[0]?.endpoints.map(({ address }) => address));
    for (const { port, targets, targets6 } of answeredPorts(part, hops)) {
      if (!isUDP(port)) continue;
      const { publishedPort: number, boundTo, allowedSources } = port;
      const sets = { targets: new Set(targets), targets6: new Set(targets6), tasks };
      yield { number, boundTo, allowedSources, ...sets };
    }
  }
}

function inBothFamilies({ subnet, subnet6 }: MeshView, address: string): readonly string[] {
  return subnet6 === undefined ? [address] : [address, ipv6Of(subnet6, subnet, address)];
}

function isUDP({ protocol }: MeshPort): boolean {
  return protocol === "udp";
}

function isSubset(some: ReadonlySet<string>, all: ReadonlySet<string>): boolean {
  return [...some].every((one) => all.has(one));
}
