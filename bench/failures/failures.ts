/**
 * The part "failures": one of three managers loses its power or its network, with Weft and with Docker's Swarm mode. It is
 * not the leader, whose loss the part "idle" times.
 */
import { setTimeout as pause } from "node:timers/promises";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import type { Machine } from "../../src/lab/machine.ts";
import { INTERRUPTION_WINDOW_MS } from "../../src/manager/scheduler/recent-failures.ts";
import { harmSince } from "../control/answers.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import { Probing } from "../control/probing.ts";
import { leaderOf } from "../idle/election.ts";
import type { Progress } from "../progress.ts";

export const FAILURES = ["crash", "cut"] as const;
export type FailureKind = (typeof FAILURES)[number];

/** All times are from the failure, except for `surplusGoneMs`. */
export interface FailureRound {
  readonly noticedMs: number;
  readonly runningElsewhereMs: number;
  /** Time of the last failed or delayed connection through the other hosts. Absent if no host answers. */
  readonly lastHarmedMs?: number;
  readonly failed?: number;
  /** Time from the network's return until no replaced container is left on that host. */
  readonly surplusGoneMs?: number;
}

export interface FailureResult {
  readonly kind: ClusterKind;
  readonly rounds: Readonly<Record<FailureKind, readonly FailureRound[]>>;
  /** Reasons for missing figures. */
  readonly notes: readonly string[];
}

export interface FailuresReport {
  readonly clusters: readonly FailureResult[];
}

const KINDS: readonly ClusterKind[] = ["Weft", "Docker Swarm"];
const ROUNDS = 5;
const ROUNDS_QUICK = 2;
const SERVICE = "bench";
const PORT = 8080;
const REPLICAS = 6;
/** Clients continue for this time, to see the effects. */
const AFTERMATH_MS = 2_000;
/** A mesh that has not answered by then does not work on this kernel. */
const ANSWER_TIMEOUT_MS = 5_000;

export async function benchFailures(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<FailuresReport> {
  const count = options.isQuick ? ROUNDS_QUICK : ROUNDS;
  progress.part("Failures: three managers with Weft, and three with Docker Swarm");
  // Both clusters mostly wait.
  return { clusters: await Promise.all(KINDS.map((kind) => measure(kind, count, progress))) };
}

async function measure(
  kind: ClusterKind,
  count: number,
  progress: Progress,
): Promise<FailureResult> {
  await using lab = await Lab.create({ hosts: 3, clients: 1, images: ["nginx"] });
  const bench = new FailureBench(new Cluster(kind, lab.hosts), lab.client());
  await bench.form();
  const rounds = { crash: [] as FailureRound[], cut: [] as FailureRound[] };
  for (let round = 1; round <= count; round++) {
    for (const failure of FAILURES) {
      progress.step(`${kind}: ${failure}, ${round} of ${count}`);
      rounds[failure].push(await bench.round(failure));
    }
  }
  return { kind, rounds, notes: await bench.notes(rounds) };
}

class FailureBench {
  readonly #cluster: Cluster;
  readonly #client: Machine;
  readonly #victim: Host;
  readonly #others: readonly Host[];
  #image = "";

  constructor(cluster: Cluster, client: Machine) {
    this.#cluster = cluster;
    this.#client = client;
    this.#victim = cluster.hosts.at(-1) ?? cluster.manager;
    this.#others = cluster.hosts.filter((host) => host !== this.#victim);
  }

  async form(): Promise<void> {
    await this.#cluster.form("manager");
    this.#image = await this.#cluster.imageID("nginx");
  }

  async notes(rounds: FailureResult["rounds"]): Promise<readonly string[]> {
    const isAnswered = Object.values(rounds)
      .flat()
      .some(({ lastHarmedMs }) => lastHarmedMs !== undefined);
    return isAnswered ? [] : [await this.#cluster.whyUnanswered()];
  }

  /** One round. It begins and ends with three healthy hosts and no service. */
  async round(failure: FailureKind): Promise<FailureRound> {
    if ((await leaderOf(this.#cluster)) === this.#victim)
      throw new LabError(`${this.#victim.name} leads, and a round needs a follower`);
    await this.#create();
    const id = (await this.#cluster.nodes()).get(this.#victim.name)?.id;
    await using probing = await Probing.start(this.#client, this.#others, PORT);
    const isAnswered = await answers(probing);
    const [event, start] = [Date.now(), performance.now()];
    const failing = failure === "crash" ? this.#victim.crash() : this.#victim.cut();
    await this.#cluster.until(() => this.#isNoticed(), `the failure of ${this.#victim.name}`);
    const noticedMs = performance.now() - start;
    await this.#cluster.untilRunning(REPLICAS, SERVICE, id);
    const runningElsewhereMs = performance.now() - start;
    await failing;
    await pause(AFTERMATH_MS);
    const harm = isAnswered ? harmSince(probing.samples(), event) : undefined;
    const surplusGoneMs = await this.#restore(failure);
    // A manager's return can cause an election.
    await leaderOf(this.#cluster);
    await this.#remove();
    return {
      noticedMs,
      runningElsewhereMs,
      ...(harm === undefined ? {} : { lastHarmedMs: harm.lastMs, failed: harm.failed }),
      ...(surplusGoneMs === undefined ? {} : { surplusGoneMs }),
    };
  }

  /**
   * Restores the host. Returns the time until its replaced containers are gone; a host that lost its power has
   * none.
   */
  async #restore(failure: FailureKind): Promise<number | undefined> {
    if (failure === "crash") {
      await this.#victim.restart();
      await this.#cluster.untilAllReady();
      // Weft's scheduler avoids a host whose tasks were interrupted, and the next round needs tasks there.
      if (this.#cluster.kind === "Weft") await pause(INTERRUPTION_WINDOW_MS + AFTERMATH_MS);
      return undefined;
    }
    await this.#victim.reconnect();
    // The clock starts only now: while the kernel cleans up namespaces, creating a link may take seconds.
    const start = performance.now();
    const isFree = async () => (await this.#containers()).length === 0;
    await this.#cluster.until(isFree, "no surplus task to be left");
    const ms = performance.now() - start;
    await this.#cluster.untilAllReady();
    return ms;
  }

  async #containers(): Promise<readonly string[]> {
    const filter = `label=com.docker.swarm.service.name=${SERVICE}`;
    const listed = await this.#victim.engineOk(["ps", "-q", "--filter", filter]);
    return listed.split("\n").filter((line) => line !== "");
  }

  /** Creates the service again for each round, because the returned host has no task of the last one. */
  async #create(): Promise<void> {
    await this.#manage(
      ...["service", "create", "--detach", "--no-resolve-image", "--name", SERVICE],
      ...["--publish", `published=${PORT},target=80`, "--replicas", `${REPLICAS}`, this.#image],
    );
    await this.#cluster.untilRunning(REPLICAS, SERVICE);
    const share = REPLICAS / this.#cluster.hosts.length;
    const { length } = await this.#containers();
    if (length !== share) {
      throw new LabError(`${this.#victim.name} has ${length} tasks, and a round needs ${share}`);
    }
  }

  async #remove(): Promise<void> {
    await this.#manage("service", "rm", SERVICE);
    const isOver = async () => (await this.#cluster.tasks()).length === 0;
    await this.#cluster.until(isOver, "no task to be left");
  }

  async #isNoticed(): Promise<boolean> {
    return (await this.#cluster.nodes()).get(this.#victim.name)?.state !== "ready";
  }

  #manage(...args: readonly string[]): Promise<string> {
    return this.#cluster.docker(this.#cluster.manager, args);
  }
}

/** Whether the port is answered. A hundred answers mean that the client runs steadily. */
async function answers(probing: Probing): Promise<boolean> {
  const deadline = performance.now() + ANSWER_TIMEOUT_MS;
  while (performance.now() < deadline) {
    const answered = probing.samples().filter(({ task }) => task !== undefined);
    if (answered.length >= 100) return true;
    await pause(50);
  }
  return false;
}
