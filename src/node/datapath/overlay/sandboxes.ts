/**
 * Writes the virtual IPs of this node's containers into their network namespaces. Each container gets only the services
 * of its own networks, and only changes are written. A starting container gets its rules as soon as its namespace
 * exists, which is usually before its program runs.
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import { Rotation } from "../../../base/data/rotation.ts";
import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import {
  GENERATION_POLL_MS,
  POLLED_CONTAINERS_MAX,
} from "../../../kernel/nft/container-generation.ts";
import type { NftTransaction } from "../../../kernel/nft/transaction.ts";
import type { Drift } from "../plan/drifts.ts";
import { driftsOf, inContainer } from "../plan/drifts.ts";
import { cleanUpAfterChange, cleanUpByWalks, noteEarlierFlows } from "./flow-cleanup.ts";
import { notesIn, withoutNotes } from "./flow-notes.ts";
import { makeUnreachable, resetClientsOf } from "./lost-addresses.ts";
import type { SandboxAccess, SandboxKernel } from "./sandbox-access.ts";
import { type OutdatedNote, outdatedAmong } from "./sandbox-flows.ts";
import {
  type ActualRules,
  type AppliedRules,
  NO_RULES,
  planSandbox,
  type SandboxFacts,
  type SandboxPlan,
} from "./sandbox-plan.ts";
import { awaitedOf, knownOf, SANDBOX_TABLE } from "./sandbox-rules.ts";
import { SharedPlans } from "./shared-plans.ts";
import type { VirtualIP } from "./virtual-ips.ts";

/** Number of namespaces that are changed at the same time. */
const AT_ONCE_MAX = 8;
/** Number of namespaces that one audit reads, beginning with those that have waited longest. */
const AUDITED_AT_ONCE_MAX = 4;
/** A namespace that was read within this time is not read again. */
const AUDIT_MS = 30_000;
/** Sockets stay open this long for further changes. Each keeps its namespace alive, with the namespace's links. */
const SOCKETS_MS = 5_000;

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
  readonly kernel: SandboxKernel;
  wanted: readonly VirtualIP[];
  /** Addresses that have left its networks, until its connections to them are reset. */
  lost: readonly string[];
  /** Undefined when the state must be read back. */
  actual: AppliedRules | undefined;
  /** Whether the namespace was missing at first. Then it has nothing of Weft's yet. */
  isNew: boolean;
  readAt: number;
  /** The error of the last change, if it failed. */
  problem?: string | undefined;
  /** Exists at least while a virtual IP has no task and the next one is starting. */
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
  #onDrift: (drifts: readonly Drift[]) => void = () => {};
  #socketsTimer: Timer | undefined;
  #pollTimer: Timer | undefined;
  readonly #polled = new Rotation(POLLED_CONTAINERS_MAX);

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

  /** Calls back with the repairs that follow another program's transaction in a container. */
  watchDrift(onDrift: (drifts: readonly Drift[]) => void): void {
    this.#onDrift = onDrift;
  }

  /**
   * Resolves when all existing namespaces have their rules, and no connections to their `lost` addresses. A failure in one
   * is among `problems`, and delays no other.
   */
  async apply(
    wanted: ReadonlyMap<string, readonly VirtualIP[]>,
    lost: ReadonlyMap<string, readonly string[]> = new Map(),
  ): Promise<void> {
    for (const [path, sandbox] of this.#sandboxes) {
      if (!wanted.has(path)) this.#drop(sandbox);
    }
    const plans = new SharedPlans();
    const changes: Promise<unknown>[] = [];
    for (const [path, virtualIPs] of wanted) {
      const sandbox = this.#sandboxes.get(path) ?? this.#add(path, virtualIPs);
      sandbox.wanted = virtualIPs;
      if (sandbox.wait !== undefined) continue;
      if (sandbox.actual?.virtualIPs === virtualIPs && !lost.has(path)) continue;
      sandbox.lost = lost.get(path) ?? [];
      changes.push(this.#apply(sandbox, plans));
    }
    this.#pollLater();
    await Promise.all(changes);
  }

  /** Lets new connections to the `lost` addresses fail soon. Call it after the tunnels have lost those neighbours. */
  async makeUnreachable(lost: ReadonlyMap<string, readonly string[]>): Promise<void> {
    const changes = [...lost].flatMap(([path, addresses]) => {
      const sandbox = this.#sandboxes.get(path);
      // A namespace without its rules has no notes, and its failure must stay among the problems.
      if (sandbox?.actual === undefined) return [];
      return this.#inTurn(sandbox, () => makeUnreachable(sandbox.kernel, addresses));
    });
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
    this.#socketsTimer?.cancel();
    this.#socketsTimer = undefined;
    this.#pollTimer?.cancel();
    this.#pollTimer = undefined;
  }

  #pollLater(): void {
    if (this.#sandboxes.size === 0) return;
    const { clock } = this.#components;
    this.#pollTimer ??= clock.timer(
      "containers' rules",
      GENERATION_POLL_MS,
      () => void this.#poll(),
    );
  }

  async #poll(): Promise<void> {
    for (const sandbox of this.#polled.take(this.#sandboxes.values())) {
      // A sandbox without `actual` is being changed, or its failure is among the problems.
      if (sandbox.actual !== undefined && mayHaveDrifted(sandbox))
        this.#onDrift(await this.#audit(sandbox));
    }
    this.#pollTimer = undefined;
    this.#pollLater();
  }

  #add(path: string, wanted: readonly VirtualIP[]): Sandbox {
    const actual = undefined;
    const readAt = this.#components.clock.monotonic();
    const turn = Promise.resolve();
    const sandbox: Sandbox = {
      path,
      wanted,
      lost: [],
      actual,
      kernel: this.#components.access.kernel(path),
      isNew: false,
      readAt,
      turn,
      unanswered: undefined,
      wait: undefined,
    };
    this.#sandboxes.set(path, sandbox);
    if (!this.#isThere(sandbox)) {
      sandbox.isNew = true;
      sandbox.wait = this.#components.access.whenThere(path, () => {
        sandbox.wait = undefined;
        void this.#apply(sandbox, new SharedPlans());
      });
    }
    return sandbox;
  }

  #drop(sandbox: Sandbox): void {
    sandbox.wait?.cancel();
    this.#sandboxes.delete(sandbox.path);
    this.#closeSockets(sandbox);
  }

  /** Waits for the namespace's turn. The log stays open while clients wait for a task. */
  #closeSockets(sandbox: Sandbox): void {
    sandbox.turn = sandbox.turn.then(() => {
      const { kernel, unanswered, actual } = sandbox;
      kernel.closeSockets();
      if (actual && awaitedOf(actual.rules).length > 0 && this.#isLive(sandbox)) return;
      unanswered?.close();
      sandbox.unanswered = undefined;
    });
  }

  #closeSocketsLater(): void {
    this.#socketsTimer ??= this.#components.clock.timer("containers' sockets", SOCKETS_MS, () => {
      this.#socketsTimer = undefined;
      for (const sandbox of this.#sandboxes.values()) this.#closeSockets(sandbox);
    });
  }

  #isThere({ path }: Sandbox): boolean {
    return this.#components.access.isThere(path);
  }

  /** Changes of one namespace run one after another. Each applies the state that is desired at its start. */
  #apply(sandbox: Sandbox, plans: SharedPlans): Promise<void> {
    return this.#inTurn(sandbox, async () => {
      const { actual, wanted } = sandbox;
      try {
        if (actual === undefined) await this.#reconcile(sandbox);
        else if (actual.virtualIPs === wanted) await resetLost(sandbox);
        else await this.#change(sandbox, plans.planOf(this.#factsOf(sandbox), actual, wanted));
      } catch (error) {
        sandbox.actual = undefined;
        if (!this.#isLive(sandbox)) return;
        // Another program, or one in the container, may have changed the rules. Read back and try once more.
        this.#components.log.debug("a container's rules are read back", { error });
        await this.#reconcile(sandbox);
      }
    });
  }

  async #audit(sandbox: Sandbox): Promise<readonly Drift[]> {
    let transaction: NftTransaction = [];
    await this.#inTurn(sandbox, async () => {
      // A new view may wait for its turn behind this one. Its changes are no drift.
      const isChanging =
        sandbox.actual !== undefined && sandbox.actual.virtualIPs !== sandbox.wanted;
      const commands = await this.#reconcile(sandbox);
      if (!isChanging) transaction = commands;
    });
    return inContainer(sandbox.path, driftsOf({ additions: [], transaction, removals: [] }));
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
        this.#components.log.error("a container does not get its virtual IPs", {
          sandbox: sandbox.path,
          reason: error,
        });
        this.#setProblem(sandbox, messageOf(error).split("\n", 1)[0]);
      } finally {
        this.#leave();
        this.#closeSocketsLater();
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

  #factsOf({ path }: Sandbox): SandboxFacts {
    return { path, keepsUnanswered: this.#components.keepsUnanswered };
  }

  /** Changes a namespace whose state is known. */
  async #change(sandbox: Sandbox, plan: SandboxPlan): Promise<void> {
    await this.#commit(sandbox, plan);
    if (plan.endsWait) this.#askAgain(sandbox);
    if (plan.lookups.length + sandbox.lost.length > 0) {
      await this.#letOthersCommit();
      await resetLost(sandbox);
      await cleanUpAfterChange(sandbox.kernel, outdatedIn(sandbox, plan), plan.applied.virtualIPs);
    }
    sandbox.actual = plan.applied;
  }

  /** Compares all rules and notes of a namespace, and returns the commands that it needed. */
  async #reconcile(sandbox: Sandbox): Promise<NftTransaction> {
    const { path, kernel, wanted, isNew } = sandbox;
    // A failed call may have left answers in them.
    kernel.closeSockets();
    sandbox.isNew = false;
    const found = isNew ? NO_RULES : await this.#read(sandbox);
    const plan = planSandbox(this.#factsOf(sandbox), found, wanted);
    await this.#commit(sandbox, plan);
    // After a change that failed halfway, the rules may already be complete.
    if (plan.endsWait || !plan.isAwaiting) this.#askAgain(sandbox);
    await this.#letOthersCommit();
    try {
      const known = [found.rules, plan.applied.rules].flatMap(knownOf);
      // A SYN from before the rules may have no conntrack entry, so no note leads to it.
      if (found.notes === undefined) await kernel.dropUnresolved(known);
      const outdated =
        found.notes === undefined
          ? outdatedAmong(await noteEarlierFlows(kernel, known), wanted)
          : outdatedIn(sandbox, plan);
      await resetLost(sandbox);
      await cleanUpByWalks(kernel, outdated, wanted);
      sandbox.actual = plan.applied;
    } catch (error) {
      // The container has its virtual IPs. The next change or audit reads it back, and tries again.
      if (this.#isLive(sandbox))
        this.#components.log.warn("cannot delete conntrack entries of a container", {
          path,
          error,
        });
    }
    return plan.steps.flatMap(({ transaction }) => transaction);
  }

  async #commit(sandbox: Sandbox, { steps, isAwaiting }: SandboxPlan): Promise<void> {
    if (isAwaiting) this.#keepUnanswered(sandbox);
    sandbox.actual = undefined;
    for (const step of steps) await sandbox.kernel.commit(step);
  }

  /** No container gets its rules later because of a walk. A packet that has just been balanced can leave its note. */
  async #letOthersCommit(): Promise<void> {
    this.#leave();
    await this.#enter();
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

  #askAgain({ path, unanswered }: Sandbox): void {
    try {
      unanswered?.askAgain();
    } catch (error) {
      this.#components.log.debug("packets of a container's waiting connections are lost", {
        path,
        error,
      });
    }
  }

  async #read(sandbox: Sandbox): Promise<ActualRules> {
    const table = await sandbox.kernel.read();
    sandbox.readAt = this.#components.clock.monotonic();
    if (table === undefined) return NO_RULES;
    return { rules: new Map([[SANDBOX_TABLE, withoutNotes(table)]]), notes: notesIn(table) };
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

/** Runs before the clean-up for virtual IPs, which deletes all entries of an endpoint and wakes only its own clients. */
async function resetLost(sandbox: Sandbox): Promise<void> {
  await resetClientsOf(sandbox.kernel, sandbox.lost);
  sandbox.lost = [];
}

function outdatedIn({ kernel }: Sandbox, { lookups }: SandboxPlan): readonly OutdatedNote[] {
  return lookups.filter((lookup) => kernel.has(lookup)).map(({ note }) => note);
}

/** The namespace may be gone. */
function mayHaveDrifted({ kernel }: Sandbox): boolean {
  try {
    return kernel.mayHaveDrifted();
  } catch {
    return false;
  }
}
