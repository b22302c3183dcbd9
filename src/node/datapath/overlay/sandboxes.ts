/**
 * Writes the virtual IPs of this node's containers into their network namespaces. Each container gets only the services
 * of its own networks, and only changes are written. A starting container gets its rules as soon as its namespace
 * exists, which is before its program runs.
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { commit } from "../../../kernel/nft/commit.ts";
import { decodeTable } from "../../../kernel/nft/decode.ts";
import type { NftTransaction } from "../../../kernel/nft/transaction.ts";
import type { Drift } from "../plan/drifts.ts";
import { driftsOf } from "../plan/drifts.ts";
import { verdictInContainer } from "../plan/udp-verdict.ts";
import type { SandboxAccess } from "./sandbox-access.ts";
import {
  type ActualRules,
  type ChangedFlows,
  endpointsOf,
  type LiveEndpoints,
  NO_RULES,
  udpReviewOf,
} from "./sandbox-flows.ts";
import {
  type AppliedRules,
  planSandbox,
  planSandboxSince,
  type SandboxPlan,
} from "./sandbox-plan.ts";
import { awaitedOf, reachedOf, SANDBOX_TABLE } from "./sandbox-rules.ts";
import type { VirtualIP } from "./virtual-ips.ts";

/** Number of namespaces that are changed at the same time. */
const AT_ONCE_MAX = 8;
/** Number of namespaces that one audit reads, beginning with those that have waited longest. */
const AUDITED_AT_ONCE_MAX = 4;
/** A namespace that was read within this time is not read again. */
const AUDIT_MS = 30_000;

export interface SandboxesComponents {
  readonly access: SandboxAccess;
  readonly clock: Clock;
  readonly log: Logger;
  /** Whether packets of clients that wait for a task can be kept. */
  readonly keepsUnanswered: boolean;
}

/** The desired and the known state of one namespace. */
interface Sandbox {
  readonly path: string;
  wanted: readonly VirtualIP[];
  /** Undefined when the state must be read back. */
  actual: AppliedRules | undefined;
  /** The virtual IPs that all UDP flows agree with. Undefined before the first change. */
  reviewed: readonly VirtualIP[] | undefined;
  /** Whether the namespace was missing at first. Then it has nothing of Weft's yet. */
  isNew: boolean;
  readAt: number;
  /** The error of the last change, if it failed. */
  problem?: string | undefined;
  /** Exists while a virtual IP has no task and the next one is starting. */
  unanswered: ReturnType<SandboxAccess["unanswered"]> | undefined;
  turn: Promise<unknown>;
  /** Exists until the namespace does. */
  wait: Timer | undefined;
}

export class Sandboxes {
  readonly #components: SandboxesComponents;
  readonly #sandboxes = new Map<string, Sandbox>();
  #free = AT_ONCE_MAX;
  readonly #waiting: (() => void)[] = [];
  #onProblems: () => void = () => {};

  constructor(components: SandboxesComponents) {
    this.#components = components;
  }

  /** One sentence about the containers that lack their rules, or none. */
  get problems(): readonly string[] {
    const reasons = [...this.#sandboxes.values()].flatMap(({ problem }) => problem ?? []);
    if (reasons.length === 0) return [];
    const subject = reasons.length === 1 ? "container reaches" : "containers reach";
    return [`${reasons.length} ${subject} no virtual IP: ${reasons[0]}`];
  }

  /** Calls back when changes of a container begin or cease to fail. That also happens outside of `apply`. */
  watchProblems(onChange: () => void): void {
    this.#onProblems = onChange;
  }

  /** Resolves when all existing namespaces have their rules. A failure in one is among `problems`, and delays no other. */
  async apply(wanted: ReadonlyMap<string, readonly VirtualIP[]>): Promise<void> {
    for (const [path, sandbox] of this.#sandboxes) {
      if (!wanted.has(path)) this.#drop(sandbox);
    }
    const changes: Promise<unknown>[] = [];
    for (const [path, virtualIPs] of wanted) {
      const sandbox = this.#sandboxes.get(path) ?? this.#add(path, virtualIPs);
      sandbox.wanted = virtualIPs;
      if (sandbox.actual?.virtualIPs === virtualIPs || sandbox.wait !== undefined) continue;
      changes.push(this.#apply(sandbox));
    }
    await Promise.all(changes);
  }

  /** Reads some namespaces back and repairs differences. */
  async audit(): Promise<Drift[]> {
    const now = this.#components.clock.monotonic();
    const due = [...this.#sandboxes.values()]
      .filter(({ wait, readAt }) => wait === undefined && now - readAt >= AUDIT_MS)
      .sort((a, b) => a.readAt - b.readAt)
      .slice(0, AUDITED_AT_ONCE_MAX);
    const found = await Promise.all(due.map((sandbox) => this.#audit(sandbox)));
    return found.flat();
  }

  /** Stops waiting for namespaces. Their rules stay. */
  async stop(): Promise<void> {
    const sandboxes = [...this.#sandboxes.values()];
    for (const sandbox of sandboxes) this.#drop(sandbox);
    await Promise.all(sandboxes.map(({ turn }) => turn));
  }

  #add(path: string, wanted: readonly VirtualIP[]): Sandbox {
    const actual = undefined;
    const readAt = this.#components.clock.monotonic();
    const turn = Promise.resolve();
    const sandbox: Sandbox = {
      path,
      wanted,
      actual,
      reviewed: undefined,
      isNew: false,
      readAt,
      turn,
      unanswered: undefined,
      wait: undefined,
    };
    this.#sandboxes.set(path, sandbox);
    if (!this.#isThere(sandbox)) {
      sandbox.isNew = true;
      sandbox.reviewed = [];
      sandbox.wait = this.#components.access.whenThere(path, () => {
        sandbox.wait = undefined;
        void this.#apply(sandbox);
      });
    }
    return sandbox;
  }

  #drop(sandbox: Sandbox): void {
    sandbox.wait?.cancel();
    sandbox.unanswered?.close();
    sandbox.unanswered = undefined;
    this.#sandboxes.delete(sandbox.path);
  }

  #isThere({ path }: Sandbox): boolean {
    return this.#components.access.isThere(path);
  }

  /** Changes of one namespace run one after another. Each applies the state that is desired at its start. */
  #apply(sandbox: Sandbox): Promise<void> {
    return this.#inTurn(sandbox, async () => {
      const { wanted } = sandbox;
      if (sandbox.actual?.virtualIPs === wanted) return;
      try {
        await this.#change(sandbox, wanted);
      } catch (error) {
        sandbox.actual = undefined;
        if (!this.#isLive(sandbox)) return;
        // Another program, or one in the container, may have changed the rules. Read back and try once more.
        this.#components.log.debug("a container's rules are read back", { error });
        await this.#change(sandbox, wanted);
      }
    });
  }

  async #audit(sandbox: Sandbox): Promise<readonly Drift[]> {
    let drifts: readonly Drift[] = [];
    await this.#inTurn(sandbox, async () => {
      const found = await this.#read(sandbox);
      const endpoints = sandbox.actual ? endpointsOf(sandbox.actual.virtualIPs) : found.endpoints;
      drifts = await this.#change(sandbox, sandbox.wanted, { ...found, endpoints });
    });
    return drifts;
  }

  /** The namespace may disappear with its container. That is no failure. */
  async #inTurn(sandbox: Sandbox, work: () => Promise<void>): Promise<void> {
    const turn = sandbox.turn.then(async () => {
      await this.#enter();
      try {
        if (this.#isLive(sandbox)) await work();
        this.#setProblem(sandbox, undefined);
      } catch (error) {
        sandbox.actual = undefined;
        if (!this.#isLive(sandbox)) return;
        const reason = messageOf(error);
        this.#components.log.error("a container does not get its virtual IPs", {
          sandbox: sandbox.path,
          reason,
        });
        this.#setProblem(sandbox, reason.split("\n", 1)[0]);
      } finally {
        this.#leave();
      }
    });
    sandbox.turn = turn;
    await turn;
  }

  #setProblem(sandbox: Sandbox, problem: string | undefined): void {
    if ((sandbox.problem === undefined) === (problem === undefined)) return;
    sandbox.problem = problem;
    this.#onProblems();
  }

  #isLive(sandbox: Sandbox): boolean {
    return this.#sandboxes.get(sandbox.path) === sandbox && this.#isThere(sandbox);
  }

  /** `found`: the state that an audit has read. */
  async #change(
    sandbox: Sandbox,
    wanted: readonly VirtualIP[],
    found?: ActualRules,
  ): Promise<readonly Drift[]> {
    const { before, after, steps, flows } = await this.#plan(sandbox, wanted, found);
    const awaited = awaitedOf(after);
    if (awaited.length > 0) this.#keepUnanswered(sandbox);
    sandbox.actual = undefined;
    const nft = this.#components.access.nft(sandbox.path);
    for (const step of steps) await commit(nft, step);
    // A new daemon that finds its rules unchanged makes the kernel walk no table.
    const isUnchanged = steps.every(({ length }) => length === 0);
    sandbox.reviewed ??= isUnchanged ? wanted : undefined;
    const review = udpReviewOf(sandbox.reviewed, before, wanted);
    if (await this.#forget(sandbox, flows, review)) sandbox.reviewed = wanted;
    const isServed = awaitedOf(before).some((address) => !awaited.includes(address));
    // After a change that failed halfway, the rules may already be complete.
    if (isServed || awaited.length === 0) this.#askAgain(sandbox, awaited.length > 0);
    sandbox.actual = { virtualIPs: wanted, rules: after };
    sandbox.isNew = false;
    return driftsIn(sandbox.path, steps.flat());
  }

  async #plan(
    sandbox: Sandbox,
    wanted: readonly VirtualIP[],
    found: ActualRules | undefined,
  ): Promise<SandboxPlan> {
    const { path, actual, isNew } = sandbox;
    const facts = { path, keepsUnanswered: this.#components.keepsUnanswered };
    if (found !== undefined) return planSandbox(facts, found, wanted);
    if (actual !== undefined) return planSandboxSince(facts, actual, wanted);
    return planSandbox(facts, isNew ? NO_RULES : await this.#read(sandbox), wanted);
  }

  /** Must run before the rules drop packets. Clients whose packets are not kept retransmit on their own. */
  #keepUnanswered(sandbox: Sandbox): void {
    const { access, keepsUnanswered, log } = this.#components;
    if (!keepsUnanswered || sandbox.unanswered !== undefined || !this.#isLive(sandbox)) return;
    try {
      sandbox.unanswered = access.unanswered(sandbox.path);
    } catch (error) {
      log.debug("packets of a container's waiting connections are lost", {
        path: sandbox.path,
        error,
      });
    }
  }

  #askAgain(sandbox: Sandbox, isStillNeeded: boolean): void {
    const { path, unanswered } = sandbox;
    try {
      unanswered?.askAgain();
    } catch (error) {
      this.#components.log.debug("packets of a container's waiting connections are lost", {
        path,
        error,
      });
    }
    if (isStillNeeded) return;
    unanswered?.close();
    sandbox.unanswered = undefined;
  }

  async #read(sandbox: Sandbox): Promise<ActualRules> {
    const listing = await this.#components.access.nft(sandbox.path).list(`table ${SANDBOX_TABLE}`);
    sandbox.readAt = this.#components.clock.monotonic();
    if (listing === undefined) return NO_RULES;
    const rules = new Map([[SANDBOX_TABLE, decodeTable(listing)]]);
    const endpoints = new Map(reachedOf(rules).map((address) => [address, "live" as const]));
    return { virtualIPs: undefined, rules, endpoints };
  }

  /** Returns whether it has succeeded. A failure is not fatal: a connection ends later, and an audit repeats the review. */
  async #forget(
    sandbox: Sandbox,
    { forget, gone }: ChangedFlows,
    live: LiveEndpoints | undefined,
  ): Promise<boolean> {
    if (forget.length + gone.length === 0) {
      if (live === undefined) return true;
      // The review walks the kernel's table, so the other containers get their rules first. Deletions cannot wait,
      // because the new rules refuse the packets of those flows.
      this.#leave();
      await this.#enter();
      if (!this.#isLive(sandbox)) return false;
    }
    const { path } = sandbox;
    try {
      const conntrack = await this.#components.access.conntrack(path);
      try {
        if (live !== undefined)
          await conntrack.reviewUDP("all", (flow) => verdictInContainer(flow, live));
        await conntrack.forget(forget);
        await conntrack.release(gone);
      } finally {
        await conntrack.close();
      }
      return true;
    } catch (error) {
      this.#components.log.warn("cannot delete conntrack entries of a container", { path, error });
      return false;
    }
  }

  async #enter(): Promise<void> {
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  #leave(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#free += 1;
    else next();
  }
}

function driftsIn(path: string, transaction: NftTransaction): readonly Drift[] {
  const drifts = driftsOf({ additions: [], transaction, removals: [] });
  return drifts.map(({ text }) => ({ text: `in the container ${path}: ${text}` }));
}
