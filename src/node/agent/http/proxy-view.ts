/** Derives the HTTP proxy's input from the mesh that the kernel has. Pure. */

import { defined, present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import type { ProxyProblem } from "../../../shared/cluster/objects.ts";
import {
  HTTP_PORT,
  HTTPS_PORT,
  type HttpRoute,
  portsOfRoute,
} from "../../../shared/cluster/routes/http-labels.ts";
import { targetFor } from "../../../shared/cluster/routes/route-targets.ts";
import {
  ingressOf,
  type MeshEndpoint,
  type MeshService,
  portKey,
  usesLastResort,
} from "../../../shared/mesh/mesh.ts";
import { chooseTasks, sharesOf, slotOf } from "../../../shared/mesh/task-choice.ts";
import type { NodeCertificates } from "../../../shared/protocol/host-certificates.ts";
import {
  addressesAt,
  type InterfaceAddresses,
  type MeshView,
  missingAddressReason,
} from "../../datapath/index.ts";
import type { ProxyRoute, ProxyServer, ProxyTLS, ProxyView } from "../../proxy/proxy.ts";
import type { AppliedMesh } from "../facts.ts";
import { bindingOf, withFloating } from "../mesh/bound-addresses.ts";

/** The networks of the host's own processes. These may always connect, as to a published port. */
const LOOPBACK = ["127.0.0.0/8", "::1"];

export const NO_ROUTES: ProxyView = { ports: {}, routes: [] };

export interface ProxyFacts {
  readonly applied: AppliedMesh;
  /** The IDs of draining tasks that still get repeated requests. */
  readonly leaving: ReadonlySet<string>;
  /** Keys of the ports that the keeper has, as "tcp/80". */
  readonly reservedPorts: ReadonlySet<string>;
  readonly certificates: NodeCertificates | undefined;
  readonly publishDefault: readonly string[];
  readonly interfaces: InterfaceAddresses;
}

/** A service with one of its routes. */
export type RoutedService = MeshService & { readonly http: HttpRoute };

/**
 * The services with routes. They are sorted by ID, so that all nodes prefer the same one of two stored services with the
 * same route.
 */
export const routedServices = onceForEach(({ services }: MeshView): readonly RoutedService[] =>
  services
    .filter(({ routes }) => routes !== undefined)
    .sort((a, b) => (a.serviceID < b.serviceID ? -1 : 1))
    .flatMap((service) => (service.routes ?? []).map((http) => ({ ...service, http }))),
);

export function proxyView(facts: ProxyFacts): ProxyView {
  const { applied, certificates } = facts;
  const services = routedServices(applied.view);
  if (services.length === 0) return NO_ROUTES;
  const needed = new Set(services.flatMap(({ http }) => portsOfRoute(http)));
  const bound = (port: number) => (needed.has(port) && isFree(port, facts) ? port : undefined);
  const routes = services.map((service) => routeOf(service, facts));
  const areAllBound = routes.every(({ boundTo }) => boundTo !== undefined);
  const boundTo = areAllBound
    ? [...new Set(routes.flatMap((one) => one.boundTo ?? []))]
    : undefined;
  return {
    ports: defined({ http: bound(HTTP_PORT), https: bound(HTTPS_PORT) }),
    ...defined({
      settings: ingressOf(applied.mesh).proxy,
      userLists: certificates && (certificates.userLists ?? new Map()),
    }),
    source: applied.view.self.overlayAddress,
    routes,
    ...defined({ boundTo, tls: certificates && tlsOf(certificates) }),
  };
}

/** Routes that are bound to interfaces which this host lacks. */
export function routesWithoutAddress(facts: ProxyFacts): readonly ProxyProblem[] {
  return routedServices(facts.applied.view).flatMap((service) => {
    const boundTo = boundToOf(service, facts);
    const message = boundTo && missingAddressReason({ boundTo }, facts.interfaces);
    return message === undefined ? [] : { kind: "route", serviceID: service.serviceID, message };
  });
}

/** Whether the proxy may listen at the port. The keeper still has a port for a moment after its service has given it up. */
function isFree(port: number, { applied, reservedPorts }: ProxyFacts): boolean {
  const isPublished = ({ ports, keptFromProxy }: MeshService) =>
    keptFromProxy?.includes(port) === true ||
    ports.some(({ protocol, publishedPort }) => protocol === "tcp" && publishedPort === port);
  const { services } = ingressOf(applied.mesh);
  return !reservedPorts.has(portKey("tcp", port)) && !services.some(isPublished);
}

function routeOf(service: RoutedService, facts: ProxyFacts): ProxyRoute {
  const { serviceID, awaited, http } = service;
  const { self } = facts.applied.view;
  const boundTo = boundToOf(service, facts);
  const servers = serversOf(service, facts);
  // A canary's share would depend on the browsers behind one address.
  const keepsBrowsers =
    servers.some(({ takesRepeats }) => takesRepeats) &&
    service.balance?.canaryPercent === undefined;
  return {
    serviceID,
    hosts: http.hosts,
    tls: typeof http.tls === "string" ? http.tls : "secret",
    servers,
    ...defined({
      name: http.name,
      isDefault: http.isDefault,
      options: http.options,
      path: http.path,
      allow: http.allow && [...new Set([...http.allow, ...LOOPBACK, ...self.addresses])],
      boundTo: boundTo && addressesAt(boundTo, facts.interfaces),
      awaited,
    }),
    ...present({ suspect: usesLastResort(service), keepsBrowsers }),
  };
}

/** The networks and interfaces at whose addresses a route answers. Undefined for all addresses. */
function boundToOf({ http, floating }: RoutedService, { publishDefault }: ProxyFacts) {
  const boundTo = bindingOf(http.boundTo ?? publishDefault);
  return boundTo && withFloating(boundTo, floating);
}

/**
 * The service's tasks as the proxy's servers. The oldest version comes first, so each step of an update moves browsers
 * only towards the new one.
 */
function serversOf(service: RoutedService, facts: ProxyFacts): readonly ProxyServer[] {
  const { http, balance } = service;
  const { view } = facts.applied;
  const endpoints = service.endpoints
    .filter(({ nodeIndex }) => membersOf(view).has(nodeIndex))
    .sort((a, b) => (a.version ?? 0) - (b.version ?? 0));
  const live = endpoints.filter(({ state }) => state === "live");
  const choice = chooseTasks(balance, live, view.self.index);
  const shares = sharesOf(choice);
  const repeating = oneOfEachVersion({ ...service, endpoints }, facts);
  return endpoints.flatMap((endpoint): ProxyServer | [] => {
    const target = targetFor(http, endpoint);
    if (target === undefined) return [];
    return {
      address: endpoint.address,
      port: target.port,
      ...defined({ scheme: target.scheme }),
      state: endpoint.state === "live" ? "live" : "draining",
      share: shares.get(endpoint) ?? 0,
      ...present({ takesRepeats: repeating.has(endpoint) }),
      ...(choice.sticky ? { slot: slotOf(endpoint), ...defined({ canary: endpoint.canary }) } : {}),
    };
  });
}

/**
 * The tasks that get a request again after a 404. They also get it after a failed connection, so they should not fail
 * together. Empty for one version, and for the default service, whose 404s are those of its own servers.
 */
function oneOfEachVersion(
  { http, balance, endpoints }: RoutedService,
  { applied, leaving }: ProxyFacts,
): ReadonlySet<MeshEndpoint> {
  const { index: self } = applied.view.self;
  const isServing = (one: MeshEndpoint) =>
    one.version !== undefined &&
    (one.state === "live" || (leaving.has(one.taskID) && !one.silent && !one.suspect)) &&
    !(one.canary && balance?.canaryPercent === 0) &&
    targetFor(http, one) !== undefined;
  const versions = Map.groupBy(endpoints.filter(isServing), ({ version }) => version);
  if (versions.size < 2 || http.isDefault) return new Set();
  const chosen: MeshEndpoint[] = [];
  for (const tasks of versions.values()) {
    const task =
      tasks.find(({ nodeIndex }) => nodeIndex === self) ??
      tasks.find(({ nodeIndex }) => chosen.every((other) => other.nodeIndex !== nodeIndex));
    chosen.push(...(task ? [task] : tasks.slice(0, 1)));
  }
  return new Set(chosen);
}

/** The indexes of the mesh's nodes. The kernel has no route to the tasks of other nodes. */
const membersOf = onceForEach(
  ({ self, peers }: MeshView) => new Set([self, ...peers].map(({ index }) => index)),
);

const tlsOf = onceForEach(
  ({ certificates, thumbprint }: NodeCertificates): ProxyTLS => ({
    certificates: [...certificates.values()],
    ...defined({ thumbprint }),
  }),
);
