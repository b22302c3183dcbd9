/** The part "managers": three real managers with the sessions and tasks of simulated nodes. */
import { rmSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import type { Service } from "../../src/lab/process.ts";
import { timed } from "../../src/lab/timed.ts";
import { unixHttp } from "../../src/lab/unix-http.ts";
import { until } from "../../src/lab/until.ts";
import type { Progress } from "../progress.ts";
import { type Rest, restOf } from "../size/rest.ts";
import { type Summary, summarize } from "../stats.ts";
import { linesOf, PROBE, totalsIn } from "./lines.ts";

const AGENTS = new URL("./agents.ts", import.meta.url).pathname;
const SIZE = { nodes: 1_000, tasks: 20_000 };
const SIZE_QUICK = { nodes: 100, tasks: 2_000 };
const PROBES = 20;
const SETTLE_MS = 10_000;
const REST_MS = 30_000;
const WAIT_MS_MAX = 900_000;
const TICKS_PER_SECOND = 100;

export interface ManagerFootprint {
  readonly name: string;
  readonly isLeader: boolean;
  /** Resident memory, and CPU time at rest as a share of one core. */
  readonly daemon: { readonly bytes: number; readonly cpuShare: number };
  readonly etcd: { readonly bytes: number; readonly cpuShare: number };
  /** The whole host, counted as in the part "size". */
  readonly rest: Rest;
  /** The sum of the daemon's and etcd's highest resident memory. */
  readonly peakBytes: number;
}

export interface Phase {
  readonly ms: number;
  /** CPU time of the three managers, etcd included. Other programs on the machine do not change it. */
  readonly cpuMs: number;
}

export interface ManagersReport {
  readonly nodes: number;
  readonly tasks: number;
  readonly joined: Phase;
  /** From the request for the service until all tasks run. */
  readonly started: Phase;
  readonly footprints: readonly ManagerFootprint[];
  /** From a user's request until the node has the task. */
  readonly assignedMs: Summary;
  readonly heartbeatMs: Summary;
}

export async function benchManagers(
  { isQuick }: { readonly isQuick: boolean },
  progress: Progress,
): Promise<ManagersReport> {
  const { nodes, tasks } = isQuick ? SIZE_QUICK : SIZE;
  progress.part(`Managers: three, with ${nodes} nodes and ${tasks} tasks`);
  await using lab = await Lab.create({ hosts: 3, clients: 1 });
  const [first, ...others] = lab.hosts as [Host, ...Host[]];
  // In memory: a thousand nodes on one disk would wait for it.
  const directory = `/dev/shm/weft-agents-${lab.id}`;
  using _files = { [Symbol.dispose]: () => rmSync(directory, { recursive: true, force: true }) };
  progress.step("three managers");
  await Promise.all(lab.hosts.map((host) => host.startDaemon()));
  await first.dockerOk(["swarm", "init", "--advertise-addr", first.ip]);
  const token = async (role: string) =>
    (await first.dockerOk(["swarm", "join-token", "-q", role])).trim();
  const manager = await token("manager");
  for (const host of others) await host.dockerOk(["swarm", "join", "--token", manager, first.ip]);
  for (const { name } of lab.hosts) {
    await first.dockerOk(["node", "update", "--availability", "drain", name]);
  }
  progress.step(`${nodes} nodes join`);
  const addrs = lab.hosts.map(({ ip }) => `${ip}:2377`);
  const argv = [
    process.execPath,
    AGENTS,
    String(nodes),
    directory,
    await token("worker"),
    ...addrs,
  ];
  const agents = await lab.client().spawn(argv);
  const joined = await phaseOf(lab.hosts, () => reached(agents, "connected", nodes));
  progress.step(`${tasks} tasks start`);
  const started = await phaseOf(lab.hosts, async () => {
    await createService(first, "load", tasks);
    await reached(agents, "running", tasks);
  });
  progress.step("at rest");
  await pause(SETTLE_MS);
  const before = totalsIn(agents.output()).length;
  const footprints = await Promise.all(lab.hosts.map(footprintOf));
  const rested = totalsIn(agents.output()).slice(before);
  if (rested.length === 0 || rested.some(({ connected }) => connected < nodes)) {
    throw new LabError("the simulated nodes did not keep their sessions at rest");
  }
  progress.step("assignments");
  const assigned: number[] = [];
  for (let count = 0; count < PROBES; count++) {
    const name = `${PROBE}${count}`;
    const start = Date.now();
    await createService(first, name, 1);
    const line = await until(
      () => linesOf(agents.output()).find((each) => "probe" in each && each.probe === name),
      { what: `${name} to be assigned`, intervalMs: 200 },
    );
    if ("at" in line) assigned.push(line.at - start);
  }
  const heartbeats = totalsIn(agents.output())
    .slice(before)
    .flatMap((each) => each.heartbeats);
  await agents.end("SIGKILL");
  return {
    nodes,
    tasks,
    joined,
    started,
    footprints,
    assignedMs: summarize(assigned),
    heartbeatMs: summarize(heartbeats),
  };
}

async function phaseOf(hosts: readonly Host[], work: () => Promise<unknown>): Promise<Phase> {
  const ticks = async () => {
    const programs = await Promise.all(hosts.map(programsOf));
    return programs.reduce((sum, { daemon, etcd }) => sum + daemon.ticks + etcd.ticks, 0);
  };
  const before = await ticks();
  const ms = await timed(work);
  return { ms, cpuMs: ((await ticks()) - before) * (1_000 / TICKS_PER_SECOND) };
}

async function reached(agents: Service, what: "connected" | "running", count: number) {
  await until(() => (totalsIn(agents.output().slice(-100_000)).at(-1)?.[what] ?? 0) >= count, {
    what: `${count} ${what}`,
    timeoutMs: WAIT_MS_MAX,
    intervalMs: 250,
  });
}

async function createService(host: Host, Name: string, Replicas: number): Promise<void> {
  const body = JSON.stringify({
    Name,
    TaskTemplate: { ContainerSpec: { Image: "simulated" } },
    Mode: { Replicated: { Replicas } },
  });
  const headers = { "content-type": "application/json", "content-length": String(body.length) };
  const request = { method: "POST", path: "/services/create", headers, body, timeoutMs: 60_000 };
  const { status, body: answer } = await unixHttp(host.weftSocket, request);
  if (status !== 201) throw new Error(`${status} ${answer}`);
}

async function footprintOf(host: Host): Promise<ManagerFootprint> {
  const format = ["node", "inspect", "self", "--format", "{{.ManagerStatus.Leader}}"];
  const isLeader = (await host.dockerOk(format)).trim() === "true";
  const before = await programsOf(host);
  const start = performance.now();
  const rest = await restOf(host, REST_MS);
  const after = await programsOf(host);
  const seconds = (performance.now() - start) / 1_000;
  const footprint = (program: "daemon" | "etcd") => ({
    bytes: after[program].bytes,
    cpuShare: (after[program].ticks - before[program].ticks) / TICKS_PER_SECOND / seconds,
  });
  const [daemon, etcd] = [footprint("daemon"), footprint("etcd")];
  const peakBytes = after.daemon.peakBytes + after.etcd.peakBytes;
  return { name: host.name, isLeader, daemon, etcd, rest, peakBytes };
}

async function programsOf(host: Host) {
  const listed = await host.execOk(["ps", "-eo", "pid=,rss=,args=", "-ww"]);
  const program = async (pattern: RegExp) => {
    const line = listed.split("\n").find((each) => pattern.test(each)) ?? "";
    const [pid = "", kilobytes = ""] = line.trim().split(/ +/);
    const ticks = ticksOf(await host.execOk(["cat", `/proc/${pid}/stat`]));
    const status = await host.execOk(["cat", `/proc/${pid}/status`]);
    const peakBytes = Number(/^VmHWM:\s+(\d+)/m.exec(status)?.[1]) * 1_024;
    return { bytes: Number(kilobytes) * 1_024, peakBytes, ticks };
  };
  return {
    daemon: await program(/(weft|main\.[jt]s) daemon\b/),
    etcd: await program(/etcd --name=/),
  };
}

/** utime and stime, fields 14 and 15. The name before them may contain spaces. */
function ticksOf(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return Number(fields[11]) + Number(fields[12]);
}
