/**
 * The stacks on the cluster, with their checks. A breach is a fault at first sight, also during an operation. The other
 * checks have to pass soon after each operation.
 */
import { setTimeout as pause } from "node:timers/promises";
import { messageOf } from "../../src/base/errors.ts";
import type { Random } from "../../src/base/random.ts";
import { Checks } from "./checks/checks.ts";
import { type Fault, faultsSeenBy, type Look } from "./checks/fault.ts";
import type { Probe } from "./checks/probes.ts";
import { Watch } from "./checks/watch.ts";
import { askWhy, disagreements, underWay } from "./checks/why.ts";
import type { SoakCluster } from "./cluster.ts";
import type { Operation } from "./operations.ts";
import type { Features } from "./stacks/features.ts";
import { Stacks } from "./stacks/stacks.ts";

export const LIFE_IMAGES = ["node", "postgres"] as const;

export interface LifeInit {
  /** Draws the services and their labels. */
  readonly random: Random;
  /** The time for the checks to pass, once no service is starting or being updated. */
  readonly patienceMs: number;
  /** Multiplies the manual's limits, for a busy machine. */
  readonly slowness: number;
  readonly features: Features;
}

/** Something that the operator has broken on purpose. */
export interface Damage {
  readonly isExcused: (probe: Probe) => boolean;
  /** `weft why` has to report a problem of these services. */
  readonly services: readonly string[];
}

const NO_DAMAGE: Damage = { isExcused: () => false, services: [] };
const AWAITED_SHOWN_MAX = 6;
const PAUSE_MS = 1_000;
const PAUSE_MS_MAX = 8_000;
/** Starts and updates may take this many times the patience. */
const SETTLING_FACTOR = 4;

export class Life implements AsyncDisposable {
  readonly cluster: SoakCluster;
  readonly stacks: Stacks;
  readonly checks: Checks;
  readonly slowness: number;
  readonly #patienceMs: number;
  readonly #found: Fault[] = [];
  /** The expectations that have failed and still do. Each is reported once, and not waited for again. */
  #open = new Set<string>();
  #awaited: string[] = [];
  readonly #watch: Watch;

  constructor(
    cluster: SoakCluster,
    stacks: Stacks,
    checks: Checks,
    { patienceMs, slowness }: Pick<LifeInit, "patienceMs" | "slowness">,
  ) {
    this.cluster = cluster;
    this.stacks = stacks;
    this.checks = checks;
    this.slowness = slowness;
    this.#patienceMs = patienceMs;
    this.#watch = new Watch(checks.invariants);
  }

  /** Deploys nothing. */
  static async prepare(cluster: SoakCluster, init: LifeInit): Promise<Life> {
    const stacks = await Stacks.prepare(cluster, init.random, init.features);
    return new Life(cluster, stacks, await Checks.start(cluster.lab, stacks), init);
  }

  /** The operation, followed by all checks. Its failure is a fault too. */
  checked(operation: Operation): Operation {
    const run = async (cluster: SoakCluster) => {
      try {
        const kept = operation.planned ? await this.checks.keepConnections(() => true) : undefined;
        await operation.run(cluster);
        await this.settled();
        if (kept !== undefined) await this.expect(await kept());
        await this.stacks.renameSite();
      } catch (error) {
        this.record([{ expected: "the operation succeeds", seen: messageOf(error) }]);
      }
      await this.check();
    };
    return { ...operation, run };
  }

  /** The faults since the last call. */
  takeFaults(): readonly Fault[] {
    return [...this.#watch.take(), ...this.#found.splice(0)];
  }

  /** Ends the watch, and returns the remaining faults. A check that is still running can find a breach. */
  async finish(): Promise<readonly Fault[]> {
    await this.#watch[Symbol.asyncDispose]();
    return this.takeFaults();
  }

  /** The checks that were the last to pass, if they needed several rounds. */
  takeAwaited(): readonly string[] {
    return this.#awaited.splice(0).slice(0, AWAITED_SHOWN_MAX);
  }

  record(faults: readonly Fault[]): void {
    this.#found.push(...faults);
  }

  /** Records each breach, and the other faults that outlast the patience and this further time. */
  async expect(look: Look, furtherMs = 0): Promise<void> {
    const others = async () => this.#watch.keepBreaches(await look());
    this.record(await lasting(others, this.#patienceMs + furtherMs));
  }

  /** Promotes canaries, and waits until no service is starting or being updated. `check` reports one that still is. */
  async settled(): Promise<void> {
    await lasting(
      async () => {
        const busy = underWay(await askWhy(this.cluster.manager));
        const canaries = this.stacks.apps.filter(({ labels }) => "weft.update.canary" in labels);
        for (const { name } of canaries) if (busy.includes(name)) await this.stacks.promote(name);
        return busy.map((name) => ({ expected: `${name} settles`, seen: "" }));
      },
      SETTLING_FACTOR * this.#patienceMs,
      this.#open,
    );
  }

  /** Runs all checks, and records the new faults. */
  async check(damage = NO_DAMAGE): Promise<void> {
    const startedAt = performance.now();
    const look = async () => {
      const seconds = Math.round((performance.now() - startedAt) / 1_000);
      const found = await this.#faults(damage);
      if (seconds > 0 && found.length > 0)
        this.#awaited = found.map(
          ({ expected, seen }) => `awaited after ${seconds} s: ${expected}. Seen: ${seen}`,
        );
      return found;
    };
    const faults = await lasting(look, this.#patienceMs, this.#open);
    this.record(faults.filter(({ expected }) => !this.#open.has(expected)));
    this.#open = new Set(faults.map(({ expected }) => expected));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#watch[Symbol.asyncDispose]();
    this.stacks[Symbol.dispose]();
  }

  async #faults(damage: Damage): Promise<readonly Fault[]> {
    await this.settled();
    const faults = this.#watch.keepBreaches(await this.checks.faults(damage.isExcused));
    const failing = new Set([
      ...damage.services,
      ...faults.flatMap(({ service }) => service ?? []),
    ]);
    const hasLackedMemory = this.cluster
      .outagesSince(0)
      .some(({ kind }) => kind === "host is slow");
    const why = await askWhy(this.cluster.manager);
    return [...faults, ...disagreements(why, failing, hasLackedMemory)];
  }
}

/** Looks until only `known` faults are left, or the time is over. Returns the last ones. */
async function lasting(
  look: Look,
  limitMs: number,
  known: ReadonlySet<string> = new Set(),
): Promise<readonly Fault[]> {
  const deadline = performance.now() + limitMs;
  for (;;) {
    const startedAt = performance.now();
    const isLast = startedAt >= deadline;
    const faults = await faultsSeenBy(look);
    if (isLast || faults.every(({ expected }) => known.has(expected))) return faults;
    // Starved servers need time for the requests that have timed out.
    await pause(Math.min(Math.max(PAUSE_MS, performance.now() - startedAt), PAUSE_MS_MAX));
  }
}
