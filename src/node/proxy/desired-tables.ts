/** The maps and servers that one HAProxy process should have: a pure function of the routes and of what it has. */
import { createHash } from "node:crypto";
import { canonicalPath } from "../../shared/cluster/labels/http-values.ts";
import { isNetwork, networkKeys } from "./checked-routes.ts";
import { BACKEND_KINDS, FLAGS, MAPS, type MapName, type ServerLine } from "./haproxy-config.ts";
import { nestedRoutes } from "./nested-routes.ts";
import type { ProxyRoute, ProxyServer } from "./proxy.ts";

/**
 * A server is never deleted, because HAProxy 2.6 may still refer to it. It gets another address when it is free.
 *
 * - draining: its task drains, and it may still have connections.
 * - gone: the same for a task that the view does not have.
 */
export interface Server extends ServerLine {
  readonly state: "ready" | "draining" | "gone" | "free";
}

export interface Tables {
  readonly maps: Readonly<Record<MapName, Map<string, string>>>;
  /** The maps that a process of an earlier version does not have. They stay empty. */
  readonly absent: Set<MapName>;
  /** By backend and name. */
  readonly servers: Map<string, Map<string, Server>>;
}

export interface Routing {
  /** Checked ones. */
  readonly routes: readonly ProxyRoute[];
  readonly boundTo: readonly string[] | undefined;
  /** The hosts whose requests are redirected to HTTPS, unless their route has no TLS. */
  readonly secured: ReadonlySet<string>;
  readonly thumbprint: string | undefined;
}

const WEIGHT_MAX = 256;
const PRESENT = "1";

export function emptyTables(): Tables {
  const maps = Object.fromEntries(MAPS.map((name) => [name, new Map<string, string>()]));
  return { maps: maps as Tables["maps"], absent: new Set(), servers: new Map() };
}

/** The index of each service ID. */
export function indexesOf({ maps }: Tables): Map<string, number> {
  return new Map([...maps.services].map(([index, value]) => [value.split("|")[0] ?? "", +index]));
}

/** A removed service keeps its index until its requests have ended. Routes beyond the capacity are left out. */
export function desiredTables(routing: Routing, actual: Tables, capacity: number): Tables {
  const tables = emptyTables();
  for (const network of routing.boundTo?.filter(isNetwork) ?? ["0.0.0.0/0", "::/0"]) {
    tables.maps.addresses.set(network, PRESENT);
  }
  const indexes = indexesOf(actual);
  for (const [serviceID, index] of indexes) tables.maps.services.set(`${index}`, `${serviceID}|`);
  const routes = byIndex(routing.routes, indexes, capacity);
  const nested = nestedRoutes(routes);
  for (const [index, route] of routes) {
    tables.maps.services.set(`${index}`, `${route.serviceID}|${flagsOf(route, nested.has(index))}`);
    addRoute(tables, index, route, routing);
    for (const [key, value] of nested.get(index) ?? []) tables.maps.nested.set(key, value);
    for (const backend of BACKEND_KINDS.map((kind) => `${kind}${index}`)) {
      addServers(tables, backend, route, actual.servers.get(backend));
    }
  }
  for (const [backend, servers] of actual.servers) {
    if (!tables.servers.has(backend)) tables.servers.set(backend, withoutTasks(servers, []));
  }
  for (const name of actual.absent) {
    tables.absent.add(name);
    tables.maps[name].clear();
  }
  return tables;
}

function byIndex(
  routes: readonly ProxyRoute[],
  indexes: ReadonlyMap<string, number>,
  capacity: number,
): ReadonlyMap<number, ProxyRoute> {
  const taken = new Set(indexes.values());
  const placed = new Map<number, ProxyRoute>();
  let unused = 0;
  for (const route of routes) {
    while (taken.has(unused) || placed.has(unused)) unused++;
    const index = indexes.get(route.serviceID) ?? unused;
    if (index < capacity) placed.set(index, route);
  }
  return placed;
}

function flagsOf(route: ProxyRoute, hasNested: boolean): string {
  const isServed = route.servers.some(({ state, share }) => state === "live" && share > 0);
  const flags = [
    route.allow === undefined ? "" : FLAGS.allow,
    route.boundTo === undefined ? "" : FLAGS.bound,
    route.path !== undefined || hasNested ? FLAGS.paths : "",
    route.servers.some(({ slot }) => slot !== undefined) ? FLAGS.sticky : "",
    route.awaited === true && !isServed ? FLAGS.waiting : "",
  ];
  return flags.join("");
}

function addRoute({ maps }: Tables, index: number, route: ProxyRoute, routing: Routing): void {
  const keysOf = (networks: readonly string[] = []) =>
    networks.flatMap((network) => networkKeys(index, network));
  for (const key of keysOf(route.allow)) maps.allowed.set(key, PRESENT);
  for (const key of keysOf(route.boundTo)) maps.bound.set(key, PRESENT);
  const path = canonicalPath(route.path ?? "");
  for (const host of route.hosts) {
    const key = `${host}${path}/`;
    const isRedirected = route.tls !== "off" && routing.secured.has(host);
    if (!maps.routes.has(key)) maps.routes.set(key, `${index}${isRedirected ? "|redirect" : ""}`);
    if (route.tls === "auto" && routing.thumbprint !== undefined) {
      maps.challenges.set(host, routing.thumbprint);
    }
  }
}

function addServers(
  tables: Tables,
  backend: string,
  route: ProxyRoute,
  actual: ReadonlyMap<string, Server> = new Map(),
): void {
  const servers = withoutTasks(actual, route.servers);
  tables.servers.set(backend, servers);
  const used = [...actual].filter(([, { state }]) => state !== "free");
  const names = new Map(used.map(([name, server]) => [targetOf(server), name]));
  const free = [...actual].filter(([, { state }]) => state === "free").map(([name]) => name);
  const live = route.servers.filter(({ state }) => state === "live");
  const largest = live.reduce((most, { share }) => Math.max(most, share), 0);
  for (const task of live) {
    const { address, port, share } = task;
    const name = names.get(targetOf(task)) ?? free.shift() ?? `s${servers.size}`;
    names.set(targetOf(task), name);
    const weight = share === 0 ? 0 : Math.max(1, Math.round((share / largest) * WEIGHT_MAX));
    servers.set(name, { address, port, weight, state: "ready" });
    if (task.slot !== undefined) addCookie(tables, backend, name, route, task);
  }
}

/** A canary has a cookie of its own. After its promotion or removal, that cookie leads to the task of its slot. */
function addCookie(
  { maps }: Tables,
  backend: string,
  name: string,
  { serviceID, path = "/" }: ProxyRoute,
  { slot, canary }: ProxyServer,
): void {
  const ofCanary = cookieOf(`${serviceID}/${slot}/canary`);
  const own = canary === true ? ofCanary : cookieOf(`${serviceID}/${slot}`);
  maps.cookies.set(`${backend}/${name}`, `${own}|${path}`);
  if (canary === true || !maps.slots.has(`${own}/${backend}`))
    maps.slots.set(`${own}/${backend}`, name);
  if (!maps.slots.has(`${ofCanary}/${backend}`)) maps.slots.set(`${ofCanary}/${backend}`, name);
}

/** The servers as they are when none of them gets new requests. */
function withoutTasks(
  servers: ReadonlyMap<string, Server>,
  tasks: readonly ProxyServer[],
): Map<string, Server> {
  const known = new Set(tasks.map(({ address }) => address));
  const leaving = (server: Server): Server => {
    if (server.state === "free") return server;
    return { ...server, weight: 0, state: known.has(server.address) ? "draining" : "gone" };
  };
  return new Map([...servers].map(([name, server]) => [name, leaving(server)]));
}

export function targetOf({ address, port }: Pick<ServerLine, "address" | "port">): string {
  return `${address}:${port}`;
}

/** The same on every node, and different for each service. */
function cookieOf(slot: string): string {
  return createHash("sha256").update(slot).digest("hex").slice(0, 16);
}
