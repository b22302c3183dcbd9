/** The routes that the labels `weft.http.*` give a service: host names at ports 80 and 443 of every node. Pure. */
import { present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import type { RouteTLS } from "../labels/http-values.ts";
import type { Label } from "../labels/label.ts";
import {
  HTTP_PREFIX,
  LABELS,
  type RouteLabel,
  routeKey,
  routeLabelAt,
} from "../labels/label-table.ts";
import {
  bytesOfHeaders,
  HEADER_BYTES_MAX,
  type Header,
  headerNameProblem,
  NO_AUTH,
} from "../labels/route-option-values.ts";
import { isOnHostNetwork } from "../networks/predefined-networks.ts";
import type { Labels, PortConfig, ServiceSpec } from "../objects.ts";
import { publishAccess } from "../ports/publish-labels.ts";
import { headerLabelsOf } from "./header-labels.ts";

/** The ports at which each node's proxy listens. */
export const HTTP_PORT = 80;
export const HTTPS_PORT = 443;
const PROXY_PORTS: readonly number[] = [HTTP_PORT, HTTPS_PORT];
/** Stands for the names of the default service. */
export const OTHER_NAMES = "all other names";

/** The requests that a service gets from the nodes' proxies. */
export interface HttpRoute {
  /** The route's name. Absent for the service's main route. */
  readonly name?: string;
  /** The route has no hosts, and gets all requests of its scheme that no other route has. */
  readonly isDefault?: true;
  /** The host names in lower-case ASCII, each once. In `*.example.com` the star stands for one part of a name. */
  readonly hosts: readonly string[];
  /** The path, as `/api`, which includes `/api/users` but not `/apis`. As `canonicalPath` writes it. Absent for all paths. */
  readonly path?: string;
  /** The tasks' port. Absent for a redirect. */
  readonly port?: number;
  /** The tasks' scheme. Absent if they speak plain HTTP. */
  readonly scheme?: "https";
  readonly options?: RouteOptions;
  readonly tls: RouteTLS;
  /** Networks of the clients that may send requests. All when absent. */
  readonly allow?: readonly string[];
  /** Networks and interfaces of the host addresses at which the route is answered. The node's default when absent. */
  readonly boundTo?: readonly string[];
}

export interface RouteOptions {
  /** The target of a redirect, as `parseRedirect` writes it. */
  readonly redirect?: string;
  readonly strip?: true;
  /** The name of the secret with the route's users, as the label has it. */
  readonly auth?: string;
  readonly requestHeaders?: readonly Header[];
  readonly responseHeaders?: readonly Header[];
  /** The value of `Strict-Transport-Security`. */
  readonly hsts?: string;
  readonly compress?: true;
  /** The text of the page of `weft maintenance`, which answers all requests. No label sets it. */
  readonly maintenance?: string;
}

/** Whether the spec has a label of a route. A damaged service may lack its spec or its labels. */
export function hasRouteLabels(spec: Pick<ServiceSpec, "labels"> | undefined): boolean {
  return Object.keys(spec?.labels ?? {}).some((key) => key.startsWith(HTTP_PREFIX));
}

/**
 * The service's routes, the main one first. With one wrong label there is none, or `/` would get the requests of a
 * protected path.
 */
export function httpRoutesOf(spec: ServiceSpec): readonly HttpRoute[] {
  return readRoutes(spec).routes;
}

/** Why labels with valid values give no routes, each with its fix. */
export function routeProblemsOf(spec: ServiceSpec): readonly string[] {
  return readRoutes(spec).problems;
}

/**
 * The further routes that would open a protected service by omission. They stay routes, because earlier versions have
 * stored such services. A service is protected if its main route has a password, or else a route for all paths.
 */
export function openRouteProblemsOf(spec: ServiceSpec): readonly string[] {
  const routes = httpRoutesOf(spec).filter(
    ({ isDefault, options }) => !isDefault && options?.redirect === undefined,
  );
  const guard =
    routes.find(({ name }) => name === undefined) ??
    routes.find(({ path, options }) => path === undefined && options?.auth !== undefined);
  const secret = guard?.options?.auth;
  if (secret === undefined) return [];
  return routes
    .map((route) => keyIn(route, LABELS.httpAuth))
    .filter((key) => LABELS.httpAuth.readingOf(spec.labels, key)?.isSet !== true)
    .map(
      (key) =>
        `label ${key} is missing, so that route reaches a protected service without a password: set ${key}=${secret}, or make the route public with ${key}=${NO_AUTH}`,
    );
}

interface ReadRoutes {
  readonly routes: readonly HttpRoute[];
  readonly problems: readonly string[];
}

const NO_ROUTES: ReadRoutes = { routes: [], problems: [] };
/** The labels that a further route takes from the main route, unless it has its own. */
const INHERITED: ReadonlySet<Label> = new Set([
  LABELS.httpHost,
  LABELS.httpPort,
  LABELS.httpScheme,
  LABELS.httpTLS,
]);

const readRoutes = onceForEach((spec: ServiceSpec): ReadRoutes => {
  if (!hasRouteLabels(spec)) return NO_ROUTES;
  const readingOf = ({ label, key }: RouteLabel) => label.readingOf(spec.labels, key);
  const given = Object.keys(spec.labels)
    .toSorted()
    .flatMap((key) => routeLabelAt(key) ?? [])
    .filter((one) => readingOf(one)?.isSet);
  if (given.some((one) => readingOf(one)?.problem !== undefined)) return NO_ROUTES;
  const groups = [...Map.groupBy(given, ({ route }) => route)].sort(([a], [b]) => (a < b ? -1 : 1));
  const routes: HttpRoute[] = [];
  const problems: string[] = [];
  for (const [name, own] of groups) {
    const route = routeOf(spec, name);
    const isOnlyInherited =
      name === "" && groups.length > 1 && own.every(({ label }) => INHERITED.has(label));
    if (isOnlyInherited && route.hosts.length === 0) continue;
    const problem =
      targetProblem(spec, route, own) ?? optionProblem(route, own) ?? overlap(route, routes);
    if (problem !== undefined) problems.push(problem);
    routes.push(route);
  }
  routes.push(...defaultRoutesOf(spec.labels));
  if (routes[0] !== undefined && isOnHostNetwork(spec.taskTemplate)) {
    const problem = "the proxy cannot reach tasks in the network host: remove that network";
    return { routes: [], problems: [`label ${keyIn(routes[0], LABELS.httpHost)}: ${problem}`] };
  }
  return { routes: problems.length === 0 ? routes : [], problems };
});

function routeOf(spec: ServiceSpec, name: string): HttpRoute {
  const { labels } = spec;
  const read = <Setting>(label: Label<Setting>): Setting => {
    const reading = label.readingOf(labels, routeKey(label, name));
    if (reading?.isSet === true) return reading.setting;
    return INHERITED.has(label) ? label.of(labels) : label.default;
  };
  const headers = (label: Label<string | undefined>) =>
    headerLabelsOf(labels, name)
      .filter((one) => one.label === label)
      .flatMap(({ key, header, text }) => {
        const value = label.readingOf({ [key]: text }, key)?.setting;
        return value === undefined ? [] : { name: header, value };
      });
  const options: RouteOptions = present({
    redirect: read(LABELS.httpRedirect),
    strip: read(LABELS.httpStrip),
    auth: read(LABELS.httpAuth),
    requestHeaders: headers(LABELS.httpRequestHeader),
    responseHeaders: headers(LABELS.httpResponseHeader),
    hsts: read(LABELS.httpHSTS),
    compress: read(LABELS.httpCompress),
  });
  const targets = tcpTargetsOf(spec);
  const port = read(LABELS.httpPort) ?? (targets.length === 1 ? targets[0] : undefined);
  return {
    hosts: read(LABELS.httpHost) ?? [],
    ...accessOf(labels, read(LABELS.httpTLS)),
    ...present({
      name,
      path: read(LABELS.httpPath),
      port: options.redirect === undefined ? port : undefined,
      scheme: read(LABELS.httpScheme) === "https" ? ("https" as const) : undefined,
      options: Object.keys(options).length > 0 ? options : undefined,
    }),
  };
}

/** The names of the default routes. No label can give a route one of them. */
export const DEFAULT_ROUTES = { http: "default.http", https: "default.https" } as const;

function defaultRoutesOf(labels: Labels): readonly HttpRoute[] {
  return (LABELS.httpDefault.of(labels) ?? []).map((port, at): HttpRoute => {
    const common = { isDefault: true, hosts: [], port } as const;
    return at === 0
      ? { ...common, name: DEFAULT_ROUTES.http, ...accessOf(labels, "off") }
      : { ...common, name: DEFAULT_ROUTES.https, scheme: "https", ...accessOf(labels, "auto") };
  });
}

function accessOf(labels: Labels, tls: RouteTLS): Pick<HttpRoute, "tls" | "allow" | "boundTo"> {
  const { allowedSources: allow, boundTo } = publishAccess(labels, publicPortOf({ tls }));
  return { tls, ...present({ allow, boundTo }) };
}

/** The key of the route's label. One label has all settings of the default routes. */
export function keyIn({ name }: Pick<HttpRoute, "name">, label: Label): string {
  const isDefault = name === DEFAULT_ROUTES.http || name === DEFAULT_ROUTES.https;
  return isDefault ? LABELS.httpDefault.name : routeKey(label, name);
}

function targetProblem(
  spec: ServiceSpec,
  route: HttpRoute,
  own: readonly RouteLabel[],
): string | undefined {
  const host = keyIn(route, LABELS.httpHost);
  if (route.hosts.length === 0)
    return `label ${own[0]?.key} has no effect without ${host}: remove it, or add for example ${host}="${LABELS.httpHost.example}"`;
  if (route.port !== undefined || route.options?.redirect !== undefined) return undefined;
  const [port] = tcpTargetsOf(spec);
  const reason = port === undefined ? "no TCP port" : "several TCP ports";
  return `label ${host}: the service publishes ${reason}, so name the port at which its tasks listen, as in ${keyIn(route, LABELS.httpPort)}=${port ?? HTTP_PORT}`;
}

function optionProblem(route: HttpRoute, own: readonly RouteLabel[]): string | undefined {
  const { strip, requestHeaders = [], responseHeaders = [] } = route.options ?? {};
  if (strip && route.path === undefined)
    return `label ${keyIn(route, LABELS.httpStrip)} has no effect without ${keyIn(route, LABELS.httpPath)}: remove it, or add the path`;
  if (isLoop(route))
    return `label ${keyIn(route, LABELS.httpRedirect)}: the route would redirect to itself. Give the other names a route of their own, as in ${routeKey(LABELS.httpHost, "www")} and ${routeKey(LABELS.httpRedirect, "www")}`;
  const isLarge = bytesOfHeaders([...requestHeaders, ...responseHeaders]) > HEADER_BYTES_MAX;
  for (const { key, header } of own.filter(({ label }) => label.perHeader)) {
    const problem = isLarge
      ? `a route's headers can have ${HEADER_BYTES_MAX} bytes together`
      : headerNameProblem(header);
    if (problem !== undefined) return `label ${key}: ${problem}`;
  }
  return undefined;
}

function isLoop({ hosts, path = "", options }: HttpRoute): boolean {
  const target = options?.redirect?.replace(/^\w*:?\/\//, "");
  return hosts.some((host) => target === (options?.strip ? host + path : host));
}

function overlap(route: HttpRoute, others: readonly HttpRoute[]): string | undefined {
  const taken = new Set(others.filter(({ path }) => path === route.path).flatMap(routeNames));
  const name = routeNames(route).find((one) => taken.has(one));
  return (
    name &&
    `two routes of the service have ${name}: set another ${keyIn(route, LABELS.httpHost)} or ${keyIn(route, LABELS.httpPath)}`
  );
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

export function portsOfRoutes(routes: readonly HttpRoute[] = []): readonly number[] {
  return [...new Set(routes.flatMap(portsOfRoute))];
}

/** The service's published ports that the proxy would use otherwise. */
export function portsTakenFromProxy({ endpointSpec }: ServiceSpec): readonly PortConfig[] {
  return (endpointSpec?.ports ?? []).filter(
    ({ protocol, publishedPort = 0 }) => protocol === "tcp" && PROXY_PORTS.includes(publishedPort),
  );
}

/** The route's names, as `shop.example.com/api`. Only one service can have each of them. */
export function routeNames({ hosts, path = "", isDefault, scheme }: HttpRoute): readonly string[] {
  if (isDefault && scheme === undefined) return [OTHER_NAMES];
  return hosts.map((host) => `${host}${path}`);
}

/** Whether the route has a password or an address limit. */
export function restrictsClients({
  allow,
  options,
}: Pick<HttpRoute, "allow" | "options">): boolean {
  return allow !== undefined || options?.auth !== undefined;
}
