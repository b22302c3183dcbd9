/**
 * The part "drains": which requests clients lose while both tasks of a service are replaced. Each row has two services
 * that update at the same time. One has Weft's default, and the tasks of the other get their stop signal at once.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { cleanUpAtExit } from "../../src/lab/exit.ts";
import { Lab } from "../../src/lab/lab.ts";
import type { Machine } from "../../src/lab/machine.ts";
import { LABELS } from "../../src/shared/cluster/labels/label-table.ts";
import { Cluster } from "../control/cluster.ts";
import type { Progress } from "../progress.ts";
import { startBalancer } from "./balancers.ts";
import { startClients } from "./clients/clients.ts";
import { moveAway } from "./distance.ts";
import { type Distance, FAR_MS, ROWS, type Row, titleOf } from "./rows.ts";
import {
  backendCommand,
  prepareServer,
  type ServerCommand,
  writeServers,
} from "./servers/servers.ts";
import { MOUNT, PORT } from "./servers/task.ts";
import type { Counts } from "./tally.ts";

const REPLICAS = 2;
/** Each service has a port of its own, from this one on. */
const FIRST_PORT = 9000;
/** The clients go on for this time after the update, so that each uses its connection again. */
const AFTER_MS = 1_000;
/** Interval between checks of an update, and so the precision of its time. */
const POLL_MS = 50;
const WAIT_MS = 120_000;
/** Without the second label, Weft would still ask clients to close while the Engine delivers the signal. */
const AT_ONCE = [
  "--label",
  `${LABELS.drainTimeout.name}=0`,
  "--label",
  `${LABELS.drainIdle.name}=none`,
];

export interface Update extends Readonly<Record<Distance, Counts>> {
  /** From the command until only new tasks run. */
  readonly tookMs: number;
}

export interface RowResult {
  readonly row: Row;
  readonly drained: Update;
  readonly atOnce: Update;
}

export interface DrainsReport {
  readonly rows: readonly RowResult[];
}

interface Stage extends Readonly<Record<Distance, Machine>> {
  readonly cluster: Cluster;
  /** The servers' files. */
  readonly directory: string;
}

export async function benchDrains(
  options: { readonly isQuick: boolean },
  progress: Progress,
  rows = options.isQuick ? ROWS.filter(isQuickRow) : ROWS,
): Promise<DrainsReport> {
  progress.part("Drains: two hosts with Weft, near and far clients");
  await using lab = await Lab.create({ hosts: 2, clients: 2, images: ["nginx", "node", "caddy"] });
  const stage = await prepare(lab);
  const results: RowResult[] = [];
  for (const [index, row] of rows.entries()) {
    progress.step(`${index + 1} of ${rows.length}: ${titleOf(row)}`);
    results.push(await measure(stage, row, FIRST_PORT + 2 * index));
  }
  return { rows: results };
}

function isQuickRow({ server, stop }: Row): boolean {
  return server === "Node.js" && stop === "graceful";
}

async function prepare(lab: Lab): Promise<Stage> {
  const cluster = new Cluster("Weft", lab.hosts);
  const [near, far] = [lab.client(1), lab.client(2)];
  const directory = mkdtempSync(join(tmpdir(), "weft-drains-"));
  cleanUpAtExit(() => rmSync(directory, { recursive: true, force: true }));
  await writeServers(directory, cluster.manager.name);
  await near.spawn(backendCommand(directory));
  await moveAway(lab, far, near, FAR_MS);
  await cluster.form();
  return { cluster, near, far, directory };
}

async function measure(stage: Stage, row: Row, port: number): Promise<RowResult> {
  const command = prepareServer(row, stage.directory, stage.near.ip);
  await Promise.all([
    createService(stage, command, port, []),
    createService(stage, command, port + 1, AT_ONCE),
  ]);
  const updates = await Promise.all([load(stage, row, port), load(stage, row, port + 1)]);
  const [drained, atOnce] = await Promise.all([updates[0](), updates[1]()]);
  await stage.cluster.docker(stage.cluster.manager, [
    "service",
    "rm",
    nameOf(port),
    nameOf(port + 1),
  ]);
  return { row, drained, atOnce };
}

function nameOf(port: number): string {
  return `port-${port}`;
}

async function createService(
  { cluster, directory }: Stage,
  { image, stopSignal, args }: ServerCommand,
  port: number,
  options: readonly string[],
): Promise<void> {
  await cluster.docker(cluster.manager, [
    ...["service", "create", "--detach", "--name", nameOf(port), "--replicas", `${REPLICAS}`],
    ...["--publish", `${port}:${PORT}`, "--stop-signal", stopSignal, ...options],
    ...["--mount", `type=bind,src=${directory},dst=${MOUNT},readonly`],
    ...[await cluster.imageID(image), ...args],
  ]);
  await cluster.untilRunning(REPLICAS, nameOf(port));
}

/** Starts a service's clients. The result updates the service, and ends them. */
async function load(stage: Stage, row: Row, port: number): Promise<() => Promise<Update>> {
  const [endNear, endFar] = await Promise.all([
    loadFrom(stage.near, stage, row, port),
    loadFrom(stage.far, stage, row, port),
  ]);
  return async () => {
    const tookMs = await update(stage.cluster, nameOf(port));
    await pause(AFTER_MS);
    const [near, far] = await Promise.all([endNear(), endFar()]);
    return { tookMs, near, far };
  };
}

async function loadFrom(
  machine: Machine,
  { cluster, directory }: Stage,
  { protocol, balancer }: Row,
  port: number,
): Promise<() => Promise<Counts>> {
  const { name, ip } = cluster.manager;
  const front = balancer && (await startBalancer(balancer, machine, ip, port));
  const host = front === undefined ? name : "127.0.0.1";
  const certificate = join(directory, "certificate.pem");
  const end = await startClients(machine, { protocol, host, port, certificate });
  return async () => {
    const counts = await end();
    await front?.end();
    return counts;
  };
}

/** Replaces all tasks, and resolves with the time until only new ones run. */
export async function update(cluster: Cluster, service: string): Promise<number> {
  const running = async () => {
    const tasks = await cluster.tasks(service);
    return tasks.filter(({ state }) => state === "running").map(({ containerID }) => containerID);
  };
  const old = await running();
  const startedAt = performance.now();
  await cluster.docker(cluster.manager, ["service", "update", "--detach", "--force", service]);
  while (performance.now() - startedAt < WAIT_MS) {
    const now = await running();
    if (now.length === REPLICAS && !now.some((id) => old.includes(id))) {
      return performance.now() - startedAt;
    }
    await pause(POLL_MS);
  }
  throw new Error(`the update of ${service} took more than ${WAIT_MS / 1_000} s`);
}
