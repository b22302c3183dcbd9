/** The part "overload": three managers with pauses, cut links, slow disks and little CPU time, with Weft and with Docker Swarm. */
import { setTimeout as pause } from "node:timers/promises";
import { InvalidParameterError } from "../../src/base/errors.ts";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { harmSince } from "../control/answers.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import { Probing } from "../control/probing.ts";
import { leaderOf } from "../idle/election.ts";
import type { Options } from "../options.ts";
import type { Progress } from "../progress.ts";
import { ROWS, type Row } from "./rows.ts";
import { timed, type Write, writeUntil } from "./writes.ts";

export interface OverloadRound {
  readonly title: string;
  /** Containers that were created without a user's command: second copies and restarts. */
  readonly newTasks: number;
  /** Absent if no host answers the published port. */
  readonly requests?: { readonly sent: number; readonly lost: number };
  readonly writes: readonly Write[];
}

export interface OverloadResult {
  readonly kind: ClusterKind;
  readonly rounds: readonly OverloadRound[];
  /** Reasons for missing figures. */
  readonly notes: readonly string[];
}

export interface OverloadReport {
  readonly clusters: readonly OverloadResult[];
}

const KINDS: readonly ClusterKind[] = ["Weft", "Docker Swarm"];
/** Clients use this service, and an update replaces its tasks. */
const WEB = "web";
const BYSTANDERS = ["one", "two", "three"];
const SERVICES = [WEB, ...BYSTANDERS];
const REPLICAS = 3;
const PORT = 8080;
const REQUEST_INTERVAL_MS = 300;
/** Clients begin this long before the fault. */
const LEAD_MS = 2_000;
/** The update begins when the hosts are overloaded. */
const UPDATE_AFTER_MS = 5_000;
/** A round continues for this time after its fault, because a node that has missed heartbeats is declared down later. */
const AFTERMATH_MS = 15_000;
const POLL_MS = 500;

export async function benchOverload(
  options: Pick<Options, "isQuick" | "rows">,
  progress: Progress,
): Promise<OverloadReport> {
  const rows = selectRows(options);
  progress.part("Overload: three managers with Weft, and three with Docker Swarm");
  // Both clusters mostly wait.
  return { clusters: await Promise.all(KINDS.map((kind) => measure(kind, rows, progress))) };
}

function selectRows({ isQuick, rows }: Pick<Options, "isQuick" | "rows">): readonly Row[] {
  const unknown = rows.find((text) => !ROWS.some(({ title }) => title.includes(text)));
  if (unknown !== undefined) {
    const titles = ROWS.map(({ title }) => title).join("; ");
    throw new InvalidParameterError(
      `no row has "${unknown}" in its title. The rows are: ${titles}`,
    );
  }
  if (rows.length > 0) return ROWS.filter(({ title }) => rows.some((text) => title.includes(text)));
  return ROWS.filter((row) => !isQuick || row.isQuick === true);
}

async function measure(
  kind: ClusterKind,
  rows: readonly Row[],
  progress: Progress,
): Promise<OverloadResult> {
  await using lab = await Lab.create({
    hosts: 3,
    clients: 1,
    images: ["nginx"],
    canSlowDisk: true,
  });
  const cluster = new Cluster(kind, lab.hosts);
  await cluster.form("manager");
  const bench = new OverloadBench(cluster, lab);
  const rounds: OverloadRound[] = [];
  for (const row of rows) {
    progress.step(`${kind}: ${row.title}`);
    rounds.push(await bench.round(row));
  }
  const isAnswered = rounds.some(({ requests }) => requests !== undefined);
  return { kind, rounds, notes: isAnswered ? [] : [await cluster.whyUnanswered()] };
}

class OverloadBench {
  readonly #cluster: Cluster;
  readonly #lab: Lab;

  constructor(cluster: Cluster, lab: Lab) {
    this.#cluster = cluster;
    this.#lab = lab;
  }

  /** One round. It begins and ends with three healthy hosts. */
  async round(row: Row): Promise<OverloadRound> {
    const { hosts, kind } = this.#cluster;
    await this.#spreadTasks();
    const victims = await this.#victimsOf(row);
    const entries = hosts.filter((host) => row.isAway !== true || !victims.includes(host));
    const watched = row.hasUpdate === true ? BYSTANDERS : SERVICES;
    const before = await this.#containers(watched);
    await using probing = await Probing.start(
      this.#lab.client(),
      entries,
      PORT,
      REQUEST_INTERVAL_MS,
    );
    await pause(LEAD_MS);
    const [event, ended] = [Date.now(), new AbortController()];
    const faults = Promise.all(victims.map((host) => row.fault(host, this.#lab)));
    const sockets = entries.map((host) => (kind === "Weft" ? host.weftSocket : host.engineSocket));
    const [writes, update] = await Promise.all([
      writeUntil(sockets, ended.signal),
      row.hasUpdate === true ? this.#update() : [],
      faults.finally(() => ended.abort()),
    ]);
    await pause(AFTERMATH_MS);
    await this.#untilCalm();
    const samples = probing.samples();
    const { requests: sent, failed: lost } = harmSince(samples, event);
    return {
      title: row.title,
      newTasks: (await this.#containers(watched)).difference(before).size,
      ...(samples.some(({ task }) => task !== undefined) ? { requests: { sent, lost } } : {}),
      writes: [...writes, ...update],
    };
  }

  async #victimsOf({ victims }: Row): Promise<readonly Host[]> {
    const { hosts } = this.#cluster;
    const leader = await leaderOf(this.#cluster);
    if (victims === "all") return hosts;
    return victims === "the leader" ? [leader] : hosts.filter((host) => host !== leader).slice(-1);
  }

  async #update(): Promise<readonly Write[]> {
    await pause(UPDATE_AFTER_MS);
    const force = ["service", "update", "--detach", "--no-resolve-image", "--force", WEB];
    return [await timed(() => this.#manage(...force))];
  }

  /** Gives each host one task of each service. After a failover or an update it may have none. */
  async #spreadTasks(): Promise<void> {
    const existing = (await this.#manage("service", "ls", "--format", "{{.Name}}")).split("\n");
    for (const name of SERVICES) {
      if (existing.includes(name)) {
        if (await this.#isSpread(name)) continue;
        await this.#manage("service", "rm", name);
      }
      await this.#manage(
        ...["service", "create", "--detach", "--no-resolve-image", "--name", name],
        ...(name === WEB ? ["--publish", `published=${PORT},target=80`] : []),
        ...["--replicas", `${REPLICAS}`, await this.#cluster.imageID("nginx")],
      );
    }
    await this.#untilCalm();
    if (!(await this.#isSpread(WEB))) throw new LabError(`a host has no task of ${WEB}`);
  }

  async #isSpread(service: string): Promise<boolean> {
    const tasks = await this.#cluster.tasks(service);
    const wanted = tasks.filter(({ desiredState }) => desiredState === "running");
    return new Set(wanted.map(({ nodeID }) => nodeID)).size === REPLICAS;
  }

  /** Resolves when all nodes are ready, no update is under way, and only the wanted tasks run. */
  async #untilCalm(): Promise<void> {
    await this.#cluster.untilAllReady();
    const isCalm = async () => {
      const web = (await this.#cluster.call("GET", `/services/${WEB}`)) as RawService;
      const running = (await this.#cluster.tasks()).filter(({ state }) => state === "running");
      return (
        web.UpdateStatus?.State !== "updating" &&
        running.length === REPLICAS * SERVICES.length &&
        running.every(({ desiredState }) => desiredState === "running")
      );
    };
    await this.#cluster.until(isCalm, "only the wanted tasks to run", POLL_MS);
  }

  async #containers(services: readonly string[]): Promise<ReadonlySet<string>> {
    const tasks = await Promise.all(services.map((name) => this.#cluster.tasks(name)));
    return new Set(tasks.flat().flatMap(({ containerID }) => containerID || []));
  }

  #manage(...args: readonly string[]): Promise<string> {
    return this.#cluster.docker(this.#cluster.manager, args);
  }
}

interface RawService {
  readonly UpdateStatus?: { readonly State?: string };
}
