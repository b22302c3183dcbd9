/** The part "exec": data through `docker exec` to a task on another node, and to the same task at its own Engine. */
import assert from "node:assert/strict";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { until } from "../../src/lab/until.ts";
import { Swarm } from "../../test/support/swarm.ts";
import { moveAway } from "../drains/distance.ts";
import type { Progress } from "../progress.ts";
import { formWeftCluster } from "../weft-cluster.ts";

const FULL = { megabytes: 300, rounds: 3 };
const QUICK = { megabytes: 50, rounds: 1 };
const ROUND_TRIP_MS = 20;
const WAIT_MS = 600_000;

export interface ExecResult {
  readonly title: string;
  /** For each round, the whole command's time: with the data as its output, as its input, and without data. */
  readonly outputMs: readonly number[];
  readonly inputMs: readonly number[];
  readonly emptyMs: readonly number[];
}

export interface ExecReport {
  readonly megabytes: number;
  /** The first is the task's own Engine. */
  readonly results: readonly ExecResult[];
}

interface Way {
  readonly title: string;
  readonly host: Host;
  readonly socket: string;
  readonly container: string;
}

export async function benchExec(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<ExecReport> {
  const { megabytes, rounds } = options.isQuick ? QUICK : FULL;
  progress.part(`Exec: ${megabytes} MB from and to a task`);
  await using swarm = new Swarm(await Lab.create({ hosts: 4, clients: 1, images: ["busybox"] }));
  const results: ExecResult[] = [];
  for (const way of await prepare(swarm)) {
    progress.step(way.title);
    results.push(await measure(way, megabytes, rounds));
  }
  return { megabytes, results };
}

/** Makes two managers, a worker on their LAN and a distant one. Each worker gets a task. */
async function prepare(swarm: Swarm): Promise<readonly Way[]> {
  const [leader, other, near, far] = [swarm.host(1), swarm.host(2), swarm.host(3), swarm.host(4)];
  await moveAway(swarm.lab, far, swarm.client(), ROUND_TRIP_MS);
  await formWeftCluster(swarm.hosts);
  await swarm.docker("node", "promote", other.name);
  const start = (name: string, host: Host) =>
    swarm.create(
      ...[name, "--constraint", `node.hostname==${host.name}`, "--stop-signal", "SIGKILL"],
      ...["busybox", "sleep", "100000"],
    );
  const [task] = await start("near", near);
  await start("far", far);
  await until(async () => (await other.docker(["top", "near.1"])).code === 0, {
    what: "the second manager to reach tasks",
  });
  const socket = "/run/weft.sock";
  return [
    {
      title: "the task's own Engine",
      host: near,
      socket: "/var/run/docker.sock",
      container: task?.containerID ?? "",
    },
    { title: "the leader", host: leader, socket, container: "near.1" },
    { title: "another manager", host: other, socket, container: "near.1" },
    { title: `the leader, ${ROUND_TRIP_MS} ms away`, host: leader, socket, container: "far.1" },
  ];
}

async function measure(way: Way, megabytes: number, rounds: number): Promise<ExecResult> {
  const zeros = `dd if=/dev/zero bs=1000000 count=${megabytes}`;
  const timed = async (script: string, printed: string) => {
    const env = { DOCKER_HOST: `unix://${way.socket}` };
    const startedAt = performance.now();
    const argv = ["sh", "-c", script, way.container];
    assert.equal((await way.host.execOk(argv, { env, timeoutMs: WAIT_MS })).trim(), printed);
    return performance.now() - startedAt;
  };
  const [outputMs, inputMs, emptyMs]: [number[], number[], number[]] = [[], [], []];
  for (let round = 0; round < rounds; round++) {
    emptyMs.push(await timed('docker exec "$0" true', ""));
    outputMs.push(await timed(`docker exec "$0" ${zeros} | wc -c`, `${megabytes}000000`));
    inputMs.push(await timed(`${zeros} | docker exec -i "$0" dd of=/dev/null bs=1000000`, ""));
  }
  return { title: way.title, outputMs, inputMs, emptyMs };
}
