/** The measurements of the control plane, in the order in which they run on one cluster of three hosts. */
import { setTimeout as pause } from "node:timers/promises";
import type { Machine } from "../../src/lab/machine.ts";
import { timed } from "../../src/lab/timed.ts";
import { unixHttp } from "../../src/lab/unix-http.ts";
import type { Progress } from "../progress.ts";
import { type Summary, summarize } from "../stats.ts";
import { allAnswering, type Harm, harmSince, lastAnswerBy } from "./answers.ts";
import type { Cluster } from "./cluster.ts";
import { type Footprint, footprintOf } from "./footprint.ts";
import { Probing } from "./probing.ts";

export interface ControlResult {
  readonly kind: Cluster["kind"];
  /** Two workers join at the same time. The time until the manager shows both as ready. */
  readonly joinMs: number;
  /** Six tasks with a published port. The time until all run, and until every host answers. */
  readonly runningMs: Summary;
  readonly answeringMs: Summary | undefined;
  readonly footprint: Footprint;
  readonly killed: Harm | undefined;
  readonly scaled: { readonly lastConnectionMs: number; readonly harm: Harm } | undefined;
  readonly scheduled: { readonly tasks: number; readonly ms: number };
  /** Measurements that were not possible, with the reason. */
  readonly notes: readonly string[];
}

export interface ControlSizes {
  readonly creates: number;
  readonly tasks: number;
  /** How long the CPU time at rest is measured. */
  readonly restMs: number;
}

const SERVICE = "bench";
const PORT = 8080;
const REPLICAS = 6;
/** Clients continue for this time after an event, to see its effects. */
const AFTERMATH_MS = 2_000;
/** Idle time before memory and CPU time are measured. */
const SETTLE_MS = 3_000;
/** A mesh that has not answered by then does not work on this kernel. */
const ANSWER_TIMEOUT_MS = 5_000;
const CREATE = [
  ...["service", "create", "--detach", "--no-resolve-image", "--name", SERVICE],
  ...["--publish", `published=${PORT},target=80`, "--replicas", `${REPLICAS}`],
];

export async function measureControl(
  cluster: Cluster,
  client: Machine,
  sizes: ControlSizes,
  progress: Progress,
): Promise<ControlResult> {
  const step = (text: string) => progress.step(`${cluster.kind}: ${text}`);
  step("two workers join");
  await cluster.start();
  const joinMs = await joinAll(cluster);
  const creates: Created[] = [];
  for (let create = 1; create <= sizes.creates; create++) {
    step(`six tasks with a published port, ${create} of ${sizes.creates}`);
    if (create > 1) await remove(cluster);
    creates.push(await createService(cluster, client));
  }
  const answering = creates.flatMap(({ answeringMs }) => answeringMs ?? []);
  const hasMesh = answering.length > 0;
  step("at rest");
  await pause(SETTLE_MS);
  const footprint = await footprintOf(cluster.hosts[1] ?? cluster.manager, sizes.restMs);
  step("a task is killed");
  const killed = hasMesh ? await killTask(cluster, client) : undefined;
  step("three of six tasks are stopped");
  const scaled = hasMesh ? await scaleDown(cluster, client) : undefined;
  await cluster.docker(cluster.manager, ["service", "scale", "--detach", `${SERVICE}=${REPLICAS}`]);
  await cluster.untilRunning(REPLICAS, SERVICE);
  await remove(cluster);
  step(`${sizes.tasks} tasks scheduled`);
  const scheduled = await scheduleMany(cluster, sizes.tasks);
  return {
    kind: cluster.kind,
    joinMs,
    runningMs: summarize(creates.map(({ runningMs }) => runningMs)),
    answeringMs: hasMesh ? summarize(answering) : undefined,
    footprint,
    killed,
    scaled,
    scheduled,
    notes: hasMesh ? [] : [await cluster.whyUnanswered()],
  };
}

/** Forms a cluster of all hosts. Returns the time that the workers took to join. */
async function joinAll(cluster: Cluster): Promise<number> {
  const { manager, hosts } = cluster;
  await cluster.docker(manager, ["swarm", "init", "--advertise-addr", manager.ip]);
  const token = (await cluster.docker(manager, ["swarm", "join-token", "-q", "worker"])).trim();
  const workers = hosts.slice(1);
  const command = ["swarm", "join", "--token", token, `${manager.ip}:2377`];
  return await timed(async () => {
    await Promise.all(workers.map((host) => cluster.docker(host, command)));
    await cluster.until(async () => {
      const ready = [...(await cluster.nodes()).values()].filter(({ state }) => state === "ready");
      return ready.length === hosts.length;
    }, "all nodes to be ready");
  });
}

interface Created {
  readonly runningMs: number;
  readonly answeringMs: number | undefined;
}

async function createService(cluster: Cluster, client: Machine): Promise<Created> {
  await using probing = await Probing.start(client, cluster.hosts, PORT);
  const image = await cluster.imageID("nginx");
  const event = Date.now();
  const runningMs = await timed(async () => {
    await cluster.docker(cluster.manager, [...CREATE, image]);
    await cluster.untilRunning(REPLICAS, SERVICE);
  });
  const names = cluster.hosts.map(({ name }) => name);
  const look = () => allAnswering(probing.samples(), names, event);
  const deadline = performance.now() + ANSWER_TIMEOUT_MS;
  while (look() === undefined && performance.now() < deadline) await pause(100);
  const answeringMs = look();
  return { runningMs, answeringMs };
}

async function remove(cluster: Cluster): Promise<void> {
  await cluster.docker(cluster.manager, ["service", "rm", SERVICE]);
  await cluster.until(async () => (await cluster.tasks()).length === 0, "no task to be left");
}

/** Kills a container directly, without the cluster's API. */
async function killTask(cluster: Cluster, client: Machine): Promise<Harm> {
  const host = cluster.hosts[1] ?? cluster.manager;
  const listed = await unixHttp(host.engineSocket, { path: "/containers/json" });
  const [container] = JSON.parse(listed.body) as readonly { readonly Id: string }[];
  await using probing = await Probing.start(client, cluster.hosts, PORT);
  await untilAsking(cluster, probing);
  const event = Date.now();
  await unixHttp(host.engineSocket, { method: "POST", path: `/containers/${container?.Id}/kill` });
  await pause(AFTERMATH_MS);
  const harm = harmSince(probing.samples(), event);
  await cluster.untilRunning(REPLICAS, SERVICE);
  return harm;
}

async function scaleDown(cluster: Cluster, client: Machine): Promise<ControlResult["scaled"]> {
  const before = await runningContainers(cluster);
  await using probing = await Probing.start(client, cluster.hosts, PORT);
  await untilAsking(cluster, probing);
  const event = Date.now();
  await cluster.docker(cluster.manager, ["service", "scale", "--detach", `${SERVICE}=3`]);
  await pause(AFTERMATH_MS);
  const after = await runningContainers(cluster);
  const stopped = new Set([...before].filter((container) => !after.has(container)));
  const samples = probing.samples();
  return {
    lastConnectionMs: lastAnswerBy(samples, stopped, event),
    harm: harmSince(samples, event),
  };
}

/** Host names of the tasks that should run. */
async function runningContainers(cluster: Cluster): Promise<Set<string>> {
  const tasks = await cluster.tasks(SERVICE);
  const wanted = tasks.filter(({ desiredState }) => desiredState === "running");
  return new Set(wanted.map(({ containerID }) => containerID.slice(0, 12)));
}

async function untilAsking(cluster: Cluster, probing: Probing): Promise<void> {
  await cluster.until(async () => probing.samples().length > 100, "the client to be under way");
}

/**
 * Time until all tasks have a node. They need a directory that does not exist, so no Engine starts a thousand
 * containers, and they are not restarted.
 */
async function scheduleMany(cluster: Cluster, tasks: number): Promise<ControlResult["scheduled"]> {
  const Image = await cluster.imageID("busybox");
  const ms = await timed(async () => {
    await cluster.call("POST", "/services/create", {
      Name: "scheduled",
      TaskTemplate: {
        ContainerSpec: {
          Image,
          Mounts: [{ Type: "bind", Source: "/nowhere", Target: "/nowhere" }],
        },
        RestartPolicy: { Condition: "none" },
      },
      Mode: { Replicated: { Replicas: tasks } },
    });
    await cluster.until(async () => {
      const listed = await cluster.tasks("scheduled");
      return listed.filter(({ nodeID }) => nodeID !== "").length === tasks;
    }, `${tasks} tasks to have a node`);
  });
  await cluster.call("DELETE", "/services/scheduled");
  await cluster.until(async () => (await cluster.tasks()).length === 0, "no task to be left");
  return { tasks, ms };
}
