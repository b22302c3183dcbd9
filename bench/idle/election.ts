/** The time for which a cluster of three managers accepts no write after the loss of its leader. */
import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { until } from "../../src/lab/until.ts";
import { Cluster } from "../control/cluster.ts";

const RETRY_MS = 100;
/** After this time another write begins beside an open one, which may have been forwarded to the lost leader. */
const UNANSWERED_MS = 1_000;
const WAIT_MS_MAX = 120_000;
/** The time for a returned manager to open all its connections again. */
const SETTLE_MS = 5_000;

interface RawNode {
  readonly Spec?: { readonly Role?: string };
  readonly Description?: { readonly Hostname?: string };
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability?: string };
}

/** Resolves when the leader reaches all managers. */
export function leaderOf(cluster: Cluster): Promise<Host> {
  const look = async () => {
    const nodes = (await cluster.call("GET", "/nodes")) as readonly RawNode[];
    const managers = nodes.filter(({ Spec }) => Spec?.Role === "manager");
    if (managers.some((node) => node.ManagerStatus?.Reachability !== "reachable")) return undefined;
    const leader = managers.find((node) => node.ManagerStatus?.Leader === true);
    return cluster.hosts.find(({ name }) => name === leader?.Description?.Hostname);
  };
  return until(look, { what: `a leader of ${cluster.kind}`, timeoutMs: WAIT_MS_MAX });
}

/** Unplugs the leader, and plugs it in again after the first write. */
export async function timeElection(cluster: Cluster): Promise<number> {
  const leader = await leaderOf(cluster);
  const others = cluster.hosts.filter((host) => host !== leader);
  await leader.cut();
  const ms = await timeFirstWrite(new Cluster(cluster.kind, others));
  await leader.reconnect();
  await timeFirstWrite(new Cluster(cluster.kind, [leader]));
  await pause(SETTLE_MS);
  return ms;
}

export async function timeFirstWrite(cluster: Cluster): Promise<number> {
  const start = performance.now();
  const accepted = Promise.withResolvers<true>();
  while (performance.now() - start < WAIT_MS_MAX) {
    const write = cluster
      .call("POST", "/configs/create", { Name: randomUUID(), Data: btoa("a") })
      .then(() => accepted.resolve(true))
      .catch(() => pause(RETRY_MS));
    const isAccepted = await Promise.race([accepted.promise, write, pause(UNANSWERED_MS)]);
    if (isAccepted === true) return performance.now() - start;
  }
  throw new LabError(`${cluster.kind} accepts no write on ${cluster.manager.name}`);
}
