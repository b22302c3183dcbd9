/** One run: a seed chooses a cluster and plays rounds with it, under the eyes of all checks. */

import type { Random } from "../../../src/base/random.ts";
import { type Check, Violation } from "./checks/check.ts";
import { CHECKS } from "./checks/index.ts";
import { Cluster } from "./cluster.ts";
import { KeyPlan } from "./encryption.ts";
import { FAULTS } from "./faults/index.ts";
import { ROLE_OPERATIONS } from "./managers/operations.ts";
import { MANAGER_ROUNDS } from "./managers/rounds.ts";
import { nextChore } from "./operations/chores.ts";
import { OPERATIONS } from "./operations/index.ts";
import type { Operation } from "./operations/operation.ts";
import { createService } from "./operations/services.ts";
import { choosePolicy } from "./operations/volume-policy.ts";
import { OVERLAP_ROUNDS } from "./overlaps.ts";
import { attempt, ROUNDS } from "./rounds.ts";
import { chooseSize, formCluster, type Size } from "./setup.ts";
import { between, chance, fork, pickByWeight } from "./world/chance.ts";
import type { Entry } from "./world/history.ts";
import { World } from "./world/world.ts";

/** A round of a large cluster costs as much as many runs of small ones. */
const ROUNDS_PER_RUN = { small: 6, large: 2 };
const LARGE_NODES = 12;
const CHECK_MS = 100;
/**
 * The time for a cluster to converge. An update takes about ten seconds for each task, and a volume waits a minute for a
 * lost node.
 */
const CONVERGED_MS = { base: 120_000, perTask: 10_000 };

export interface Outcome extends SimulationInit {
  readonly world: World;
  readonly counts: ReadonlyMap<string, number>;
  /** Undefined if the run has passed. */
  readonly error: unknown;
}

export interface Stage {
  readonly cluster: Cluster;
  readonly random: Random;
  /** Resolves when the cluster has converged, and ends its calm. Rejects if that takes too long. */
  readonly converge: () => Promise<void>;
}

export function runSeed(init: SimulationInit): Promise<Outcome> {
  const keyPlan = new KeyPlan(init.seed);
  const full = { ...init, hasFaultsInJoins: true, isEncrypted: keyPlan.isEncrypted };
  return simulate(full, async ({ cluster, random, converge }) => {
    // A seed leaves out some operations and faults, so that the others come more often and meet each other.
    const some = <T>(all: readonly T[]) => all.filter(() => chance(random, 0.7));
    const isAllowed = (operation: Operation) =>
      !init.keepsRoles || !ROLE_OPERATIONS.includes(operation);
    const kinds = [...ROUNDS, ...OVERLAP_ROUNDS, ...(init.keepsRoles ? [] : MANAGER_ROUNDS)];
    const repertoire = { operations: some(OPERATIONS).filter(isAllowed), faults: some(FAULTS) };
    // An operation returns to `stay` later.
    if (chance(random, 0.5)) await attempt(cluster, () => choosePolicy(cluster, random, "leave"));
    for (let left = between(random, 1, 4); left > 0; left--)
      await attempt(cluster, () => createService(cluster, random));
    await converge();
    const rounds = cluster.nodes.length > LARGE_NODES ? ROUNDS_PER_RUN.large : ROUNDS_PER_RUN.small;
    for (let number = 1; number <= rounds; number++) {
      const round = pickByWeight(random, kinds);
      cluster.note(`ROUND ${number}: ${round?.name}`);
      if (round?.prepare !== undefined) {
        await round.prepare(cluster, fork(random));
        await converge();
      }
      await Promise.all([round?.play(cluster, fork(random), repertoire), keyPlan.inRound(cluster)]);
      await converge();
    }
    await keyPlan.afterRounds(cluster, converge);
  });
}

export interface SimulationInit {
  readonly seed: number;
  /** The seed chooses it when absent. */
  readonly size?: Size | undefined;
  /** Leaves out changes of roles and the managers' own rounds. Runs then spend their time on services. */
  readonly keepsRoles?: boolean | undefined;
  /** Connections may break while the cluster forms, so the script may begin before it is complete. */
  readonly hasFaultsInJoins?: boolean;
  /** They replace the usual checks, for a script that destroys data on purpose. */
  readonly checks?: typeof CHECKS;
  readonly isEncrypted?: boolean | undefined;
  readonly onEntry?: ((entry: Entry) => void) | undefined;
}

/** Forms a cluster and runs `script` as its operator, with all checks. */
export async function simulate(
  init: SimulationInit,
  script: (stage: Stage) => Promise<void>,
): Promise<Outcome> {
  const { seed, size, onEntry, hasFaultsInJoins = false } = init;
  const world = new World(seed);
  const cluster = new Cluster(world);
  cluster.isEncrypted = init.isEncrypted === true;
  const random = fork(world.random);
  if (onEntry !== undefined) world.history.listeners.add(onEntry);
  const error = await world
    .run(async () => {
      const checks = (init.checks ?? CHECKS).map((check) => check(cluster));
      cluster.onStop = (program) => {
        try {
          for (const check of checks) check.beforeStop?.(program);
        } catch (error) {
          // The daemon would take it for an error of its Engine.
          world.fail(error);
        }
      };
      void keepChecking(cluster, checks);
      await formCluster(cluster, random, size ?? chooseSize(random), hasFaultsInJoins);
      await script({ cluster, random, converge: () => converge(cluster, random, checks) });
    })
    .catch((failure: unknown) => failure);
  return { ...init, world, counts: cluster.counts, error };
}

async function keepChecking(cluster: Cluster, checks: readonly Check[]): Promise<never> {
  for (;;) {
    for (const check of checks) check.always?.();
    await cluster.world.sleep(CHECK_MS);
  }
}

async function converge(cluster: Cluster, random: Random, checks: readonly Check[]) {
  const { world } = cluster;
  const since = world.now;
  const problem = () => {
    if (nextChore(cluster, random) !== undefined) return "the user's last commands keep failing";
    for (const check of checks) {
      const found = check.settled?.();
      if (found !== undefined) return found;
    }
    return undefined;
  };
  const urgent = new Set(checks.filter(({ settledMsMax }) => settledMsMax !== undefined));
  const tooLate = (limitMs: number, found: string) =>
    new Violation(`${limitMs / 1_000} s after the last fault or operation, ${found}`);
  for (let found = problem(); found !== undefined; found = problem()) {
    for (const check of urgent) {
      const [own, { settledMsMax = 0 }] = [check.settled?.(), check];
      if (own === undefined) urgent.delete(check);
      else if (world.now - since > settledMsMax) throw tooLate(settledMsMax, own);
    }
    const limitMs = CONVERGED_MS.base + CONVERGED_MS.perTask * cluster.programs.length;
    if (world.now - since > limitMs) throw tooLate(limitMs, found);
    const chore = nextChore(cluster, random);
    if (chore !== undefined) await attempt(cluster, chore);
    await world.sleep(500);
  }
  cluster.calm = undefined;
  cluster.note(`converged in ${((world.now - since) / 1_000).toFixed(1)} s`);
}
