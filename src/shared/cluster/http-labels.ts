/** The route that the labels `weft.http.*` give a service: host names at ports 80 and 443 of every node. Pure. */
import { present } from "../../base/data/defined.ts";
import { onceForEach } from "../../base/data/memo.ts";
import type { RouteTLS } from "./labels/http-values.ts";
import { LABELS } from "./labels/label-table.ts";
import type { PortConfig, ServiceSpec } from "./objects.ts";
import { isOnHostNetwork } from "./predefined-networks.ts";
import { publishAccess } from "./publish-labels.ts";

/** The ports at which each node's proxy listens. */
export const HTTP_PORT = 80;
export const HTTPS_PORT = 443;
const PROXY_PORTS: readonly number[] = [HTTP_PORT, HTTPS_PORT];

/** The requests that a service gets from the nodes' proxies. */
export interface HttpRoute {
  /** In lower-case ASCII, each once. In `*.example.com` the star stands for one part of a name. */
  readonly hosts: readonly string[];
  /** As `/api`, which includes `/api/users` but not `/apis`. As `canonicalPath` writes it, except from a manager of 0.3.0. Absent for all paths. */
  readonly path?: string;
  /** The tasks' port. */
  readonly port: number;
  readonly tls: RouteTLS;
  /** Networks of the clients that may send requests. All when absent. */
  readonly allow?: readonly string[];
  /** Networks and interfaces of the host addresses at which the route is answered. The node's default when absent. */
  readonly boundTo?: readonly string[];
}

/** Undefined without the labels, and with a wrong one. */
export function httpRouteOf(spec: ServiceSpec): HttpRoute | undefined {
  return LABELS.httpHost.isSet(spec.labels) ? routesOf(spec)[0] : undefined;
}

const routesOf = onceForEach((spec: ServiceSpec): readonly HttpRoute[] => {
  const { labels } = spec;
  const { httpHost, httpPort, httpPath, httpTLS } = LABELS;
  const isWrong = [httpPort, httpPath, httpTLS].some(
    (label) => label.readingOf(labels)?.problem !== undefined,
  );
  const hosts = httpHost.of(labels);
  const port = httpPort.of(labels) ?? tcpTargetsOf(spec)[0];
  if (isWrong || hosts === undefined || port === undefined || routeObstacleOf(spec) !== undefined)
    return [];
  const tls = httpTLS.of(labels);
  const { allowedSources: allow, boundTo } = publishAccess(labels, publicPortOf({ tls }));
  return [{ hosts, port, tls, ...present({ path: httpPath.of(labels), allow, boundTo }) }];
});

/** Why a service with valid labels has no route, with the fix. */
export function routeObstacleOf(spec: ServiceSpec): string | undefined {
  if (isOnHostNetwork(spec.taskTemplate))
    return "the proxy cannot reach tasks in the network host: remove that network";
  const [port, ...others] = tcpTargetsOf(spec);
  if (LABELS.httpPort.isSet(spec.labels) || (port !== undefined && others.length === 0))
    return undefined;
  const reason = port === undefined ? "no TCP port" : "several TCP ports";
  return `the service publishes ${reason}, so name the port at which its tasks listen, as in ${LABELS.httpPort.name}=${port ?? HTTP_PORT}`;
}

function tcpTargetsOf({ endpointSpec }: ServiceSpec): readonly number[] {
  const published = (endpointSpec?.ports ?? []).filter(({ protocol }) => protocol === "tcp");
  return [...new Set(published.map(({ targetPort }) => targetPort))];
}

/** The port whose labels `weft.publish.allow.PORT` and `weft.publish.address.PORT` apply to the route. */
export function publicPortOf({ tls }: Pick<HttpRoute, "tls">): number {
  return tls === "off" ? HTTP_PORT : HTTPS_PORT;
}

/** The proxy's ports that a route needs. */
export function portsOfRoute({ tls }: Pick<HttpRoute, "tls">): readonly number[] {
  return tls === "off" ? [HTTP_PORT] : PROXY_PORTS;
}

/** The service's published ports that the proxy would use otherwise. */
export function portsTakenFromProxy({ endpointSpec }: ServiceSpec): readonly PortConfig[] {
  return (endpointSpec?.ports ?? []).filter(
    ({ protocol, publishedPort = 0 }) => protocol === "tcp" && PROXY_PORTS.includes(publishedPort),
  );
}

/** As `shop.example.com/api`, for each name. Only one service can have each of them. */
export function routeNames({ hosts, path = "" }: HttpRoute): readonly string[] {
  return hosts.map((host) => `${host}${path}`);
}
