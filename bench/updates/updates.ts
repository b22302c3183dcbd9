/** The part "updates": both tasks of a service are replaced with Weft and with Docker's Swarm mode, each on three hosts. */
import { setTimeout as pause } from "node:timers/promises";
import { Lab } from "../../src/lab/lab.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import { joinAll } from "../control/measure.ts";
import type { Progress } from "../progress.ts";

const KINDS: readonly ClusterKind[] = ["Weft", "Docker Swarm"];
const ROUNDS = 5;
const ROUNDS_QUICK = 2;
const SERVICE = "bench";
const PORT = 8080;
const REPLICAS = 2;
const POLL_MS = 20;
const WAIT_MS = 120_000;

/** Times of one update. */
export interface UpdateRound {
  /** From the command until only new tasks run. */
  readonly tookMs: number;
  /** The longest time from a task's order to stop until it has stopped. */
  readonly stopMs: number;
  /** The longest time from a task's order to start until it runs. */
  readonly startMs: number;
}

export interface UpdatesResult {
  readonly kind: ClusterKind;
  readonly rounds: readonly UpdateRound[];
}

export interface UpdatesReport {
  readonly clusters: readonly UpdatesResult[];
}

export async function benchUpdates(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<UpdatesReport> {
  const rounds = options.isQuick ? ROUNDS_QUICK : ROUNDS;
  const clusters: UpdatesResult[] = [];
  for (const kind of KINDS) {
    progress.part(`Updates: three hosts with ${kind}`);
    await using lab = await Lab.create({ hosts: 3, clients: 0, images: ["nginx"] });
    clusters.push(await measure(new Cluster(kind, lab.hosts), rounds, progress));
  }
  return { clusters };
}

async function measure(
  cluster: Cluster,
  rounds: number,
  progress: Progress,
): Promise<UpdatesResult> {
  await cluster.start();
  await joinAll(cluster);
  const options = ["--name", SERVICE, "--replicas", `${REPLICAS}`, "--publish", `${PORT}:80`];
  const create = ["service", "create", "--detach", ...options, await cluster.imageID("nginx")];
  await cluster.docker(cluster.manager, create);
  await cluster.untilRunning(REPLICAS, SERVICE);
  const measured: UpdateRound[] = [];
  for (let round = 0; round < rounds; round++) {
    progress.step(`round ${round + 1} of ${rounds}`);
    measured.push(await update(cluster));
  }
  return { kind: cluster.kind, rounds: measured };
}

interface RawTask {
  readonly ID: string;
  readonly DesiredState: string;
  readonly Status: { readonly State: string };
}

/** Replaces all tasks, and watches each of them. */
async function update(cluster: Cluster): Promise<UpdateRound> {
  const list = async () => (await cluster.call("GET", "/tasks")) as readonly RawTask[];
  const old = new Set((await list()).map(({ ID }) => ID));
  const since = new Map<string, number>();
  const longest = { stop: 0, start: 0 };
  const startedAt = performance.now();
  await cluster.docker(cluster.manager, ["service", "update", "--detach", "--force", SERVICE]);
  while (performance.now() - startedAt < WAIT_MS) {
    const tasks = await list();
    const now = performance.now();
    for (const { ID, DesiredState, Status } of tasks) {
      const order = old.has(ID) ? "stop" : "start";
      const isOrdered = DesiredState === (order === "stop" ? "shutdown" : "running");
      const isDone = Status.State === (order === "stop" ? "shutdown" : "running");
      if (!isOrdered) continue;
      // Tasks of earlier updates had stopped before this one.
      if (!since.has(ID)) since.set(ID, isDone && order === "stop" ? Number.NaN : now);
      const tookMs = now - (since.get(ID) ?? now);
      if (!isDone && tookMs > longest[order]) longest[order] = tookMs;
    }
    const running = tasks.filter(({ Status }) => Status.State === "running");
    if (running.length === REPLICAS && running.every(({ ID }) => !old.has(ID))) {
      return { tookMs: now - startedAt, stopMs: longest.stop, startMs: longest.start };
    }
    await pause(POLL_MS);
  }
  throw new Error(`${cluster.kind}: the update took more than ${WAIT_MS / 1_000} s`);
}
