/**
 * Service labels that give a service host names at ports 80 and 443 of every node.
 *
 *     weft.http.host=shop.example.com,*.shop.example.com
 *     weft.http.port=8000        the tasks' port; may be left out if the service publishes only one
 *     weft.http.path=/api        only this path and those below it
 *     weft.http.tls=auto         or off, or the name of a secret with a certificate and its key
 */

import { domainToASCII } from "node:url";
import { present } from "../../base/data/defined.ts";
import { onceForEach } from "../../base/data/memo.ts";
import { InvalidParameterError, messageOf } from "../../base/errors.ts";
import { PORT_MAX } from "../../base/net/host-port.ts";
import type { PortConfig, ServiceSpec } from "./objects.ts";
import { isOnHostNetwork } from "./predefined-networks.ts";
import { publishAccess } from "./publish-labels.ts";

export const HOST_LABEL = "weft.http.host";
export const PORT_LABEL = "weft.http.port";
export const PATH_LABEL = "weft.http.path";
export const TLS_LABEL = "weft.http.tls";
export const HTTP_LABELS: readonly string[] = [HOST_LABEL, PORT_LABEL, PATH_LABEL, TLS_LABEL];

/** The ports at which each node's proxy listens. */
export const HTTP_PORT = 80;
export const HTTPS_PORT = 443;
const PROXY_PORTS: readonly number[] = [HTTP_PORT, HTTPS_PORT];

/** Names of one service. More are refused. */
export const HOSTS_MAX = 5_000;
/** RFC 1035 §2.3.4, without the last dot. */
const HOST_LENGTH_MAX = 253;
export const PATH_LENGTH_MAX = 512;
const HOST_PART = /^[a-z\d_](?:[a-z\d_-]{0,61}[a-z\d_])?$/;
/** RFC 3986 §3.3, without the characters that other proxies read as a pattern or a list. */
const PATH_PART = /^(?:[\w.~!&+=:@-]|%[\dA-F]{2})+$/;
/** The proxy refuses every request for a path with this, because some programs split a path at an encoded slash. */
const HIDDEN_DOTS = /(?:\/|%2F|%5C)\.\.(?:\/|%2F|%5C|%3B|$)/;
/** Docker's rule for the names of secrets. */
const SECRET_NAME = /^[a-zA-Z\d][\w.-]{0,63}$/;
/** YAML turns an unquoted `off` into `false`. */
const TLS_WORDS: ReadonlyMap<string, "auto" | "off"> = new Map([
  ...["auto", "on", "true", "yes"].map((word) => [word, "auto"] as const),
  ...["off", "false", "no", "none"].map((word) => [word, "off"] as const),
]);

export type RouteTLS = "auto" | "off" | { readonly secret: string };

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
  return spec.labels[HOST_LABEL] === undefined ? undefined : parsed(spec).route;
}

/** The reason why the labels give no route, with its fix. */
export function httpLabelMistakes(spec: ServiceSpec): readonly string[] {
  if (spec.labels[HOST_LABEL] !== undefined) return parsed(spec).mistakes;
  const others = HTTP_LABELS.filter((key) => spec.labels[key] !== undefined);
  if (others.length === 0) return [];
  return [
    `label ${others[0]} has no effect without ${HOST_LABEL}: add a host name, or remove ${others.join(" and ")}`,
  ];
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

/** Whether the text is a host name in the form of `HttpRoute.hosts`. */
export function isRouteHost(host: string): boolean {
  const parts = (host.startsWith("*.") ? host.slice(2) : host).split(".");
  return host.length <= HOST_LENGTH_MAX && parts.every((part) => HOST_PART.test(part));
}

/** Whether the text is a path in the form of `HttpRoute.path`. */
export function isRoutePath(path: string): boolean {
  if (!path.startsWith("/") || path.length > PATH_LENGTH_MAX) return false;
  const parts = path.slice(1).split("/");
  return parts.every((part) => PATH_PART.test(part) && part !== "." && part !== "..");
}

/** Decodes the characters that need no escape, and writes the other escapes in upper case (RFC 3986 §6.2.2). */
export function canonicalPath(path: string): string {
  return path.replaceAll(/%([\da-f]{2})/gi, (encoded, hex: string) => {
    const character = String.fromCharCode(Number.parseInt(hex, 16));
    return PATH_PART.test(character) ? character : encoded.toUpperCase();
  });
}

const parsed = onceForEach(
  (spec: ServiceSpec): { readonly route?: HttpRoute; readonly mistakes: readonly string[] } => {
    try {
      return { route: parseRoute(spec), mistakes: [] };
    } catch (error) {
      return { mistakes: [messageOf(error)] };
    }
  },
);

function parseRoute(spec: ServiceSpec): HttpRoute {
  const { labels } = spec;
  const hosts = parseHosts(labels[HOST_LABEL] ?? "");
  if (isOnHostNetwork(spec.taskTemplate)) {
    throw wrong(
      HOST_LABEL,
      "the proxy cannot reach tasks in the network host: remove that network",
    );
  }
  const tls = parseTLS(unquoted(labels[TLS_LABEL] ?? "auto"));
  const path = parsePath(unquoted(labels[PATH_LABEL] ?? "/"));
  const given = labels[PORT_LABEL];
  const port = given === undefined ? onlyTargetPort(spec) : parsePort(unquoted(given));
  const { allowedSources: allow, boundTo } = publishAccess(labels, publicPortOf({ tls }));
  return { hosts, port, tls, ...present({ path, allow, boundTo }) };
}

function parseHosts(value: string): readonly string[] {
  const words = value.split(/[\s,]/).map(unquoted);
  const hosts = new Set(words.filter((word) => word !== "").map(parseHost));
  if (hosts.size === 0) throw wrong(HOST_LABEL, "expected a name such as shop.example.com");
  if (hosts.size > HOSTS_MAX) throw wrong(HOST_LABEL, `a service can have ${HOSTS_MAX} names`);
  return [...hosts];
}

function parseHost(word: string): string {
  const host = asciiHost(word);
  if (host !== undefined) return host;
  const problem = `${quoted(word)} is not a host name`;
  const url = URL.parse(word.includes("://") ? word : `http://${word}`);
  const meant = url === null ? undefined : asciiHost(url.hostname);
  if (url === null || meant === undefined) {
    throw wrong(HOST_LABEL, `${problem} such as shop.example.com or *.example.com`);
  }
  const path = url.pathname === "/" ? "" : `, and ${PATH_LABEL}=${url.pathname}`;
  throw wrong(HOST_LABEL, `${problem}: write ${meant}${path}`);
}

/** The name as browsers send it (UTS #46). */
function asciiHost(word: string): string | undefined {
  // The URL parser would cut a name at these characters, or decode them.
  if (/[/\\?#%]/.test(word)) return undefined;
  const name = word.endsWith(".") ? word.slice(0, -1) : word;
  const host = domainToASCII(name);
  // It also reads "80" and "0x7f.1" as IPv4 addresses.
  const isRewrittenNumber = /^[\d.]+$/.test(host) && host !== name;
  return isRouteHost(host) && !isRewrittenNumber ? host : undefined;
}

/** Empty for all paths. */
function parsePath(value: string): string {
  const parts = (value.endsWith("/*") ? value.slice(0, -1) : value).split("/");
  const given = parts
    .filter((part) => part !== "")
    .map((part) => `/${part}`)
    .join("")
    .replaceAll(/%[\da-f]{2}/gi, (encoded) => encoded.toUpperCase())
    .replaceAll(/\P{ASCII}/gu, (letter) => encodeURIComponent(letter.toWellFormed()));
  const path = canonicalPath(given);
  if (path === "" || (isRoutePath(given) && isRoutePath(path) && !HIDDEN_DOTS.test(path)))
    return path;
  throw wrong(
    PATH_LABEL,
    `${quoted(value)} is not one path such as /api. It includes all paths below it, and takes no pattern`,
  );
}

function parsePort(value: string): number {
  const port = Number(/^(\d{1,5})(?:\/tcp)?$/i.exec(value)?.[1]);
  if (port >= 1 && port <= PORT_MAX) return port;
  throw wrong(PORT_LABEL, `${quoted(value)} is not the port at which the tasks listen, such as 80`);
}

function onlyTargetPort({ endpointSpec }: ServiceSpec): number {
  const published = (endpointSpec?.ports ?? []).filter(({ protocol }) => protocol === "tcp");
  const [port, ...others] = new Set(published.map(({ targetPort }) => targetPort));
  if (port !== undefined && others.length === 0) return port;
  const reason = port === undefined ? "no TCP port" : "several TCP ports";
  throw wrong(
    HOST_LABEL,
    `the service publishes ${reason}, so name the port at which its tasks listen, as in ${PORT_LABEL}=${port ?? HTTP_PORT}`,
  );
}

function parseTLS(value: string): RouteTLS {
  const word = TLS_WORDS.get(value.toLowerCase());
  if (word !== undefined) return word;
  if (SECRET_NAME.test(value)) return { secret: value };
  // The value is not repeated, because it may be a private key.
  throw wrong(TLS_LABEL, "expected auto, off, or the name of a secret");
}

/** A label in a stack file's list keeps its quotes: `- weft.http.port="80"`. */
function unquoted(value: string): string {
  return value
    .trim()
    .replace(/^["'`]/, "")
    .replace(/["'`]$/, "")
    .trim();
}

function quoted(value: string): string {
  return JSON.stringify(value.slice(0, HOST_LENGTH_MAX));
}

function wrong(label: string, problem: string): Error {
  return new InvalidParameterError(`label ${label}: ${problem}`);
}
