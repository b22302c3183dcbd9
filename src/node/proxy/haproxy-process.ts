/** One running HAProxy: brings its tables and certificates to the desired state, and finishes its drains. */

import type { Clock } from "../../base/clock.ts";
import type { FailingRoute } from "../../shared/cluster/objects/proxy-problem.ts";
import { AcceptWatch } from "./accept-watch.ts";
import type { CertificateFiles } from "./certificate-files.ts";
import {
  desiredTables,
  indexesOf,
  type Routing,
  type Server,
  type Tables,
} from "./desired-tables.ts";
import { kindsWithout, mapFile } from "./haproxy-tables.ts";
import { LoadedCertificates } from "./loaded-certificates.ts";
import { DECRYPTING } from "./pass-through.ts";
import {
  endProcess,
  hasReplacedCode,
  killProcess,
  type Shape,
  shapeOf,
  socketOf,
} from "./process-files.ts";
import { type ProxyPorts, type ProxyRoute, routeID } from "./proxy.ts";
import { type Outcomes, type RawCounts, readCounts } from "./route-counts.ts";
import { RouteFailures } from "./route-failures.ts";
import { RuntimeAPI } from "./runtime-api.ts";
import {
  countOpenFrontends,
  type Row,
  readActivity,
  readInfo,
  readStatistics,
  readTables,
} from "./runtime-queries.ts";
import { tableCommands } from "./table-commands.ts";
import { resetConnectionsTo } from "./task-connections.ts";

/** The time after which the connections to a task that the view does not have are reset. Its node may be dead. */
const RESET_AFTER_MS = 4_000;
/** The time after which the requests that are still there are ended. Some kernels cannot reset connections. */
const END_AFTER_MS = 10_000;

export interface ProcessInit {
  readonly directory: string;
  readonly clock: Clock;
  /** The connection to the process has ended. */
  readonly onClose: () => void;
}

export class HAProxyProcess {
  readonly number: number;
  readonly shape: Shape;
  readonly #api: RuntimeAPI;
  readonly #init: ProcessInit;
  readonly #failures = new RouteFailures();
  readonly #accepts = new AcceptWatch();
  /** The result of the last look. It spares an idle proxy the statistics of all backends. */
  #looked:
    | { activity: string; routes: readonly ProxyRoute[]; counts: Map<string, Outcomes> }
    | undefined;
  /** The process' tables. They and the certificates are read again after a failure. */
  #tables: Tables | undefined;
  #certificates: LoadedCertificates | undefined;
  /** The indexes of services without a route. */
  #removed: readonly number[] = [];
  /** The servers whose tasks the view does not have, by `backend/server`. */
  #gone = new Map<string, { readonly since: number; readonly isReset: boolean }>();
  #isRetired = false;
  #isStalled = false;

  /** Connects to a running process. Undefined if it has ended. */
  static async connect(number: number, init: ProcessInit): Promise<HAProxyProcess | undefined> {
    const onFrozen = () => killProcess(init.directory, number);
    const api = await RuntimeAPI.open(socketOf(init.directory, number), { ...init, onFrozen });
    if (api === undefined) return undefined;
    const shape = shapeOf((await readInfo(api)).get("description") ?? "");
    const haproxy = new HAProxyProcess(number, shape, api, init);
    haproxy.#isRetired = (await countOpenFrontends(api)) < Object.keys(shape.ports).length;
    return haproxy;
  }

  private constructor(number: number, shape: Shape, api: RuntimeAPI, init: ProcessInit) {
    this.number = number;
    this.shape = shape;
    this.#api = api;
    this.#init = init;
  }

  get isConnected(): boolean {
    return this.#api.isOpen;
  }

  /** Whether the process is retired. It then accepts no connection, serves those that it has, and gets all changes. */
  get isRetired(): boolean {
    return this.#isRetired;
  }

  /** Whether `checkListeners` has found that it accepts no connections. */
  get isStalled(): boolean {
    return this.#isStalled;
  }

  async checkListeners(): Promise<void> {
    this.#isStalled = await this.#accepts.isStalled(this.#api, this.shape.ports);
  }

  /** Whether a package has replaced its program or one of its libraries. */
  get isOutdated(): boolean {
    return hasReplacedCode(this.#init.directory, this.number);
  }

  /** Whether a service without a route still has an index. */
  get hasRemoved(): boolean {
    return this.#removed.length > 0;
  }

  /** Whether each route can have an index, beside the services that have one. */
  async hasRoomFor({ routes }: Routing): Promise<boolean> {
    const indexes = indexesOf(await this.#knownTables());
    const added = routes.filter((route) => !indexes.has(routeID(route)));
    return indexes.size + added.length <= this.shape.capacity;
  }

  async update(routingOf: () => Routing, files: CertificateFiles): Promise<void> {
    const { directory } = this.#init;
    const actual = await this.#knownTables();
    let loaded = this.#certificates;
    if (this.shape.ports.https !== undefined) {
      loaded ??= await LoadedCertificates.read(this.#api, directory);
    }
    this.#tables = this.#certificates = undefined;
    await loaded?.addMissing(files);
    // The redirects depend on the certificates that HAProxy has accepted.
    const routing = routingOf();
    const desired = desiredTables(routing, actual, this.shape.capacity);
    for (const command of tableCommands(directory, actual, desired)) await this.#api.run(command);
    await loaded?.keepOnly(files.usable);
    const indexes = indexesOf(desired);
    for (const route of routing.routes) indexes.delete(routeID(route));
    this.#removed = [...indexes.values()];
    this.#tables = desired;
    this.#certificates = loaded;
  }

  async #knownTables(): Promise<Tables> {
    this.#tables ??= await readTables(this.#api, this.#init.directory);
    return this.#tables;
  }

  /** Closes the connections of servers without requests. Resolves with whether a server is left that has some. */
  async finishDrains(): Promise<boolean> {
    const left = new Map<string, Server>();
    for (const [backend, servers] of this.#tables?.servers ?? []) {
      if (![...servers.values()].some(isLeaving)) continue;
      for (const row of await readStatistics(this.#api, backend)) {
        const name = row("svname");
        const server = servers.get(name);
        if (server === undefined || !isLeaving(server)) continue;
        if (await this.#closeIdle(`${backend}/${name}`, row))
          left.set(`${backend}/${name}`, server);
        else servers.set(name, { ...server, state: "free" });
      }
    }
    await this.#endOverdue(left);
    return left.size > 0;
  }

  /** Closes a server's idle connections. Resolves with whether it had requests or connections. */
  async #closeIdle(path: string, row: Row): Promise<boolean> {
    const idle = Number(row("idle_conn_cur")) + Number(row("safe_conn_cur"));
    if (idle > 0) {
      // HAProxy closes idle connections only when maintenance begins. The server's weight is 0.
      await this.#api.run({ line: `set server ${path} state ready` });
      await this.#api.run({ line: `set server ${path} state maint` });
    }
    return idle + Number(row("scur")) + Number(row("used_conn_cur")) > 0;
  }

  async #endOverdue(servers: ReadonlyMap<string, Server>): Promise<void> {
    const now = this.#init.clock.monotonic();
    const before = this.#gone;
    const stuck: Server[] = [];
    this.#gone = new Map();
    for (const [path, server] of servers) {
      if (server.state !== "gone") continue;
      const { since = now, isReset = false } = before.get(path) ?? {};
      const isDue = now - since >= RESET_AFTER_MS;
      this.#gone.set(path, { since, isReset: isDue });
      if (isDue && !isReset) stuck.push(server);
      else if (now - since >= END_AFTER_MS) {
        await this.#api.run({ line: `shutdown sessions server ${path}` });
      }
    }
    if (stuck.length > 0) await resetConnectionsTo(stuck);
  }

  /** Frees the indexes of removed services without requests. `count` reads their last counts before. */
  async freeIndexes(count: () => Promise<void>): Promise<void> {
    const tables = this.#tables;
    if (tables === undefined) return;
    const unused = new Set<number>();
    for (const index of this.#removed) {
      const rows: Row[] = [];
      for (const kind of kindsWithout(tables.absent))
        rows.push(...(await readStatistics(this.#api, kind + index)));
      if (rows.every((row) => row("scur") === "0")) unused.add(index);
    }
    if (unused.size > 0) await count();
    for (const index of unused) {
      await this.#api.run({
        line: `del map ${mapFile(this.#init.directory, "services")} ${index}`,
      });
      tables.maps.services.delete(`${index}`);
    }
    this.#removed = this.#removed.filter((index) => !unused.has(index));
  }

  async failingRoutes(
    routes: readonly ProxyRoute[],
    now: number,
  ): Promise<readonly FailingRoute[]> {
    const activity = await readActivity(this.#api);
    if (activity !== this.#looked?.activity || routes !== this.#looked.routes) {
      const counts = new Map((await this.counts()).map((one) => [one.routeID, one.outcomes]));
      this.#looked = { activity, routes, counts };
    }
    return this.#failures.look(routes, this.#looked.counts, now);
  }

  async counts(): Promise<readonly RawCounts[]> {
    return this.#tables === undefined ? [] : await readCounts(this.#api, indexesOf(this.#tables));
  }

  /**
   * Lets the process accept no more connections. Unlike a soft stop, this keeps the runtime API. HTTP/2 clients get
   * GOAWAY, others `Connection: close`. `passedOn` are the ports that its successor shares.
   */
  async retire(passedOn: ProxyPorts): Promise<void> {
    if (this.#isRetired) return;
    for (const [scheme, port] of Object.entries(this.shape.ports)) {
      // A shutdown leaves the socket open. Only this stops the listening, in all processes that share it.
      const isGivenUp = !Object.values(passedOn).includes(port);
      if (isGivenUp) await this.#api.ask(`disable frontend ${scheme}`);
      await this.#api.ask(`shutdown frontend ${scheme}`);
    }
    await this.#api.ask(`shutdown frontend ${DECRYPTING}`);
    this.#isRetired = true;
  }

  /** Whether it has no client, or no service. */
  async isUnused(): Promise<boolean> {
    if (this.#tables?.maps.services.size === 0) return true;
    return (await readInfo(this.#api)).get("CurrConns") === "0";
  }

  /** Closes the connection to the process, which keeps running. */
  disconnect(): void {
    this.#api.close();
  }

  async end(): Promise<void> {
    await endProcess(this.#init.directory, this.number);
    this.#api.close();
  }
}

function isLeaving({ state }: Server): boolean {
  return state === "draining" || state === "gone";
}
