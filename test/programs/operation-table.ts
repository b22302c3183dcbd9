/** The operations. Each step happens once for all programs. */
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { runOk } from "../../src/lab/process.ts";
import { whilePaused } from "../support/half-dead.ts";
import type { Deployment } from "./deployment.ts";
import { anyState, type Goal, movedAway, stopped, untouched, updated, whole } from "./goals.ts";
import type { Stage } from "./stage.ts";

export interface Operation {
  readonly name: string;
  readonly steps: readonly Step[];
}

export interface Step {
  readonly name: string;
  readonly act: (stage: Stage, deployments: readonly Deployment[]) => Promise<unknown>;
  readonly goal: Goal;
  /** The step lasts at least this long, because an orchestrator or a program may react late. */
  readonly watchMs?: number;
  /** Whether a service's tasks stop one after the other. */
  readonly isRolling?: true;
}

const PAUSE_MS = 8_000;

const RETURN: readonly Step[] = [
  { name: "boot", act: ({ target }) => target.restart(), goal: whole, watchMs: 30_000 },
  // A boot leaves the host without its shared mount.
  { name: "mount", act: (stage) => stage.mountShared(stage.target), goal: whole },
];

export const OPERATIONS: readonly Operation[] = [
  { name: "update", steps: [{ name: "deploy", act: deploy, goal: updated, isRolling: true }] },
  { name: "kill", steps: [{ name: "kill", act: killTasks, goal: whole }] },
  {
    name: "scale",
    steps: [
      { name: "to 0", act: scaleBy(0), goal: stopped },
      { name: "back", act: scaleBy(1), goal: whole },
    ],
  },
  { name: "pause", steps: [{ name: "pause", act: pauseHost, goal: untouched, watchMs: 30_000 }] },
  {
    name: "broken-path",
    steps: [
      { name: "break", act: breakPath, goal: anyState, watchMs: 50_000 },
      { name: "restore", act: restorePath, goal: whole },
    ],
  },
  {
    name: "drain",
    steps: [
      { name: "drain", act: drain, goal: movedAway, watchMs: 25_000 },
      {
        name: "activate",
        act: (stage) => stage.setAvailability(stage.target, "active"),
        goal: whole,
      },
    ],
  },
  {
    name: "shutdown",
    steps: [{ name: "power off", act: powerOff, goal: movedAway, watchMs: 40_000 }, ...RETURN],
  },
  {
    name: "dead-host",
    steps: [{ name: "crash", act: crash, goal: movedAway, watchMs: 40_000 }, ...RETURN],
  },
];

async function deploy(_: Stage, deployments: readonly Deployment[]): Promise<void> {
  await Promise.all(deployments.map((each) => each.deployNextVersion()));
}

async function killTasks(stage: Stage, deployments: readonly Deployment[]): Promise<void> {
  const there = (await stage.containers()).filter(({ host }) => host === stage.target);
  const ids = deployments.flatMap((each) => each.ownOf(there)).map(({ id }) => id);
  await stage.target.engineOk(["kill", ...ids]);
}

function scaleBy(factor: number): Step["act"] {
  return (stage, deployments) => {
    const counts = deployments
      .flatMap(({ services }) => services)
      .map(({ name, replicas }) => `${name}=${replicas * factor}`);
    return stage.docker(["service", "scale", "--detach", ...counts]);
  };
}

/** The switch drops the packets, so neither host gets an error. */
async function breakPath({ lab, leader, target, bystander }: Stage): Promise<void> {
  const pair = `{ ${leader.ip}, ${target.ip} }`;
  const stdin = `table bridge path {
    chain broken { type filter hook forward priority 0; ip saddr ${pair} ip daddr ${pair} drop; }
  }`;
  await runOk(lab.lan.enter(["nft", "-f", "-"]), { stdin });
  const ping = ["ping", "-c1", "-W1", target.ip];
  assert.equal((await leader.exec(ping)).code, 1, "the leader's path is not broken");
  await bystander.execOk(ping);
}

async function restorePath({ lab }: Stage): Promise<void> {
  await runOk(lab.lan.enter(["nft", "delete", "table", "bridge", "path"]));
}

async function drain(stage: Stage): Promise<void> {
  await stage.setAvailability(stage.spare, "active");
  await stage.setAvailability(stage.target, "drain");
}

async function pauseHost(stage: Stage): Promise<void> {
  await stage.setAvailability(stage.spare, "active");
  await whilePaused(stage.target, () => pause(PAUSE_MS));
}

async function powerOff(stage: Stage): Promise<void> {
  await stage.setAvailability(stage.spare, "active");
  await stage.powerOff(stage.target);
}

async function crash(stage: Stage): Promise<void> {
  await stage.setAvailability(stage.spare, "active");
  await stage.target.crash();
}
