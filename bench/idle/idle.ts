/** The part "idle": three managers of Weft and three of Docker Swarm without tasks, at the same time. */
import { setTimeout as pause } from "node:timers/promises";
import { Lab } from "../../src/lab/lab.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import { type Footprint, footprintOf } from "../control/footprint.ts";
import { type Traffic, withTraffic } from "../control/traffic.ts";
import type { Progress } from "../progress.ts";
import { leaderOf, timeElection } from "./election.ts";

const MANAGERS = 3;
/** An idle Engine collects garbage every two minutes, so the rest is a multiple of that. */
const SIZES = { settleMs: 60_000, restMs: 240_000, elections: 7 };
const SIZES_QUICK = { settleMs: 20_000, restMs: 60_000, elections: 1 };

export interface IdleManager extends Footprint, Traffic {
  readonly isLeader: boolean;
}

export interface IdleCluster {
  readonly kind: ClusterKind;
  readonly managers: readonly IdleManager[];
  /** From the loss of the leader's network until another manager has accepted a write. */
  readonly electionsMs: readonly number[];
}

export interface IdleReport {
  readonly restMs: number;
  readonly clusters: readonly IdleCluster[];
}

export async function benchIdle(
  { isQuick }: { readonly isQuick: boolean },
  progress: Progress,
): Promise<IdleReport> {
  const { settleMs, restMs, elections } = isQuick ? SIZES_QUICK : SIZES;
  progress.part("Idle: three managers with Docker Swarm, and three with Weft");
  await using lab = await Lab.create({ hosts: 2 * MANAGERS, clients: 0 });
  const both = [
    new Cluster("Docker Swarm", lab.hosts.slice(0, MANAGERS)),
    new Cluster("Weft", lab.hosts.slice(MANAGERS)),
  ];
  await Promise.all(both.map((cluster) => cluster.form("manager")));
  await pause(settleMs);
  progress.step(`at rest for ${restMs / 1_000} s`);
  const rested = await Promise.all(
    both.map(async (cluster) => ({ cluster, managers: await measureRest(cluster, restMs) })),
  );
  const clusters = rested.map(async ({ cluster, managers }) => {
    const electionsMs: number[] = [];
    for (let round = 1; round <= elections; round++) {
      progress.step(`${cluster.kind}: election ${round} of ${elections}`);
      electionsMs.push(await timeElection(cluster));
    }
    return { kind: cluster.kind, managers, electionsMs };
  });
  return { restMs, clusters: await Promise.all(clusters) };
}

async function measureRest(cluster: Cluster, restMs: number): Promise<readonly IdleManager[]> {
  const leader = await leaderOf(cluster);
  const managers = cluster.hosts.map(async (host) => ({
    ...(await withTraffic(host, () => footprintOf(host, restMs))),
    isLeader: host === leader,
  }));
  return await Promise.all(managers);
}
