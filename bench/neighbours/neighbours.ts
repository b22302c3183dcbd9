/** The part "neighbours": what a task's start and stop cost a node with many containers in the task's overlay network. */

import { LabError } from "../../src/lab/errors.ts";
import { Lab } from "../../src/lab/lab.ts";
import { makeContainers } from "../networks/networks.ts";
import type { Progress } from "../progress.ts";
import { neighboursOf } from "./view.ts";
import type { NeighboursTimes, NeighboursWork } from "./worker.ts";

const SIZES = [5, 50, 200];
const SIZES_QUICK = [5, 50];
const ROUNDS = 5;
const WORKER = new URL("./worker.ts", import.meta.url).pathname;
const WORKER_TIMEOUT_MS = 600_000;

export interface NeighboursResult extends NeighboursTimes {
  readonly neighbours: number;
}

export interface NeighboursReport {
  readonly rounds: number;
  readonly sizes: readonly NeighboursResult[];
}

export async function benchNeighbours(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<NeighboursReport> {
  const sizes = options.isQuick ? SIZES_QUICK : SIZES;
  progress.part(`Neighbours: ${sizes.join(", ")} containers of one overlay network on a node`);
  const results: NeighboursResult[] = [];
  for (const neighbours of sizes) {
    progress.step(`${neighbours} containers`);
    results.push(await measure(neighbours));
  }
  return { rounds: ROUNDS, sizes: results };
}

async function measure(neighbours: number): Promise<NeighboursResult> {
  await using lab = await Lab.create({ hosts: 1, clients: 0, engine: false });
  const host = lab.host(1);
  await makeContainers(host, neighboursOf(neighbours));
  const plan: NeighboursWork = { neighbours, underlayAddress: host.ip, rounds: ROUNDS };
  const argv = [process.execPath, WORKER, JSON.stringify(plan)];
  const { code, stdout, stderr } = await host.exec(argv, { timeoutMs: WORKER_TIMEOUT_MS });
  if (code !== 0) throw new LabError(`${neighbours} neighbours: ${stderr}`);
  return { neighbours, ...(JSON.parse(stdout) as NeighboursTimes) };
}
