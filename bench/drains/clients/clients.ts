/** Starts the clients of a protocol on a machine of the lab. */
import { join } from "node:path";
import { LabError } from "../../../src/lab/errors.ts";
import type { Machine } from "../../../src/lab/machine.ts";
import { lastLines } from "../../../src/lab/process.ts";
import { until } from "../../../src/lab/until.ts";
import type { Counts } from "../tally.ts";
import type { Target } from "./client.ts";

const WORKER = join(import.meta.dirname, "clients-worker.ts");

/** Resolves when each connection has had an answer. The result ends the clients, and resolves with their counts. */
export async function startClients(
  machine: Machine,
  target: Target,
): Promise<() => Promise<Counts>> {
  const env = { NODE_EXTRA_CA_CERTS: target.certificate };
  const worker = await machine.spawn([process.execPath, WORKER, JSON.stringify(target)], { env });
  const failure = () => new LabError(`the clients failed:\n${lastLines(worker.output())}`);
  const what = `${target.protocol} answers at ${machine.name}`;
  await until(() => !worker.running || worker.output().includes("ready\n"), { what });
  if (!worker.running) throw failure();
  return async () => {
    if ((await worker.end()) !== 0) throw failure();
    return JSON.parse(lastLines(worker.output(), 1)) as Counts;
  };
}
