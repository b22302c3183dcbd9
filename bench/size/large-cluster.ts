/** A cluster of three managers without tasks and many workers, with a meter of Weft's CPU time on each host. */
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import type { Lab } from "../../src/lab/lab.ts";
import type { Machine } from "../../src/lab/machine.ts";
import { until } from "../../src/lab/until.ts";
import { Cluster } from "../control/cluster.ts";
import { leaderOf } from "../idle/election.ts";
import { type CPUTime, meterHosts } from "../starts/host-cpu.ts";
import { prioritize } from "./priority.ts";

const MANAGERS = 3;
/** More starts at once only lengthen each of them, until one exceeds its time limit. */
const STARTS_AT_A_TIME = 4;
const POLL_MS = 100;
/** A longer step means that the machine does not carry the cluster. The part then fails. */
const WAIT_MS_MAX = 120_000;

/** The duration of some work, and the CPU time of Weft's own programs in it. */
export interface Cost {
  readonly ms: number;
  readonly leaderCPUMs: number;
  /** The mean of all workers. */
  readonly workerCPUMs: number;
}

export class LargeCluster {
  readonly leader: Host;
  /** The API of a follower. Its answers to the benchmark's many reads cost the leader no CPU time. */
  readonly api: Cluster;
  readonly hosts: readonly Host[];
  readonly workers: readonly Host[];
  readonly client: Machine;
  readonly #meters: ReadonlyMap<Host, () => CPUTime>;

  private constructor(lab: Lab, leader: Host) {
    const others = lab.hosts.filter((host) => host !== leader);
    this.leader = leader;
    this.api = new Cluster("Weft", [...others, leader]);
    this.hosts = lab.hosts;
    this.workers = lab.hosts.slice(MANAGERS);
    this.client = lab.client();
    this.#meters = new Map(lab.hosts.map((host) => [host, meterHosts(lab, [host])]));
  }

  /** The lab's Engines must not run yet. */
  static async form(lab: Lab): Promise<LargeCluster> {
    const [managers, workers] = [lab.hosts.slice(0, MANAGERS), lab.hosts.slice(MANAGERS)];
    await inTurns(lab.hosts, (host) => host.startEngineWith(["nginx"]));
    await inTurns(workers, (host) => host.startDaemon());
    const core = new Cluster("Weft", managers);
    await core.form("manager");
    for (const host of managers) {
      prioritize(host, "manager");
      await core.manager.dockerOk(["node", "update", "--availability", "drain", host.name]);
    }
    const token = (await core.manager.dockerOk(["swarm", "join-token", "-q", "worker"])).trim();
    // Every node works on each join, so two at once would exhaust the shared cores.
    for (const host of workers) {
      await host.dockerOk(["swarm", "join", "--token", token, `${core.manager.ip}:2377`]);
      prioritize(host, "worker");
    }
    await new Cluster("Weft", lab.hosts).untilAllReady();
    return new LargeCluster(lab, await leaderOf(core));
  }

  async until(look: () => Promise<boolean>, what: string): Promise<void> {
    await until(look, { what, intervalMs: POLL_MS, timeoutMs: WAIT_MS_MAX });
  }

  async costOf(work: () => Promise<void>): Promise<Cost> {
    const [before, start] = [this.#cpuTimes(), performance.now()];
    await work();
    const [after, ms] = [this.#cpuTimes(), performance.now() - start];
    await this.requireSameLeader();
    return {
      ms,
      leaderCPUMs: after.leaderMs - before.leaderMs,
      workerCPUMs: (after.workersMs - before.workersMs) / this.workers.length,
    };
  }

  /** After an election, the figures of the leader would be those of a follower. */
  async requireSameLeader(): Promise<void> {
    const leader = await leaderOf(this.api);
    if (leader === this.leader) return;
    throw new LabError(`${leader.name} has replaced the leader ${this.leader.name} by itself`);
  }

  #cpuTimes(): { readonly leaderMs: number; readonly workersMs: number } {
    const ownMs = (host: Host) => this.#meters.get(host)?.().ownMs ?? Number.NaN;
    const workersMs = this.workers.reduce((sum, host) => sum + ownMs(host), 0);
    return { leaderMs: ownMs(this.leader), workersMs };
  }
}

async function inTurns(hosts: readonly Host[], work: (host: Host) => Promise<void>): Promise<void> {
  const waiting = hosts.values();
  const takeTurns = async () => {
    for (const host of waiting) await work(host);
  };
  await Promise.all(Array.from({ length: STARTS_AT_A_TIME }, takeTurns));
}
