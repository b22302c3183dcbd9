/**
 * `node worker.ts PLAN`, run in a host's network: starts and stops a service beside many containers in its overlay
 * network, and prints the times.
 */
import { setTimeout as pause } from "node:timers/promises";
import { systemClock } from "../../src/base/clock.ts";
import { CLOSE_AFTER_MS } from "../../src/kernel/nft/libnftables.ts";
import { NftSocket } from "../../src/kernel/nft/nft-socket.ts";
import { inNetworkNamespace } from "../../src/kernel/system/netns.ts";
import { timed } from "../../src/lab/timed.ts";
import { Datapath } from "../../src/node/datapath/datapath.ts";
import type { MeshView } from "../../src/node/datapath/desired/mesh-view.ts";
import { openHostKernel } from "../host-kernel.ts";
import { Client } from "./clients.ts";
import {
  CHANGING,
  type NeighboursInit,
  neighboursOf,
  neighboursView,
  virtualIPOf,
  withService,
} from "./view.ts";

export interface NeighboursWork extends NeighboursInit {
  readonly rounds: number;
}

/** The times of one service's life. */
export interface Round {
  /** For the new virtual IP, and then for its endpoint. */
  readonly startCPUMs: number;
  /** For the endpoint that drains, and then for its removal. */
  readonly stopCPUMs: number;
  /** From the view with the draining endpoint until the rules of all containers have changed. */
  readonly outOfUseMs: number;
}

export interface NeighboursTimes {
  readonly idle: readonly Round[];
  /** Each container has a connection to another service. */
  readonly connected: readonly Round[];
  /** Each one also has a connection to the task, which is open when the task leaves. */
  readonly tcp: readonly Round[];
  readonly udp: readonly Round[];
}

/** The precision of `outOfUseMs`. */
const POLL_MS = 5;

async function main(plan: NeighboursWork): Promise<void> {
  const components = await openHostKernel();
  const init = { memoPath: "/run/bench-datapath.json" };
  const datapath = new Datapath({ ...components, clock: systemClock }, init);
  const view = neighboursView(plan);
  await datapath.apply(view);
  const containers = neighboursOf(plan.neighbours);
  const sockets = containers.map(({ sandbox }) =>
    inNetworkNamespace(sandbox, () => new NftSocket()),
  );
  const clients: Client[] = [];
  for (const container of containers) clients.push(await Client.in(container));
  const measure = async (use: (client: Client) => Promise<void> = async () => {}) => {
    const rounds: Round[] = [];
    const useTask = () => Promise.all(clients.map(use));
    while (rounds.length < plan.rounds)
      rounds.push(await roundOf(datapath, view, sockets, useTask));
    return rounds;
  };
  const idle = await measure();
  await Promise.all(clients.map((client, at) => client.connect(virtualIPOf(at))));
  const connected = await measure();
  const udp = await measure(async (client) => client.sendDatagram(virtualIPOf(CHANGING)));
  const tcp = await measure((client) => client.connect(virtualIPOf(CHANGING)));
  const times: NeighboursTimes = { idle, connected, tcp, udp };
  process.stdout.write(JSON.stringify(times), () => process.exit(0));
}

async function roundOf(
  datapath: Datapath,
  view: MeshView,
  sockets: readonly NftSocket[],
  useTask: () => Promise<unknown>,
): Promise<Round> {
  await cpuMsOf(() => datapath.apply(view));
  const startCPUMs = await cpuMsOf(async () => {
    await datapath.apply(withService(view, "starting"));
    await datapath.apply(withService(view, "live"));
  });
  await useTask();
  let outOfUseMs = 0;
  const stopCPUMs = await cpuMsOf(async () => {
    [outOfUseMs] = await Promise.all([
      timed(() => untilAllChange(sockets)),
      datapath.apply(withService(view, "draining")),
    ]);
    await datapath.apply(withService(view));
  });
  return { startCPUMs, stopCPUMs, outOfUseMs };
}

async function untilAllChange(sockets: readonly NftSocket[]): Promise<void> {
  const before = new Map(sockets.map((socket) => [socket, socket.generation()]));
  for (const [socket, generation] of before) {
    while (socket.generation() === generation) await pause(POLL_MS);
  }
}

/** Includes the closing of the action's sockets. */
async function cpuMsOf(action: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage();
  await action();
  await pause(2 * CLOSE_AFTER_MS);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}

if (import.meta.main) await main(JSON.parse(process.argv[2] ?? "{}") as NeighboursWork);
