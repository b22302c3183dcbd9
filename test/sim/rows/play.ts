/** Plays an operator's steps, which a seed draws or a caller gives, and judges the rows after each one. */
import assert from "node:assert/strict";
import { messageOf } from "../../../src/base/errors.ts";
import type { Random } from "../../../src/base/random.ts";
import { seededRandom } from "../../../src/base/testing/seeded-random.ts";
import { attempt } from "../cluster/rounds.ts";
import { type Outcome, type SimulationInit, simulate } from "../cluster/run.ts";
import { chance, fork, pick, pickByWeight } from "../cluster/world/chance.ts";
import type { Action, Actions } from "./action.ts";
import { COMMANDS, choosePolicy } from "./commands.ts";
import { FILE_WORK } from "./file-work.ts";
import { HOST_WORK } from "./host-work.ts";
import { judge, keepWriting, noteReplicas } from "./judge.ts";
import { MANAGER_WORK } from "./manager-work.ts";
import { MODES, POLICIES, type Setting, Site } from "./site.ts";

const DRAWN_STEPS = 14;
/** The pause after each step. A task starts and writes in this time. */
const STEP_MS = 8_000;
/** Longer than the failover time. */
const WAIT_MS = 40_000;

const ACTIONS: Actions = {
  ...COMMANDS,
  ...FILE_WORK,
  ...HOST_WORK,
  ...MANAGER_WORK,
  wait: { weight: 2, run: ({ cluster }) => cluster.world.sleep(WAIT_MS) },
};

/** The step that a topic needs before its others. */
const SAVES: Partial<Record<NonNullable<Action["topic"]>, string>> = {
  snapshot: "snapshot",
  restore: "backup",
  repair: "await-copy",
};

export interface Played extends Outcome {
  /** The policy, the mode and the steps. With the seed they repeat the run. */
  readonly words: readonly string[];
}

/** Without `given` words, the seed draws them. */
export async function play(
  seed: number,
  given: readonly string[] = [],
  onEntry?: SimulationInit["onEntry"],
): Promise<Played> {
  const random = fork(seededRandom(seed));
  const setting = given.length > 0 ? settingOf(given) : drawSetting(random);
  const words: string[] = [setting.policy, setting.mode];
  const init = { seed, size: { nodes: 3, managers: 1 }, checks: [], onEntry };
  const outcome = await simulate(init, async (stage) => {
    const site = new Site(stage, setting);
    await choosePolicy(site);
    await site.cluster.world.sleep(STEP_MS);
    void keepWriting(site);
    for (const step of given.length > 0 ? given.slice(2) : drawSteps(site, random)) {
      words.push(step);
      await take(site, step);
    }
  });
  return { ...outcome, words };
}

/** Leaves out each step without which the run fails in the same way. */
export async function reduced(failed: Played): Promise<Played> {
  const kindOf = ({ error }: Played) => error && messageOf(error).split(":")[0];
  let best = failed;
  for (let at = best.words.length - 2; at >= 2; at = Math.min(at, best.words.length - 1) - 1) {
    const shorter = await play(best.seed, best.words.toSpliced(at, 1));
    if (kindOf(shorter) === kindOf(failed)) best = shorter;
  }
  return best;
}

async function take(site: Site, step: string): Promise<void> {
  const { cluster, manager } = site;
  const [name = "", hostName = manager.name] = step.split(":");
  const action = ACTIONS[name] ?? assert.fail(`no action is named ${name}`);
  const host = site.host(hostName);
  if (action.isPossible?.(site, host) === false) return cluster.note(`${step} is impossible`);
  cluster.note(`STEP ${step}`);
  await attempt(cluster, async () => void (await action.run(site, host)));
  await noteReplicas(site);
  await cluster.world.sleep(STEP_MS);
  await judge(site);
}

function settingOf([policy, mode]: readonly string[]): Setting {
  const refuse = () => assert.fail("the steps follow a policy and a mode, as 'stay replicated'");
  return {
    policy: POLICIES.find((each) => each === policy) ?? refuse(),
    mode: MODES.find((each) => each === mode) ?? refuse(),
  };
}

function drawSetting(random: Random): Setting {
  return {
    policy: chance(random, 0.7) ? "stay" : "leave",
    mode: chance(random, 0.75) ? "replicated" : "global",
  };
}

function* drawSteps(site: Site, random: Random): Iterable<string> {
  const all = Object.entries(ACTIONS).map(([name, action]) => ({ name, ...action }));
  const topics = [...new Set(all.map(({ topic }) => topic))].filter(
    (topic) => topic === undefined || chance(random, 0.45),
  );
  const hostsFor = ({ isPossible }: Action) =>
    site.hosts.filter((host) => isPossible?.(site, host) !== false);
  // The first saved states may be older than the service. The drain keeps it off the manager.
  const saves = topics.flatMap((topic) => (topic && SAVES[topic]) ?? []);
  const deploy = chance(random, 0.7) ? ["drain:n1", "deploy", "activate:n1"] : ["deploy"];
  if (chance(random, 0.55)) yield chance(random, 0.65) ? "bind-mount" : "bind";
  yield* chance(random, 0.5) ? [...saves, ...deploy] : [...deploy, ...saves];
  for (let left = DRAWN_STEPS; left > 0; left--) {
    const possible = all.filter((it) => topics.includes(it.topic) && hostsFor(it).length > 0);
    const action = pickByWeight(random, possible) ?? assert.fail();
    const hosts = hostsFor(action);
    // The manager and the hosts with rows come twice as often.
    const important = hosts.filter((host) => host === site.manager || host.rows.size > 0);
    const host = pick(random, [...hosts, ...important]);
    yield action.isOnHost ? `${action.name}:${host?.name}` : action.name;
  }
}
