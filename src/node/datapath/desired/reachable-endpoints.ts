/** Decides which endpoints of a view this node can reach, and by which next hop. Rules and routes both use it. */

import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import {
  keyOfSharer,
  type MeshEndpoint,
  type MeshNode,
  type MeshPort,
  type MeshService,
  portKey,
  targetPortOf,
} from "../../../shared/mesh/mesh.ts";
import { chooseTasks, type TaskChoice } from "../../../shared/mesh/task-choice.ts";
import type { HostPort, MeshView } from "./mesh-view.ts";

/** The next hop from this node to an endpoint: its link, or its node. */
export type NextHop =
  | { readonly kind: "local"; readonly link: string }
  | { readonly kind: "remote"; readonly via: MeshNode };

/** A port with at least one live, reachable endpoint. */
export interface AnsweredPort {
  readonly port: MeshPort;
  readonly targets: readonly string[];
  /** IPv6 addresses of the targets that serve the port over IPv6. */
  readonly targets6: readonly string[];
  /** For a service with `balance`. The targets are in the order of `inOrder`. */
  readonly choice?: TaskChoice;
  readonly choice6?: TaskChoice;
}

/** Finds the next hop of each endpoint in a view. */
export class NextHops {
  readonly #self: number;
  readonly #links: ReadonlyMap<string, string>;
  readonly #peers: ReadonlyMap<number, NextHop>;

  /** `links`: names of existing links. A task without its link is not reachable. */
  constructor(view: MeshView, links: ReadonlySet<string>) {
    this.#self = view.self.index;
    this.#peers = new Map(view.peers.map((via) => [via.index, { kind: "remote", via }]));
    const present = view.localLinks.filter((local) => links.has(local.link));
    this.#links = new Map(present.map((local) => [local.address, local.link]));
  }

  /** Undefined if the endpoint's node is no peer, or if its link does not exist. */
  of(endpoint: MeshEndpoint): NextHop | undefined {
    if (endpoint.nodeIndex === this.#self) return this.local(endpoint.address);
    return this.#peers.get(endpoint.nodeIndex);
  }

  local(address: string): NextHop | undefined {
    const link = this.#links.get(address);
    return link === undefined ? undefined : { kind: "local", link };
  }
}

/**
 * Answered ports in the view's order. Ports that the keeper has not reserved are left out, because a process may use
 * them.
 */
export function* answeredPorts(view: MeshView, hops: NextHops): Generator<AnsweredPort> {
  for (const port of view.hostPorts) {
    const isThere = port.awaited !== true && hops.local(port.address) !== undefined;
    if (!isReserved(view, port) || !isThere) continue;
    const targets = [`${port.address} . ${port.targetPort}`];
    yield { port, targets, targets6: port.ipv6 === true ? targets6(view, [port]) : [] };
  }
  for (const service of view.services) {
    const live = liveEndpoints(service, hops);
    if (live.length === 0) continue;
    if (service.balance !== undefined) {
      yield* balancedPorts(view, service, live);
      continue;
    }
    for (const port of service.ports) {
      if (!isReserved(view, port)) continue;
      // In a loop, because there may be a hundred thousand endpoints.
      const targets: string[] = [];
      const serving6: { readonly address: string; readonly targetPort: number }[] = [];
      for (const endpoint of live) {
        const targetPort = targetPortOf(endpoint, port);
        if (targetPort === undefined) continue;
        const { address, ipv6Ports } = endpoint;
        targets.push(`${address} . ${targetPort}`);
        if (ipv6Ports?.includes(portKey(port.protocol, targetPort)) === true)
          serving6.push({ address, targetPort });
      }
      if (targets.length === 0) continue;
      yield { port, targets, targets6: targets6(view, serving6) };
    }
  }
}

/** The ports of a service with `balance`. Ports with the same endpoints get the identical choice. */
function* balancedPorts(
  view: MeshView,
  { ports, balance }: MeshService,
  live: readonly MeshEndpoint[],
): Generator<AnsweredPort> {
  const known = new Map<string, TaskChoice>();
  const among = (endpoints: readonly MeshEndpoint[]) => {
    const key = endpoints.map(({ address }) => address).join();
    const choice = known.get(key) ?? chooseTasks(balance, endpoints, view.self.index);
    known.set(key, choice);
    return choice;
  };
  for (const port of ports) {
    const serving = live.filter((one) => targetPortOf(one, port) !== undefined);
    if (!isReserved(view, port) || serving.length === 0) continue;
    const targetOf = (one: MeshEndpoint) => ({
      address: one.address,
      targetPort: targetPortOf(one, port) ?? port.targetPort,
    });
    const serving6 = serving.filter((one) =>
      one.ipv6Ports?.includes(portKey(port.protocol, targetOf(one).targetPort)),
    );
    // If only the canary listens on IPv6, it would get all those clients. The keeper's proxy keeps to its share.
    const isProxied = serving6.every(isCanary) && !serving.every(isCanary);
    const [choice, choice6] = [among(serving), among(isProxied ? [] : serving6)];
    yield {
      port,
      targets: inOrder(choice).map((one) => `${one.address} . ${targetOf(one).targetPort}`),
      targets6: targets6(view, inOrder(choice6).map(targetOf)),
      choice,
      choice6,
    };
  }
}

function isCanary({ canary }: MeshEndpoint): boolean {
  return canary === true;
}

/** Spare endpoints stay in the kernel's maps, for their UDP flows and for refused connections. */
function inOrder({ used, canary, spare }: TaskChoice): readonly MeshEndpoint[] {
  return [...used, ...(canary === undefined ? [] : [canary.endpoint]), ...spare];
}

function targets6(
  { subnet, subnet6 }: MeshView,
  endpoints: readonly { readonly address: string; readonly targetPort: number }[],
): string[] {
  if (subnet6 === undefined) return [];
  return endpoints.map(
    ({ address, targetPort }) => `${ipv6Of(subnet6, subnet, address)} . ${targetPort}`,
  );
}

/** Endpoints for new connections. */
function liveEndpoints(service: MeshService, hops: NextHops): MeshEndpoint[] {
  return service.endpoints.filter((one) => one.state === "live" && hops.of(one));
}

/** A view's endpoints are needed several times for one ruleset, and there may be a hundred thousand. */
const indexed = new WeakMap<MeshView, ReadonlyMap<string, MeshEndpoint>>();

/** All endpoints by address, live and draining, with the tasks of host ports. */
export function endpointsByAddress(view: MeshView): ReadonlyMap<string, MeshEndpoint> {
  const known = indexed.get(view) ?? indexEndpoints(view);
  indexed.set(view, known);
  return known;
}

function indexEndpoints(view: MeshView): ReadonlyMap<string, MeshEndpoint> {
  const endpoints = new Map<string, MeshEndpoint>();
  for (const service of view.services) {
    for (const endpoint of service.endpoints) endpoints.set(endpoint.address, endpoint);
  }
  for (const port of view.hostPorts) {
    const { taskID, address } = port;
    const known = endpoints.get(address);
    const endpoint = known ?? { taskID, address, nodeIndex: view.self.index, state: "live" };
    endpoints.set(address, withIPv6Of(port, endpoint));
  }
  return endpoints;
}

/** A host-mode port gets IPv6 clients before the managers' mesh shows that its task serves them. */
function withIPv6Of(port: HostPort, endpoint: MeshEndpoint): MeshEndpoint {
  if (port.ipv6 !== true) return endpoint;
  const ipv6Ports = new Set(endpoint.ipv6Ports).add(portKey(port.protocol, port.targetPort));
  return { ...endpoint, ipv6Ports: [...ipv6Ports].sort() };
}

export function isReserved(view: MeshView, port: MeshPort): boolean {
  return view.reservedPorts.has(keyOfSharer(port));
}
