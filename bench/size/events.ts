/** An update, a dead worker and a lost leader, in a cluster whose services run. */
import { setTimeout as pause } from "node:timers/promises";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { type LoadCounts, startLoad } from "../../src/lab/load.ts";
import { timeFirstWrite } from "../idle/election.ts";
import { WEB } from "./deploy.ts";
import type { Cost, LargeCluster } from "./large-cluster.ts";
import { endedBetween, requireEnded, serving } from "./tasks.ts";

/** About 75 requests a second, each on a new connection. */
const LOAD = { connections: 8, pauseMs: 100 };
/** A new leader replaces the tasks of a node that has not connected within 20 s. */
const AFTER_ELECTION_MS = 25_000;

export type Requests = Pick<LoadCounts, "sent" | "failed" | "slowestMs">;

export interface Update extends Cost {
  readonly requests: Requests;
}

/** Both times count from the crash. */
export interface DeadWorker {
  readonly tasks: number;
  readonly noticedMs: number;
  readonly runningElsewhereMs: number;
}

export interface LostLeader {
  readonly firstWriteMs: number;
  readonly requests: Requests;
  readonly restartedTasks: number;
}

/** Replaces the tasks of one service, one after the other. */
export async function update(cluster: LargeCluster): Promise<Update> {
  const { api } = cluster;
  const [all, old] = [await api.tasks(), await api.tasks(WEB.name)];
  const isReplaced = async () => {
    const tasks = await api.tasks(WEB.name);
    return serving(tasks).length === WEB.replicas && endedBetween(old, tasks) === WEB.replicas;
  };
  const command = ["service", "update", "--detach", "--no-resolve-image", "--force", WEB.name];
  const result = await underRequests(cluster, cluster.hosts, () =>
    cluster.costOf(async () => {
      await api.manager.dockerOk(command);
      await cluster.until(isReplaced, `the tasks of ${WEB.name} to be replaced`);
    }),
  );
  requireEnded(endedBetween(all, await api.tasks()), WEB.replicas, "the update");
  return result;
}

export async function crashWorker(cluster: LargeCluster, worker: Host): Promise<DeadWorker> {
  const { api } = cluster;
  const node = async () => (await api.nodes()).get(worker.name);
  const [id, before] = [(await node())?.id, serving(await api.tasks())];
  const tasks = before.filter(({ nodeID }) => nodeID === id).length;
  if (tasks === 0) throw new LabError(`${worker.name} has no task to lose`);
  const isReplaced = async () =>
    serving(await api.tasks()).filter(({ nodeID }) => nodeID !== id).length === before.length;
  const start = performance.now();
  await worker.crash();
  await cluster.until(
    async () => (await node())?.state !== "ready",
    `the failure of ${worker.name}`,
  );
  const noticedMs = performance.now() - start;
  await cluster.until(isReplaced, `the tasks of ${worker.name} to run elsewhere`);
  const runningElsewhereMs = performance.now() - start;
  await cluster.until(
    async () => endedBetween(before, await api.tasks()) >= tasks,
    "the old tasks to end",
  );
  requireEnded(endedBetween(before, await api.tasks()), tasks, "the worker's crash");
  return { tasks, noticedMs, runningElsewhereMs };
}

/** The leader has no tasks, so its loss has to cost no request and no task. */
export async function crashLeader(cluster: LargeCluster): Promise<LostLeader> {
  const { api, leader } = cluster;
  await cluster.requireSameLeader();
  const before = await api.tasks();
  const others = cluster.hosts.filter((host) => host.isUp && host !== leader);
  const result = await underRequests(cluster, others, async () => {
    await leader.cut();
    const [firstWriteMs] = await Promise.all([timeFirstWrite(api), leader.crash()]);
    await pause(AFTER_ELECTION_MS);
    return { firstWriteMs };
  });
  const nodes = await api.nodes();
  const away = others.map(({ name }) => name).filter((name) => nodes.get(name)?.state !== "ready");
  if (away.length > 0) throw new LabError(`${away.join(", ")} did not find the new leader`);
  return { ...result, restartedTasks: endedBetween(before, await api.tasks()) };
}

/** The client asks these hosts in turn, from before the work until each has had a request after it. */
async function underRequests<Result>(
  { client }: LargeCluster,
  hosts: readonly Host[],
  work: () => Promise<Result>,
): Promise<Result & { readonly requests: Requests }> {
  const urls = hosts.map(({ ip }) => `http://${ip}:${WEB.port}/`);
  await using load = await startLoad(client, { urls, ...LOAD });
  const result = await work();
  await load.more(hosts.length * LOAD.connections);
  const { sent, failed, slowestMs } = await load.stop();
  return { ...result, requests: { sent, failed, slowestMs } };
}
