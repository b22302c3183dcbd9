/** The part "size": the same services and events in a small and in a large cluster of real daemons with Engines. */
import { freemem } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import type { Progress } from "../progress.ts";
import { mebibytes } from "../table.ts";
import { deploy } from "./deploy.ts";
import {
  crashLeader,
  crashWorker,
  type DeadWorker,
  type LostLeader,
  type Update,
  update,
} from "./events.ts";
import { type Cost, LargeCluster } from "./large-cluster.ts";
import { type Rest, restOf } from "./rest.ts";

const PLAN = { nodes: [10, 30], services: 100, settleMs: 20_000, restMs: 40_000 };
const PLAN_QUICK = { nodes: [5], services: 5, settleMs: 5_000, restMs: 10_000 };
/** The lab's hosts share their program files, so each needs less than a machine of its own. */
const HOST_BYTES = 250 * 2 ** 20;

export interface SizeResult {
  readonly nodes: number;
  readonly deploy: Cost;
  readonly rest: Readonly<Record<"leader" | "follower" | "worker", Rest>>;
  readonly update: Update;
  readonly deadWorker: DeadWorker;
  readonly lostLeader: LostLeader;
}

export interface SizeReport {
  readonly services: number;
  readonly clusters: readonly SizeResult[];
}

export async function benchSize(
  { isQuick }: { readonly isQuick: boolean },
  progress: Progress,
): Promise<SizeReport> {
  const plan = isQuick ? PLAN_QUICK : PLAN;
  requireMemory(Math.max(...plan.nodes));
  const clusters: SizeResult[] = [];
  // The largest comes first, because the machine may not carry it.
  for (const nodes of plan.nodes.toReversed()) {
    progress.part(`Size: ${nodes} nodes with ${plan.services} services`);
    clusters.unshift(await measure(nodes, plan, progress));
  }
  return { services: plan.services, clusters };
}

function requireMemory(nodes: number): void {
  const [needed, free] = [nodes * HOST_BYTES, freemem()];
  if (free >= needed) return;
  throw new LabError(`${nodes} hosts need ${mebibytes(needed)}, but ${mebibytes(free)} are free`);
}

async function measure(nodes: number, plan: typeof PLAN, progress: Progress): Promise<SizeResult> {
  const step = <Result>(text: string, work: () => Promise<Result>) => {
    progress.step(text);
    return work();
  };
  await using lab = await Lab.create({ hosts: nodes, engines: "new", engine: false });
  const cluster = await step("the nodes start and join", () => LargeCluster.form(lab));
  return {
    nodes,
    deploy: await step("deploy", () => deploy(cluster, plan.services)),
    rest: await step("at rest", () => measureRest(cluster, lab.host(nodes), plan)),
    update: await step("update", () => update(cluster)),
    deadWorker: await step("a worker crashes", () => crashWorker(cluster, lab.host(nodes))),
    lostLeader: await step("the leader crashes", () => crashLeader(cluster)),
  };
}

async function measureRest(
  cluster: LargeCluster,
  anyWorker: Host,
  { settleMs, restMs }: typeof PLAN,
): Promise<SizeResult["rest"]> {
  await pause(settleMs);
  const [leader, follower, worker] = await Promise.all([
    restOf(cluster.leader, restMs),
    restOf(cluster.api.manager, restMs),
    restOf(anyWorker, restMs),
  ]);
  await cluster.requireSameLeader();
  return { leader, follower, worker };
}
