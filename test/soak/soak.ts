/** One soak from its seed: the cluster, the stacks, and operations with their results. */

import { mkdirSync, writeFileSync } from "node:fs";
import { availableParallelism, loadavg } from "node:os";
import { join } from "node:path";
import { seededRandom } from "../../src/base/testing/seeded-random.ts";
import { REPOSITORY } from "../../src/lab/directories.ts";
import type { Engines } from "../../src/lab/engines.ts";
import { LabError } from "../../src/lab/errors.ts";
import { chance, fork } from "../sim/cluster/world/chance.ts";
import { EarlierVersion, previousProgram } from "../support/earlier-version.ts";
import type { Fault } from "./checks/fault.ts";
import { harmFaults } from "./checks/harm.ts";
import { PRESENT, SERVICES, SoakCluster } from "./cluster.ts";
import { LIFE_IMAGES, Life } from "./life.ts";
import { harmsOf, Loads } from "./loads.ts";
import { drawnOperations, type Operation } from "./operations.ts";
import { deployAll } from "./operator/deploys.ts";
import { operatorsOperations } from "./operator/draw.ts";
import { describeFaults, describeResult, type SoakResult } from "./report.ts";
import { runOne } from "./run.ts";
import { ALL_FEATURES, featuresOf } from "./stacks/features.ts";

/** `services` are those under load, whose lost requests are counted. `stacks` are the drawn ones, with their checks. */
export const PARTS = ["all", "services", "stacks"] as const;

export interface SoakInit {
  readonly seed: number;
  readonly part: (typeof PARTS)[number];
  readonly managers: number;
  readonly ipv6: boolean;
  readonly engines: Engines;
  /** The version under test, in place of this one. */
  readonly commit: string | undefined;
  /** Selects operations by their names. The patterns take turns. */
  readonly only: readonly RegExp[];
  /** No operation begins after this time, or this number of them. */
  readonly minutes: number;
  readonly operations: number;
  readonly patienceMs: number;
  /** Multiplies the manual's limits for the harm of a failure. */
  readonly slowness: number;
}

const REPLICAS = 3;
/**
 * The full load can take a whole core, which the hosts need for the stacks. The part `stacks` has one service under a light
 * load, which shows the harm of its operations.
 */
const LOAD_OF = { services: {}, all: { pace: 8 }, stacks: { pace: 30, timeoutMs: 60_000 } };
/** The soak gives up when this many operations in a row are not selected. */
const SKIPPED_MAX = 10_000;

export async function soak(
  init: SoakInit,
  say: (lines: readonly string[]) => void,
): Promise<readonly SoakResult[]> {
  const { seed, part, ipv6, commit, managers, patienceMs, slowness } = init;
  await using release = commit === undefined ? undefined : await EarlierVersion.extract(commit);
  const [program, neighbour] =
    release === undefined ? [PRESENT, await previousProgram()] : [release.program, PRESENT];
  const [hasStacks, hasServices] = [part !== "services", part !== "stacks"];
  // The manual advises a longer election timeout for slow managers. Weft accepts up to 10 s.
  const electionSeconds = Math.min(Math.ceil(slowness / 4), 10);
  const hosts = {
    ipv6,
    engines: init.engines,
    managers,
    electionSeconds,
    program,
    images: hasStacks ? LIFE_IMAGES : [],
    isUnderSystemd: true,
  };
  await using cluster = await SoakCluster.create(REPLICAS, hasServices ? SERVICES : ["web"], hosts);
  const random = seededRandom(seed);
  const features = commit === undefined ? ALL_FEATURES : await featuresOf(commit);
  const lifeInit = { random: fork(random), patienceMs, slowness, features };
  await using life = hasStacks ? await Life.prepare(cluster, lifeInit) : undefined;
  await using loads = await Loads.start(cluster, LOAD_OF[part]);
  const results: SoakResult[] = [];
  const run = async (operation: Operation) => {
    const checked = life?.checked(operation) ?? operation;
    const result = await runOne(cluster, loads, checked).catch((error: unknown) => {
      say([`"${operation.name}" has failed. The daemons' logs are in ${saveLogs(cluster, seed)}`]);
      throw error;
    });
    const harms = harmsOf(cluster, result.spans);
    const outages = cluster.outagesSince(Math.min(result.startedAt, ...harms.map(({ at }) => at)));
    const excess = harmFaults(harms, outages, slowness, operation.interrupted);
    const faults = [...(life?.takeFaults() ?? []), ...excess];
    results.push({ ...result, faults });
    const awaited = (life?.takeAwaited() ?? []).map((line) => `         ${line}`);
    say([...describeResult(result), ...awaited]);
    report(faults);
  };
  const report = (faults: readonly Fault[]) => {
    if (faults.length === 0) return;
    say(describeFaults(faults));
    const notes = [
      ...(life?.stacks.describe() ?? []),
      `the machine's load is ${loadavg()[0]} on ${availableParallelism()} processors`,
      `the daemons' logs are in ${saveLogs(cluster, seed)}`,
    ];
    say(notes.map((line) => `         ${line}`));
  };
  if (life !== undefined) await run(deployAll(life));

  const ofServices = drawnOperations(fork(random));
  const ofStacks = life && operatorsOperations(fork(random), life, neighbour);
  const draw = (only = /./): Operation => {
    for (let skipped = 0; skipped < SKIPPED_MAX; skipped++) {
      const source =
        ofStacks === undefined || (hasServices && chance(random, 0.5)) ? ofServices : ofStacks;
      const operation = source.next().value as Operation;
      // That upgrade would end the test of the earlier version.
      if (commit !== undefined && operation.name.startsWith("upgrade")) continue;
      if (only.test(operation.name) && operation.isPossible?.() !== false) return operation;
    }
    throw new LabError(`no possible operation's name matches ${only}`);
  };
  const over = AbortSignal.timeout(init.minutes * 60_000);
  for (let count = 0; count < init.operations && !over.aborted; count++)
    await run(draw(init.only[count % init.only.length]));
  const last = results.at(-1);
  if (life === undefined || last === undefined) return results;
  const late = await life.finish();
  report(late);
  say([`${life.checks.rows.count} committed rows`]);
  return results.with(-1, { ...last, faults: [...last.faults, ...late] });
}

/** The lab removes its own files at the end. Returns the directory. */
function saveLogs({ lab }: SoakCluster, seed: number): string {
  const directory = join(REPOSITORY, ".weft-lab", `soak-${seed}`);
  mkdirSync(directory, { recursive: true });
  for (const host of lab.hosts)
    writeFileSync(join(directory, `${host.name}.log`), host.daemonLog());
  return directory;
}
