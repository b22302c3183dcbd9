/**
 * Sends many requests at once from one place in the lab, each with a real address and port. probe.ts is the
 * program that sends them.
 */
import assert from "node:assert/strict";
import { parseAnswer } from "../../src/lab/images.ts";
import { NODE } from "../../src/lab/node-command.ts";
import type { Place } from "../../src/lab/place.ts";
import type { Service } from "../../src/lab/process.ts";
import { answersPing, unixHttp } from "../../src/lab/unix-http.ts";
import { until } from "../../src/lab/until.ts";
import type { ProbeInit, ProbeOutcome } from "./probe.ts";
import { assertSpread, drawsToReach } from "./random-spread.ts";

export type Probe = ProbeInit;

export interface ProbeResult {
  readonly probe: Probe;
  /** Absent if the request was answered. Otherwise a code such as ECONNREFUSED, ECONNRESET or ETIMEDOUT. */
  readonly error?: string;
  readonly tookMs: number;
  /** The container's short ID and the client's address, as the nginx image reports them. */
  readonly task: string;
  readonly client: string;
}

const PROGRAM = new URL("probe.ts", import.meta.url).pathname;
/** Longer than the timeout of any probe. */
const TIMEOUT_MS = 60_000;

/** One program for each place, because starting one costs more than a hundred probes. */
const probers = new WeakMap<Place, Promise<Prober>>();
let probersStarted = 0;

interface Prober {
  readonly program: Service;
  readonly socketPath: string;
}

/** Sends all probes at once from one place. Connections stay open until the last one is answered. */
export async function probe(place: Place, probes: readonly Probe[]): Promise<ProbeResult[]> {
  const { socketPath } = await proberOf(place);
  const request = { method: "POST", path: "/", body: JSON.stringify(probes) };
  const answer = await unixHttp(socketPath, { ...request, timeoutMs: TIMEOUT_MS });
  assert.equal(answer.status, 200, `probes from ${place.name}: ${answer.body}`);
  const outcomes = JSON.parse(answer.body) as ProbeOutcome[];
  return outcomes.map(({ error, body, tookMs }, index) => {
    const { task, client } = parseAnswer(body);
    const sent = probes[index] as Probe;
    return { probe: sent, tookMs, task, client, ...(error === undefined ? {} : { error }) };
  });
}

/**
 * Asserts that new HTTP connections reach each of these tasks of the nginx image, and no other. They are enough to find one
 * task too many.
 */
export async function assertReaches(
  place: Place,
  target: Pick<Probe, "address" | "port" | "timeoutMs">,
  tasks: readonly { readonly containerID: string }[],
): Promise<ProbeResult[]> {
  const request: Probe = { kind: "http", ...target };
  const results = await probe(place, Array(drawsToReach(tasks.length + 1)).fill(request));
  assertSpread(
    results.map(({ error, task }) => error ?? task),
    tasks.map(({ containerID }) => containerID.slice(0, 12)),
    `the answers at ${target.address}:${target.port}`,
  );
  return results;
}

/** Starts a new program if the place was restarted. */
async function proberOf(place: Place): Promise<Prober> {
  const known = await probers.get(place);
  if (known?.program.running === true) return known;
  const starting = startProber(place);
  probers.set(place, starting);
  return starting;
}

async function startProber(place: Place): Promise<Prober> {
  const socket = `/run/prober-${++probersStarted}.sock`;
  const program = await place.spawn([...NODE, PROGRAM, socket], { name: "prober" });
  const socketPath = place.path(socket);
  await until(async () => !program.running || (await answersPing(socketPath)), {
    what: `the prober of ${place.name} to answer`,
    intervalMs: 10,
  });
  assert.ok(program.running, `the prober of ${place.name} ended: ${program.output()}`);
  return { program, socketPath };
}
