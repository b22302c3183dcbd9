/**
 * HTTP with wrk on one thread: on kept connections, with a new connection for each request, and at a given rate.
 */
import { LabError } from "../../src/lab/errors.ts";
import type { Place } from "../../src/lab/place.ts";
import { withCPUTime } from "../cpu.ts";
import { histogramOf } from "../stats.ts";
import type { Load, Run, Target } from "./load.ts";

/** wrk accepts whole seconds only. More rounds are better than longer ones. */
const RUN_S = 1;
const SCRIPT = new URL("./wrk.lua", import.meta.url).pathname;

export interface WrkInit {
  readonly connections: number;
  /** Mean pause of each connection before a request. */
  readonly pauseMs?: number;
  readonly closes?: boolean;
  /** "/" by default. */
  readonly path?: string;
  /** Less than a second. wrk may need 100 ms more. */
  readonly durationMs?: number;
}

export const HTTP_LOADS: readonly Load[] = [
  httpLoad("keep-alive-1", "HTTP, 1 kept connection", { connections: 1 }),
  httpLoad("keep-alive-64", "HTTP, 64 kept connections", { connections: 64 }),
  httpLoad("new-connection", "HTTP, a new connection for each request", {
    connections: 32,
    closes: true,
  }),
  // 16 connections with pauses of 8 ms make some 1,900 requests/s, a tenth of what the slowest path can carry.
  httpLoad("paced", "HTTP latency at 2,000 requests/s", { connections: 16, pauseMs: 8 }),
];

function httpLoad(name: string, title: string, init: WrkInit): Load {
  return {
    name,
    title,
    unit: "requests/s",
    cpuUnit: "µs/request",
    served: "http",
    isPaced: init.pauseMs !== undefined,
    run: (client, target) => runWrk(client, target, init),
  };
}

/** Runs wrk for one second, and measures the CPU time. */
export async function runWrk(client: Place, target: Target, init: WrkInit): Promise<Run> {
  const { value: result, busyS } = await withCPUTime(() => askWithWrk(client, target, init));
  const completed = result.requests - result.failed;
  return {
    rate: completed / (result.durationUs / 1e6),
    cpu: (busyS * 1e6) / Math.max(1, completed),
    failed: result.failed,
    latency: histogramOf(result.quantiles, result.requests),
  };
}

/** Runs wrk for one second at most. */
export async function askWithWrk(client: Place, target: Target, init: WrkInit): Promise<WrkResult> {
  const closes = init.closes === true ? ["--header", "Connection: close"] : [];
  const argv = [
    ...["wrk", "--threads", "1", "--connections", `${init.connections}`],
    ...["--duration", `${RUN_S}s`, "--timeout", "2s", "--script", SCRIPT, ...closes],
    ...[`http://${target.address}:${target.port}${init.path ?? "/"}`, "--", `${init.pauseMs ?? 0}`],
    ...(init.durationMs === undefined ? [] : [`${init.durationMs}`]),
  ];
  const { stdout, stderr } = await client.exec(argv);
  return decode(stdout, stderr);
}

export interface WrkResult {
  readonly requests: number;
  /** The size of all answers, with their headers and with the unfinished ones. */
  readonly bytes: number;
  readonly durationUs: number;
  /** The idle time of all the machine's processors, in steps of 10 ms. */
  readonly idleMs: number;
  readonly failed: number;
  /** Percentages, each with the latency in microseconds that this share of requests did not exceed. */
  readonly quantiles: readonly (readonly [percent: number, latencyUs: number])[];
}

function decode(stdout: string, stderr: string): WrkResult {
  const line = /^RESULT (.*)$/m.exec(stdout)?.[1];
  if (line === undefined) throw new LabError(`wrk gave no result: ${stdout}${stderr}`);
  return JSON.parse(line) as WrkResult;
}
