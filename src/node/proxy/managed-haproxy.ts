/** The proxy's reconciler: brings certificates, users, ports and processes to a view, and reports their problems. */

import { isDeepStrictEqual } from "node:util";
import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { Serial } from "../../base/serial.ts";
import { hasIPv6 } from "../../kernel/routes/links.ts";
import type { FailingRoute } from "../../shared/cluster/objects/proxy-problem.ts";
import { linkJournal } from "./access-log.ts";
import { RouteLocks } from "./auth/route-locks.ts";
import { CertificateFiles } from "./certificate-files.ts";
import { checkedRoutes } from "./checked-routes.ts";
import type { Routing } from "./desired-tables.ts";
import { choosePorts } from "./free-ports.ts";
import type { Sockets } from "./haproxy-config.ts";
import { PresentedCertificates } from "./presented-certificates.ts";
import { makeDirectories, PROXY_DIRECTORY, removeProxy } from "./process-files.ts";
import { ProcessPool } from "./process-pool.ts";
import type { HttpProxy, ProxyProblem, ProxyView, RouteCounts } from "./proxy.ts";
import { SecuredHosts } from "./secured-hosts.ts";

export interface ManagedHAProxyInit {
  readonly clock: Clock;
  readonly log: Logger;
  /** See `SecuredHosts`. */
  readonly securedHostsFile: string;
  /** The directory of the proxy's files. */
  readonly directory?: string;
  /** The directories in which `haproxy` is looked for. */
  readonly searchPath?: readonly string[];
  /** The socket for the access log. */
  readonly journal?: string;
}

/** The pause before another try after a problem, such as a taken port or a failed start. */
const LOOK_AGAIN_MS = 2_000;
/** Only another view ends these problems. */
const LASTING = ["route", "certificate", "other-certificate", "no-keys"];

/** The state that the processes should have. */
interface Target {
  readonly sockets: Sockets;
  readonly certificates: CertificateFiles;
  /** Computes the routing again, because HAProxy may refuse a certificate. */
  readonly routing: () => Routing;
}

export class ManagedHAProxy implements HttpProxy {
  readonly #init: ManagedHAProxyInit;
  readonly #directory: string;
  readonly #secured: SecuredHosts;
  readonly #presented = new PresentedCertificates(() => void this.#reconcile());
  readonly #locks: RouteLocks;
  readonly #pool: ProcessPool;
  readonly #serial = new Serial();
  readonly #listeners = new Set<() => void>();
  #view: ProxyView = { ports: {}, routes: [] };
  #problems: readonly ProxyProblem[] = [];
  /** The certificates, while there is a route or a process. */
  #certificates: CertificateFiles | undefined;
  #nextPass: Promise<void> | undefined;
  #retry: Timer | undefined;
  #isStopped = false;

  constructor(init: ManagedHAProxyInit) {
    this.#init = init;
    this.#secured = new SecuredHosts(init.securedHostsFile, init.log);
    this.#directory = init.directory ?? PROXY_DIRECTORY;
    this.#locks = new RouteLocks(this.#directory, init.clock, init.log);
    this.#pool = new ProcessPool({
      ...init,
      directory: this.#directory,
      serial: this.#serial,
      routes: () => this.#view.routes,
      onClose: () => void this.#reconcile(),
    });
  }

  get problems(): readonly ProxyProblem[] {
    return this.#problems;
  }

  onProblems(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  apply(view: ProxyView): Promise<void> {
    this.#view = view;
    return this.#reconcile();
  }

  counts(): Promise<ReadonlyMap<string, RouteCounts>> {
    return this.#serial.run(() => this.#pool.counts());
  }

  failingRoutes(): Promise<readonly FailingRoute[]> {
    const { clock } = this.#init;
    return this.#serial.run(
      async () =>
        (await this.#pool.current?.failingRoutes(this.#view.routes, clock.monotonic())) ?? [],
    );
  }

  async checkProcess(): Promise<void> {
    const { log } = this.#init;
    await this.#serial.run(async () => await this.#pool.current?.checkListeners());
    const { current } = this.#pool;
    if (current?.isStalled) log.warn("HAProxy accepts no connections, and is replaced");
    else if (current?.isOutdated) log.info("HAProxy or one of its libraries has been updated");
    else return;
    await this.#reconcile();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#pool.stop();
    this.#presented.stop();
    this.#retry?.cancel();
    this.#locks.close();
  }

  async remove(): Promise<void> {
    await this.stop();
    await this.#secured.write([]);
    await removeProxy(this.#directory);
  }

  #reconcile(): Promise<void> {
    this.#nextPass ??= this.#serial.run(async () => {
      this.#nextPass = undefined;
      if (this.#isStopped) return;
      const problems: ProxyProblem[] = [];
      await this.#pass(this.#view, problems).catch((error: unknown) => {
        this.#init.log.debug("the proxy's pass failed", { error });
        problems.push({ kind: "failed", message: messageOf(error) });
      });
      this.#report(problems);
      this.#retry?.cancel();
      if (problems.some(({ kind }) => !LASTING.includes(kind))) {
        this.#retry = this.#init.clock.timer("proxy", LOOK_AGAIN_MS, () => void this.#reconcile());
      }
      this.#pool.followDrains();
    });
    return this.#nextPass;
  }

  /** One pass. Its steps add to `problems`, so an error keeps those that are already found. */
  async #pass(view: ProxyView, problems: ProxyProblem[]): Promise<void> {
    const { routes, problems: wrongRoutes } = checkedRoutes(view.routes);
    problems.push(...wrongRoutes);
    await this.#pool.adopt();
    if (routes.length === 0 && this.#pool.isEmpty) return await this.#removeFiles();
    await this.#serve(await this.#prepare({ ...view, routes }, problems), problems);
  }

  async #openFiles(): Promise<CertificateFiles> {
    makeDirectories(this.#directory);
    this.#certificates ??= await CertificateFiles.open(this.#directory);
    this.#pool.openCounts();
    return this.#certificates;
  }

  #removeFiles(): Promise<void> {
    this.#certificates = undefined;
    this.#locks.close();
    this.#pool.forgetCounts();
    return removeProxy(this.#directory);
  }

  /** Provides what the processes need from the host: users, the log's socket, certificates and ports. */
  async #prepare(view: ProxyView, problems: ProxyProblem[]): Promise<Target> {
    const { routes, source, boundTo, settings = {} } = view;
    const certificates = await this.#openFiles();
    const locks = await this.#locks.update(routes, view.userLists);
    problems.push(...locks.problems);
    if (settings.accessLog) problems.push(...linkJournal(this.#directory, this.#init.journal));
    if (view.tls !== undefined) certificates.update(view.tls);
    const keyless = await this.#secured.follow(certificates);
    const { ports, problems: leftOut } = await choosePorts(routes.length === 0 ? {} : view.ports, {
      own: this.#pool.ports,
      lacksKeys: keyless.length > 0,
    });
    problems.push(...leftOut);
    const hasDefault = routes.some(({ isDefault }) => isDefault);
    return {
      sockets: { ports, hasIPv6: hasIPv6(), source, settings, hasDefault },
      certificates,
      routing: () => ({
        routes,
        boundTo,
        settings,
        locks: locks.entries,
        secured: new Set(ports.https === undefined ? keyless : certificates.hosts),
        thumbprint: certificates.thumbprint,
      }),
    };
  }

  /** Brings the processes to the target, and checks which certificates they present. */
  async #serve(
    { sockets, certificates, routing }: Target,
    problems: ProxyProblem[],
  ): Promise<void> {
    const pool = this.#pool;
    try {
      if (Object.keys(sockets.ports).length === 0) await pool.current?.retire({});
      else problems.push(...(await pool.ensure(sockets, routing(), certificates)));
    } finally {
      // The running processes get the changes even if their successor does not start.
      await pool.update(routing, certificates);
      problems.push(...certificates.problems);
    }
    const port = pool.current?.shape.ports.https;
    if (port !== undefined)
      problems.push(...(await this.#presented.check(port, certificates.usable)));
  }

  #report(problems: readonly ProxyProblem[]): void {
    if (isDeepStrictEqual(problems, this.#problems)) return;
    const known = new Set(this.#problems.map((problem) => JSON.stringify(problem)));
    for (const problem of problems) {
      if (!known.has(JSON.stringify(problem)))
        this.#init.log.warn("the proxy has a problem", problem);
    }
    this.#problems = problems;
    for (const listener of this.#listeners) listener();
  }
}
