/** Checks each value of a route before it becomes part of a map or a command. */

import { isIPv4 } from "node:net";
import { PORT_MAX } from "../../base/net/host-port.ts";
import { addressBytes } from "../../base/net/ip-address.ts";
import { isRouteHost, isRoutePath } from "../../shared/cluster/labels/http-values.ts";
import {
  bytesOfHeaders,
  HEADER_BYTES_MAX,
  headerNameProblem,
  isHeaderValue,
} from "../../shared/cluster/labels/route-option-values.ts";
import { type RouteOptions } from "../../shared/cluster/routes/http-labels.ts";
import { isPageMessage } from "../../shared/cluster/routes/maintenance-page.ts";
import type { ProxyProblem, ProxyRoute, ProxyServer } from "./proxy.ts";

export interface CheckedRoutes {
  readonly routes: readonly ProxyRoute[];
  readonly problems: readonly ProxyProblem[];
}

/**
 * The routes that pass the checks. With one wrong route a service has none, or `/` would get the requests of a protected
 * path.
 */
export function checkedRoutes(all: readonly ProxyRoute[]): CheckedRoutes {
  const routes: ProxyRoute[] = [];
  const problems: ProxyProblem[] = [];
  for (const [serviceID, own] of Map.groupBy(all, (route) => route.serviceID)) {
    const wrong = own.map(wrongPart).find(Boolean);
    if (wrong === undefined) routes.push(...own);
    else problems.push({ kind: "route", serviceID, message: `invalid ${wrong}` });
  }
  return { routes, problems };
}

function wrongPart(route: ProxyRoute): string | undefined {
  if (!/^[\w-]{1,64}$/.test(route.serviceID)) return "service ID";
  if (!/^[\w.-]{0,64}$/.test(route.name ?? "")) return "route name";
  if (route.options !== undefined && !areOptions(route.options)) return "option";
  if (!route.hosts.every(isRouteHost)) return "host name";
  if (route.path !== undefined && !isRoutePath(route.path)) return "path";
  if (![...(route.allow ?? []), ...(route.boundTo ?? [])].every(isNetwork)) return "network";
  return route.servers.every(isServer) ? undefined : "task";
}

function areOptions({ hsts = "", redirect = "", ...options }: RouteOptions): boolean {
  const headers = [...(options.requestHeaders ?? []), ...(options.responseHeaders ?? [])];
  return (
    [hsts, redirect, ...headers.map(({ value }) => value)].every(isHeaderValue) &&
    headers.every(({ name }) => headerNameProblem(name) === undefined) &&
    bytesOfHeaders(headers) <= HEADER_BYTES_MAX &&
    isPageMessage(options.maintenance ?? "")
  );
}

function isServer({ address, port, share }: ProxyServer): boolean {
  const isPort = Number.isInteger(port) && port >= 1 && port <= PORT_MAX;
  return isIPv4(address) && isPort && Number.isFinite(share) && share >= 0;
}

export function isNetwork(text: string): boolean {
  return parseNetwork(text) !== undefined;
}

function parseNetwork(text: string): { bytes: Buffer; length: number } | undefined {
  const [, address = "", given] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const bytes = addressBytes(address);
  if (bytes === undefined) return undefined;
  const length = Number(given ?? bytes.length * 8);
  return length <= bytes.length * 8 ? { bytes, length } : undefined;
}

/**
 * A service's network as prefixes of `DIGITS/INDEX/ADDRESS`, with the address in hexadecimal: 10.0.0.0/7 of service 12
 * is `8/12/0A` and `8/12/0B`. HAProxy's own lists of networks cannot be chosen for each request.
 */
export function networkKeys(index: number, network: string): readonly string[] {
  const parsed = parseNetwork(network);
  if (parsed === undefined) return [];
  const digits = parsed.bytes.toString("hex").toUpperCase();
  const whole = Math.floor(parsed.length / 4);
  const prefix = `${digits.length}/${index}/${digits.slice(0, whole)}`;
  if (parsed.length % 4 === 0) return [prefix];
  const count = 2 ** (4 - (parsed.length % 4));
  const first = Number.parseInt(digits.charAt(whole), 16) & -count;
  return Array.from({ length: count }, (_, at) => prefix + (first + at).toString(16).toUpperCase());
}
