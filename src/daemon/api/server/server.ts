/**
 * The API server. The table in routes.ts lists the paths that Weft answers or merges. All other requests, including
 * upgraded connections, are forwarded to the local Engine, unless a manager relays them to a task (relay/).
 */

import { once } from "node:events";
import type {
  IncomingMessage,
  RequestListener,
  Server,
  ServerOptions,
  ServerResponse,
} from "node:http";
import type { Duplex } from "node:stream";
import { AssertionFault, failHard } from "../../../base/assert.ts";
import { type Clock, systemClock, within } from "../../../base/clock.ts";
import {
  ForbiddenError,
  NotFoundError,
  UnavailableError,
  WeftError,
} from "../../../base/errors.ts";
import type { Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import type { IsEngineStopped } from "../../../base/net/engine-socket.ts";
import { createServer } from "../../../base/net/node-http.ts";
import { TLS_POLICY } from "../../../base/net/tls-policy.ts";
import { acceptTogether } from "../../../kernel/system/accept-together.ts";
import { logChanges } from "../changes/change-log.ts";
import { namingChanges } from "../changes/changed-object.ts";
import { discoveryServer } from "../discovery/discovery-server.ts";
import { EngineProxy } from "../engine/engine-proxy.ts";
import { checkClientVersion, EngineVersionCache } from "../engine/engine-version.ts";
import { ImageLookups } from "../engine/image-lookups.ts";
import { ImagePorts } from "../engine/image-ports.ts";
import { NetworkIdentities } from "../engine/network-identities.ts";
import { Http2Sessions } from "../http2/http2-sessions.ts";
import { ALPN_PROTOCOLS } from "../http2/protocol-choice.ts";
import { TaskRelay } from "../relay/task-relay.ts";
import { TaskServer } from "../relay/task-server.ts";
import type { NodeBackend } from "../request/backend.ts";
import type { ApiContext, ApiRoute } from "../request/call.ts";
import { MAX_HEADER_BYTES, sendError, sendJson } from "../request/http.ts";
import { API_ROUTES, isClusterPath, isPassedThrough } from "../routes.ts";
import { ClusterEvents } from "../system/cluster-events.ts";
import { parseListenHost } from "./address.ts";
import { ChangesInProgress } from "./changes-in-progress.ts";
import { withEngineSwarmAsCause } from "./engine-swarm.ts";
import { answerByLeader, isFromManager, refuseForwarded } from "./leader.ts";
import { listenForMounts, listenTcp, listenUnix } from "./listeners.ts";
import { withOwnCause } from "./outdated.ts";
import { noteRefusedTask } from "./refused-tasks.ts";
import { type RouteMatch, Router, unversioned } from "./router.ts";
import { isForWorkers } from "./worker-view.ts";

/** The time after which an idle connection is closed. Docker's Engine never closes one. */
const KEEP_ALIVE_TIMEOUT_MS = 10 * 60_000;
/** The time that a stopping server waits for requests in progress. */
const ANSWERED_MS_MAX = 500;
/** The additional time for changes. During a change of the leader, a commit may have to be repeated. */
const CHANGED_MS_MAX = 5_000;

/** Requests on more connections than this are refused with 503. */
const CONNECTIONS_MAX = 10_000;

/** The content of PEM files. */
export interface TlsFiles {
  /** The CA that clients' certificates are checked against. */
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface ApiServerInit {
  /** As `unix:///run/weft.sock`, `tcp://address:port`. */
  readonly hosts: readonly string[];
  /** The path of the socket for proxies and monitors. */
  readonly discoverySocket?: string;
  /** TCP needs them. */
  readonly tls?: TlsFiles;
  /** The local Engine, as `unix:///var/run/docker.sock`. */
  readonly dockerHost: string;
  readonly isEngineStopped?: IsEngineStopped | undefined;
  readonly backend: NodeBackend;
  readonly clock: Clock;
  readonly log: Logger;
  /** Weft's own version. */
  readonly version: string;
  readonly connectionsMax?: number;
}

export class ApiServer implements Startable {
  readonly #init: ApiServerInit;
  readonly #log: Logger;
  readonly #engine: EngineProxy;
  readonly #engineVersion: EngineVersionCache;
  readonly #context: ApiContext;
  readonly #relay: TaskRelay;
  readonly #tasks: TaskServer;
  readonly #http2: Http2Sessions;
  readonly #router = new Router(API_ROUTES.map(namingChanges));
  readonly #servers: Server[] = [];
  #connections = 0;
  /** HTTP servers for other nodes, by role. They do not listen: their connections arrive on the managers' port. */
  readonly #relayed = new Map<"manager" | "member", Server>();
  /** The connections of clients and other nodes. A `Server` neither awaits nor closes all of these. */
  readonly #adopted = new Set<Duplex>();
  readonly #ofWorkers = new WeakSet<Duplex>();
  readonly #changes = new ChangesInProgress();
  #isStopping = false;

  constructor(init: ApiServerInit) {
    this.#init = init;
    this.#log = init.log.child("api");
    this.#engine = new EngineProxy(init.dockerHost, this.#log, init.isEngineStopped);
    this.#engineVersion = new EngineVersionCache(this.#engine, init.clock);
    this.#context = {
      backend: init.backend,
      engine: this.#engine,
      images: new ImagePorts(this.#engine),
      networkIdentities: new NetworkIdentities(this.#engine),
      lookups: new ImageLookups(init.clock),
      events: new ClusterEvents(init.backend, init.clock),
      clock: init.clock,
      log: this.#log,
    };
    this.#relay = new TaskRelay(this.#context);
    this.#tasks = new TaskServer(this.#context, this.#engineVersion);
    this.#http2 = new Http2Sessions({
      connectToEngine: () => this.#engine.connect(),
      count: (connection) => this.#count(connection),
      log: this.#log,
    });
  }

  async start(): Promise<void> {
    this.#context.events.follow();
    try {
      for (const host of this.#init.hosts) await this.#listen(host);
      const { discoverySocket } = this.#init;
      if (discoverySocket !== undefined) await this.#listenForDiscovery(discoverySocket);
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  /** Answers the requests on a connection that another node has opened for its clients. Members may only read. */
  adopt(connection: Duplex, from: "manager" | "member"): void {
    let server = this.#relayed.get(from);
    if (server === undefined) {
      // Upgraded connections go to this host's Engine, which other nodes must not reach.
      const options = { ...this.#serverOptions(), shouldUpgradeCallback: () => false };
      const isForManagers = (request: IncomingMessage) => this.#isAnsweredHere(request);
      server = this.#wire(createServer(options), from === "manager" ? isForManagers : isForWorkers);
      this.#relayed.set(from, server);
    }
    if (from === "member") this.#ofWorkers.add(connection);
    // A stopping server must not cut a connection whose request it has yet to refuse. The managers' port closes it.
    if (!this.#isStopping) this.#adopt(connection);
    server.emit("connection", connection);
  }

  /** Answers a manager's requests for the container of one of this node's tasks. */
  serveTask(connection: Duplex, containerID: string): void {
    this.#tasks.serve(connection, containerID);
  }

  #adopt(connection: Duplex): void {
    this.#adopted.add(connection);
    connection.once("close", () => this.#adopted.delete(connection));
  }

  /** Waits for changes in progress. Other requests get only ANSWERED_MS_MAX, because some are endless streams. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#http2.close();
    const servers = this.#servers.splice(0);
    const closing = servers.map((server) => {
      const closed = new Promise<void>((resolve) => server.close(() => resolve()));
      server.closeIdleConnections();
      return closed;
    });
    const adopted = [...this.#adopted].map((connection) => once(connection, "close"));
    const answered = Promise.allSettled([...closing, ...adopted]);
    await within(systemClock, ANSWERED_MS_MAX, answered);
    await within(systemClock, CHANGED_MS_MAX, this.#changes.answered());
    for (const connection of this.#adopted) connection.destroy();
    this.#context.events.stop();
    this.#tasks.stop();
    this.#relay.stop();
    this.#engine.close();
    for (const server of servers) server.closeAllConnections();
    await Promise.all(closing);
  }

  async #listen(host: string): Promise<void> {
    const { tls } = this.#init;
    const address = parseListenHost(host, tls !== undefined);
    const server =
      tls === undefined || address.kind === "unix" ? this.#httpServer() : this.#tlsServer(tls);
    this.#servers.push(server);
    logChanges(server, this.#init.log.child("changes"), this.#init.clock);
    server.on("connection", (connection: Duplex) => this.#adopt(connection));
    if (address.kind === "unix") await listenUnix(server, address.path, this.#log);
    else await listenTcp(server, address);
    acceptTogether(server);
    this.#log.info("the API listens", { host });
  }

  async #listenForDiscovery(path: string): Promise<void> {
    const server = discoveryServer((request, response) => void this.#handle(request, response));
    this.#servers.push(server);
    // `docker run -v` makes a directory at a missing path. That must not keep the node from starting.
    await listenForMounts(server, path).catch((error: unknown) => {
      this.#log.error("the discovery socket does not answer", { error });
    });
  }

  #httpServer(): Server {
    return this.#wire(this.#http2.acceptAt(createServer(this.#serverOptions())));
  }

  #tlsServer(tls: NonNullable<ApiServerInit["tls"]>): Server {
    // Loaded on demand, because a static import would load what base/net/node-http.ts avoids.
    const server = process.getBuiltinModule("node:https").createServer({
      ...this.#serverOptions(),
      ...tls,
      requestCert: true,
      rejectUnauthorized: true,
      ...TLS_POLICY,
      ALPNProtocols: [...ALPN_PROTOCOLS],
    });
    return this.#wire(this.#http2.acceptAt(server));
  }

  #serverOptions(): ServerOptions {
    return {
      maxHeaderSize: MAX_HEADER_BYTES,
      // No time limit: an image may load and a log may be followed for hours.
      requestTimeout: 0,
      keepAliveTimeout: KEEP_ALIVE_TIMEOUT_MS,
      shouldUpgradeCallback: (request) => isPassedThrough(unversioned(request.url ?? "/").path),
    };
  }

  #wire(server: Server, isAllowed: (request: IncomingMessage) => boolean = () => true): Server {
    const listener: RequestListener = (request, response) => {
      if (isAllowed(request)) void this.#handle(request, response);
      else sendError(response, new ForbiddenError("only a manager can ask this"));
    };
    server.on("request", listener);
    // Node.js would answer "100 Continue" to every request. The handler or the Engine decides instead.
    server.on("checkContinue", listener);
    server.on("connection", (connection: Duplex) => this.#count(connection));
    server.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      if (!this.#relay.splice(request, socket, head)) this.#engine.splice(request, socket, head);
    });
    return server;
  }

  #count(connection: Duplex): void {
    this.#connections += 1;
    connection.once("close", () => {
      this.#connections -= 1;
    });
  }

  /** Whether the request has a route or a path of the cluster. All others go straight to this host's Engine. */
  #isAnsweredHere({ method = "", url = "/" }: IncomingMessage): boolean {
    const { path } = unversioned(url);
    return isClusterPath(path) || this.#router.match(method, path) !== undefined;
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = request.url ?? "/";
    const { connectionsMax = CONNECTIONS_MAX } = this.#init;
    if (this.#connections > connectionsMax) {
      response.setHeader("Connection", "close");
      sendError(
        response,
        new UnavailableError(`the API has more than ${connectionsMax} connections`),
      );
      return;
    }
    if (await this.#relay.answer(request, response)) return;
    const { path } = unversioned(url);
    const match = this.#router.match(request.method ?? "", path);
    if (match !== undefined) await this.#answer(match, url, request, response);
    else if (isClusterPath(path)) sendError(response, new NotFoundError("page not found"));
    else await this.#engine.forward(request, response, url);
  }

  async #answer(
    { route, params }: RouteMatch<ApiRoute>,
    url: string,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    if (this.#isStopping && isFromManager({ request })) return refuseForwarded(response);
    this.#changes.note(request, response);
    const gone = new AbortController();
    response.once("close", () => gone.abort());
    this.#context.events.follow();
    try {
      await this.#checkVersion(url, request, response);
      const answer = await answerByLeader(route, {
        context: this.#context,
        params,
        query: new URL(url, "http://weft").searchParams,
        url,
        request,
        response,
        isFromWorker: this.#ofWorkers.has(request.socket),
        signal: gone.signal,
      });
      if (answer !== undefined) sendJson(response, answer.status, answer.body);
    } catch (error) {
      // A broken invariant is thrown outside all promises, so that it ends the process.
      if (error instanceof AssertionFault) return void setImmediate(() => failHard(error));
      if (gone.signal.aborted) return;
      this.#logFailure(route, error);
      noteRefusedTask(this.#context, request, error);
      const refusal = await withEngineSwarmAsCause(error, this.#context);
      if (response.headersSent) response.destroy();
      else sendError(response, withOwnCause(refusal, this.#context.backend.status()));
    }
  }

  #logFailure({ method, path }: ApiRoute, error: unknown): void {
    if (error instanceof WeftError) this.#log.debug("refused", { method, path, error });
    else this.#log.error("a request failed", { method, path, error });
  }

  async #checkVersion(
    url: string,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const engine = await this.#engineVersion.current();
    response.setHeader("Server", `Weft/${this.#init.version} (linux)`);
    response.setHeader("Ostype", "linux");
    const { advertised } = this.#engineVersion;
    if (advertised !== undefined) response.setHeader("Api-Version", advertised);
    // The other manager has checked the version with its own Engine, which may be newer or older.
    if (isFromManager({ request })) return;
    const { version } = unversioned(url);
    if (version !== undefined && engine !== undefined) checkClientVersion(version, engine);
  }
}
