/**
 * Keeps the node's HTTP proxy at the mesh that the kernel has, so that it uses no task without a route. The node
 * confirms a revision when both have it, because managers then stop the tasks that drain.
 */

import { isDeepStrictEqual } from "node:util";
import { failHard } from "../../../base/assert.ts";
import { type Clock, type Timer, within } from "../../../base/clock.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { thisHost } from "../../../kernel/routes/this-host.ts";
import { closesPort } from "../../../shared/cluster/objects/proxy-problem.ts";
import type { ProxyProblem } from "../../../shared/cluster/objects.ts";
import type { RouteCounts } from "../../../shared/mesh/route-counts.ts";
import type { InterfaceAddresses } from "../../datapath/index.ts";
import type { HttpProxy, ProxyView } from "../../proxy/proxy.ts";
import type { AppliedMesh, FactsOf } from "../facts.ts";
import { reservedKeys } from "../keeper-link.ts";
import { LeavingVersions } from "./leaving-versions.ts";
import { NO_ROUTES, proxyView, routedServices, routesWithoutAddress } from "./proxy-view.ts";

/**
 * The time after which the node confirms a revision although its proxy hangs. A drain still waits for the proxy's
 * connections.
 */
export const PROXY_MS_MAX = 3_000;
/** The time for the proxy's counts. After it, metrics and the page go without them. */
const COUNTS_MS_MAX = 1_000;
/** The pauses before a look for failing routes. Requests to new tasks count from the first look on. */
const LOOK_MS = { afterChange: 1_000, steady: 10_000 } as const;
/** The number of problems, names and characters that the node reports, because its description has a size limit. */
const REPORTED_MAX = { problems: 32, hosts: 3, characters: 300 } as const;

export interface ProxyLinkComponents {
  readonly facts: FactsOf<"ProxyLink">;
  readonly proxy: HttpProxy;
  readonly clock: Clock;
  readonly log: Logger;
  readonly publishDefault: readonly string[];
}

export class ProxyLink {
  readonly #components: ProxyLinkComponents;
  readonly #loop: Reconciler;
  readonly #leaving: LeavingVersions;
  /** The proxy's last view. */
  #view: ProxyView | undefined;
  /** Resolves when the proxy has that view. */
  #applying = Promise.resolve();
  #withoutAddress: readonly ProxyProblem[] = [];
  readonly #unsubscribe: () => void;
  /** A service has had a route since this daemon started. Until then, the kernel alone decides about a revision. */
  #isInUse = false;
  #isStopped = false;
  #look: Timer | undefined;

  constructor(components: ProxyLinkComponents) {
    const { facts, proxy, clock, log } = components;
    this.#components = components;
    this.#loop = new Reconciler({
      pass: () => this.#pass(),
      onError: (error) => log.warn("the proxy does not get the routes", { error }),
      clock,
    });
    this.#leaving = new LeavingVersions(clock, () => this.#onChange());
    facts.watch(["applied", "certificates", "portResults", "description"], () => this.#onChange());
    this.#unsubscribe = proxy.onProblems(() => {
      this.#setProblems();
      this.#onChange();
    });
  }

  /** Stops following the mesh. The proxy keeps serving. */
  async stop(): Promise<void> {
    await this.#end();
    await this.#components.proxy.stop();
  }

  /** Ends the proxy, when the node leaves the cluster. */
  async remove(): Promise<void> {
    await this.#end();
    await this.#components.proxy.remove().catch((error: unknown) => {
      this.#components.log.warn("the proxy is not removed", { error });
    });
  }

  /** The proxy's counts, by service ID. Undefined if the node has no route, or its proxy does not answer. */
  async counts(): Promise<ReadonlyMap<string, RouteCounts> | undefined> {
    const { proxy, clock, log } = this.#components;
    if ((this.#view ?? NO_ROUTES) === NO_ROUTES) return undefined;
    const counts = proxy.counts().catch((error: unknown) => {
      log.debug("the proxy's counts cannot be read", { error });
      return undefined;
    });
    return (await within(clock, COUNTS_MS_MAX, counts)) ? counts : undefined;
  }

  idle(): Promise<void> {
    return this.#loop.idle();
  }

  #end(): Promise<void> {
    this.#isStopped = true;
    this.#unsubscribe();
    this.#look?.cancel();
    this.#leaving.stop();
    return this.#loop.stop();
  }

  #onChange(): void {
    const { facts, proxy } = this.#components;
    const { applied } = facts.now;
    if (applied === undefined || this.#isStopped) return;
    this.#isInUse ||= routedServices(applied.view).length > 0;
    if (this.#isInUse) return this.#loop.markDirty();
    // The last daemon may have left a proxy.
    if (this.#view === undefined) void proxy.apply(NO_ROUTES).catch(failHard);
    this.#view = NO_ROUTES;
    facts.set("confirmed", applied);
  }

  async #pass(): Promise<void> {
    const { facts, proxy, clock, publishDefault } = this.#components;
    const { applied, certificates, portResults } = facts.now;
    if (applied === undefined) return;
    const { taskIDs: leaving, confirmable } = this.#leaving.follow(applied);
    const known = {
      applied,
      leaving,
      certificates,
      publishDefault,
      reservedPorts: reservedKeys(portResults),
      interfaces: this.#interfacesFor(applied),
    };
    const view = proxyView(known);
    this.#withoutAddress = routesWithoutAddress(known);
    if (!isDeepStrictEqual(view, this.#view)) {
      this.#view = view;
      this.#applying = proxy.apply(view).then(() => this.#setPorts(Object.values(view.ports)));
      await within(clock, PROXY_MS_MAX, this.#applying);
      this.#lookIn(LOOK_MS.afterChange);
    }
    const { http } = view.ports;
    const answers = () =>
      http !== undefined && !proxy.problems.some((one) => closesPort(one, http));
    this.#applying
      .then(() => facts.set("proxyCertificates", answers() ? certificates : undefined))
      .catch(failHard);
    this.#setProblems();
    facts.set("confirmed", confirmable);
  }

  #lookIn(delayMs: number): void {
    const { clock, log, proxy } = this.#components;
    this.#look?.cancel();
    if (this.#isStopped) return;
    this.#look = clock.timer("failing routes", delayMs, () => {
      if (this.#view !== NO_ROUTES) this.#lookIn(LOOK_MS.steady);
      this.#setFailingRoutes().catch((error: unknown) => {
        log.debug("the proxy's counts cannot be read", { error });
      });
      proxy.checkProcess().catch((error: unknown) => {
        log.debug("the proxy's process cannot be checked", { error });
      });
    });
  }

  async #setFailingRoutes(): Promise<void> {
    const { facts, proxy } = this.#components;
    const found = (await proxy.failingRoutes()).slice(0, REPORTED_MAX.problems);
    if (!isDeepStrictEqual(found, facts.now.failingRoutes)) facts.set("failingRoutes", found);
  }

  /**
   * The addresses of the host's interfaces. They are read only if a route names an interface, because the kernel lists all
   * links for that.
   */
  #interfacesFor({ view }: AppliedMesh): InterfaceAddresses {
    const { publishDefault } = this.#components;
    const isNamed = routedServices(view).some(({ http }) =>
      (http.boundTo ?? publishDefault).some(isLinkName),
    );
    return new Map(
      (isNamed ? thisHost.links() : []).map(({ name, addresses }) => [
        name,
        addresses.map(({ address }) => withoutPrefixLength(address)),
      ]),
    );
  }

  #setPorts(ports: readonly number[]): void {
    const { facts } = this.#components;
    if (!isDeepStrictEqual(ports, facts.now.proxyPorts)) facts.set("proxyPorts", ports);
  }

  #setProblems(): void {
    const { facts, proxy } = this.#components;
    const all = [...proxy.problems, ...this.#withoutAddress];
    const problems = all.slice(0, REPORTED_MAX.problems).map(shortened);
    if (!isDeepStrictEqual(problems, facts.now.proxyProblems)) facts.set("proxyProblems", problems);
  }
}

function shortened(problem: ProxyProblem): ProxyProblem {
  if (!("message" in problem)) return problem;
  const message = problem.message.slice(0, REPORTED_MAX.characters);
  if (!("hosts" in problem)) return { ...problem, message };
  return { ...problem, message, hosts: problem.hosts.slice(0, REPORTED_MAX.hosts) };
}
