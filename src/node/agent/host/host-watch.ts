/** Checks this host at intervals, so that managers know the problems that `weft doctor` would find here. */

import type { Clock, Timer } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import { type HiddenRoute, hiddenRoutes } from "../../../shared/cluster/networks/hidden-routes.ts";
import type { HostProblem } from "../../../shared/cluster/objects/host-problem.ts";
import { servesSCTP } from "../../../shared/cluster/ports/target-ports.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { Engine } from "../../engine/engine.ts";
import type { FactsOf } from "../facts.ts";
import { diskProblems, firewallProblems, flowProblems, forwardingProblems } from "./host-checks.ts";
import type { HostProbes } from "./host-probes.ts";

export const HOST_CHECK_MS = 10_000;
/** Firewalls whose files have not changed are asked again after this time. */
const FIREWALL_CHECK_MS = 300_000;
/** A host may have very many routes, so they are read again only after this time. */
const ROUTE_CHECK_MS = 60_000;
/** Further hidden routes are not reported. */
const HIDDEN_ROUTES_MAX = 32;

export interface HostWatchComponents {
  readonly facts: FactsOf<"HostWatch">;
  readonly engine: Pick<Engine, "disks">;
  readonly probes: HostProbes;
  readonly clock: Clock;
  readonly log: Logger;
}

export class HostWatch {
  readonly #components: HostWatchComponents;
  #timer: Timer | undefined;
  #firewalls: { readonly at: number; readonly problems: readonly HostProblem[] } | undefined;
  #routes: { readonly at: number; readonly networks: readonly string[] } | undefined;
  /** The running Engine has had rules. Only this shows a flush before the next container starts. */
  #hadEngineRules = false;

  constructor(components: HostWatchComponents) {
    this.#components = components;
    components.facts.watch(["engineContact"], () => {
      this.#hadEngineRules = false;
    });
  }

  start(): void {
    const { clock, log } = this.#components;
    this.#timer = clock.timer("host checks", HOST_CHECK_MS, () => {
      void this.#check()
        .catch((error: unknown) => log.debug("the host cannot be checked", { error }))
        .then(() => this.#timer && this.start());
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #check(): Promise<void> {
    const { facts, engine, probes } = this.#components;
    const hidden = this.#hiddenRoutes();
    if (!sameValue(hidden, facts.now.hiddenRoutes)) facts.set("hiddenRoutes", hidden);
    const problems = [
      ...(await engine.disks()).flatMap(diskProblems),
      ...flowProblems(probes.connections()),
      ...(facts.now.engineDescription?.hostProblems ?? []),
      ...this.#forwardingProblems(),
      ...this.#sctpProblems(),
      ...(probes.runsProxy() ? await this.#firewallProblems() : []),
    ];
    if (this.#timer && !sameValue(problems, facts.now.hostProblems))
      facts.set("hostProblems", problems);
  }

  #hiddenRoutes(): readonly HiddenRoute[] {
    const { facts, probes, clock } = this.#components;
    const overlays = (facts.now.mesh?.networks ?? []).flatMap(({ kind, name, subnets }) =>
      kind === "ingress" ? [] : subnets.map((subnet) => ({ network: name, subnet })),
    );
    if (overlays.length === 0) return [];
    const at = clock.monotonic();
    if (this.#routes === undefined || at - this.#routes.at >= ROUTE_CHECK_MS)
      this.#routes = { at, networks: probes.routes() };
    return hiddenRoutes(overlays, this.#routes.networks).slice(0, HIDDEN_ROUTES_MAX);
  }

  #forwardingProblems(): readonly HostProblem[] {
    const { facts, probes } = this.#components;
    // An Engine that starts has only a part of its rules.
    if (facts.now.engineContact.state !== "answers") return [];
    const { drops, engineRules } = probes.forwarding();
    this.#hadEngineRules ||= engineRules === "present";
    const isLost = this.#hadEngineRules && engineRules === "none";
    return forwardingProblems({ drops, engineRules: isLost ? "flushed" : engineRules });
  }

  #sctpProblems(): readonly HostProblem[] {
    const { facts, probes } = this.#components;
    const isNeeded = facts.now.assigned.tasks.some(
      ({ task }) => isWanted(task) && servesSCTP(task),
    );
    return isNeeded && !probes.hasSCTP() ? [{ kind: "sctp" }] : [];
  }

  async #firewallProblems(): Promise<readonly HostProblem[]> {
    const { probes, clock } = this.#components;
    const at = clock.now();
    // A firewall writes its files first, and loads them some seconds later.
    const dueAt = Math.max(at - FIREWALL_CHECK_MS, probes.firewallsChangedAt() + 2 * HOST_CHECK_MS);
    if (this.#firewalls === undefined || this.#firewalls.at < dueAt) {
      this.#firewalls = { at, problems: firewallProblems(await probes.firewalls()) };
    }
    return this.#firewalls.problems;
  }
}
