/**
 * The part "starts": the CPU time of one task's start. One host has Weft and another has Docker Swarm, each as manager
 * and worker. Both start their tasks at the same moments, so that the machine's load affects them alike.
 */
import { setTimeout as pause } from "node:timers/promises";
import { Lab } from "../../src/lab/lab.ts";
import type { Release } from "../../src/lab/releases.ts";
import { Cluster } from "../control/cluster.ts";
import type { Progress } from "../progress.ts";
import { engineVersionOf, RELEASES } from "./engines.ts";
import { type CPUTime, meterHosts } from "./host-cpu.ts";

export const TASK_KINDS = ["port", "overlay"] as const;
export type TaskKind = (typeof TASK_KINDS)[number];

const STARTS = 10;
const STARTS_QUICK = 3;
/** The work that follows a start ends within this time. */
const SETTLE_MS = 1_000;
const NETWORK = "bench";

export interface StartsReport {
  readonly starts: number;
  readonly engines: readonly EngineStarts[];
}

export interface EngineStarts {
  readonly version: string;
  readonly costs: Readonly<Record<TaskKind, StartCost>>;
}

/** The mean for one task. */
export interface StartCost {
  readonly swarm: CPUTime;
  readonly weft: CPUTime;
}

interface Side {
  readonly cluster: Cluster;
  readonly image: string;
  readonly readCPUTime: () => CPUTime;
}

export async function benchStarts(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<StartsReport> {
  const starts = options.isQuick ? STARTS_QUICK : STARTS;
  const engines: EngineStarts[] = [];
  for (const release of RELEASES) {
    progress.part(`Starts: one host with Weft and one with Docker Swarm, on Debian's ${release}`);
    engines.push(await startsOn(release, starts, progress));
  }
  return { starts, engines };
}

async function startsOn(
  release: Release,
  starts: number,
  progress: Progress,
): Promise<EngineStarts> {
  await using lab = await Lab.create({
    hosts: 2,
    clients: 0,
    releases: [release],
    images: ["nginx"],
  });
  const [swarm, weft] = await Promise.all([
    sideOf(lab, new Cluster("Docker Swarm", [lab.host(1)])),
    sideOf(lab, new Cluster("Weft", [lab.host(2)])),
  ]);
  const costOf = async (kind: TaskKind): Promise<StartCost> => {
    const startBoth = async (index: number) => {
      progress.step(`${kind}: task ${index} of ${starts}`);
      await Promise.all([swarm, weft].map((side) => startTask(side, kind, index)));
    };
    await startBoth(0); // The first task also creates the host's networks, and is not counted.
    await pause(SETTLE_MS);
    const [swarmMean, weftMean] = [meanFromNow(swarm), meanFromNow(weft)];
    for (let index = 1; index <= starts; index++) await startBoth(index);
    await pause(SETTLE_MS);
    return { swarm: swarmMean(starts), weft: weftMean(starts) };
  };
  const costs = { port: await costOf("port"), overlay: await costOf("overlay") };
  return { version: await engineVersionOf(lab.host(1)), costs };
}

async function sideOf(lab: Lab, cluster: Cluster): Promise<Side> {
  await cluster.form();
  await cluster.call("POST", "/networks/create", { Name: NETWORK, Driver: "overlay" });
  const image = await cluster.imageID("nginx");
  return { cluster, image, readCPUTime: meterHosts(lab, cluster.hosts) };
}

/** Returns a function that divides the CPU time from now on by a number of tasks. */
function meanFromNow({ readCPUTime }: Side): (tasks: number) => CPUTime {
  const before = readCPUTime();
  return (tasks) => {
    const { wholeMs, ownMs } = readCPUTime();
    return { wholeMs: (wholeMs - before.wholeMs) / tasks, ownMs: (ownMs - before.ownMs) / tasks };
  };
}

async function startTask({ cluster, image }: Side, kind: TaskKind, index: number): Promise<void> {
  const name = `${kind}-${index}`;
  await cluster.call("POST", "/services/create", {
    Name: name,
    TaskTemplate: {
      ContainerSpec: { Image: image },
      Networks: kind === "overlay" ? [{ Target: NETWORK }] : [],
    },
    EndpointSpec: { Ports: [{ TargetPort: 80 }] },
  });
  await cluster.untilRunningQuietly(1, name);
}
