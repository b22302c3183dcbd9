/** The bytes that a host writes to its disk for each crash of one service, beside other services. */
import { readIfPresent } from "../../src/base/disk/files.ts";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import type { Cluster } from "../control/cluster.ts";
import { ENGINE_PROGRAMS, processesOf } from "../starts/host-cpu.ts";

const SERVICE = "crashing";
/** The services of a stack share an overlay network, and are deployed together. */
const STACK_SERVICES = 5;
const ENVIRONMENT = Array.from({ length: 15 }, (_, at) => `-eSETTING_${at}=a-usual-value`);
/** After these crashes the service's history is full, so each further crash also removes a task. */
const FIRST_CRASHES = 5;
const POLL_MS = 500;

export interface Written {
  /** The Engine, containerd and Weft. */
  readonly wholeBytes: number;
  /** The daemon and the keeper. */
  readonly ownBytes: number;
}

/** A real host has /run in memory. A lab host's is a part of this machine's /run, which may be on a disk. */
export async function mountRunDirectories(host: Host): Promise<void> {
  for (const directory of ["/run/weft", "/run/docker", "/run/containerd"])
    await host.execOk(["mount", "--mkdir", "-t", "tmpfs", "-o", "mode=755", "run", directory]);
}

/** Raises the number of services in whole stacks. Each service gets a running task and an ended one. */
export async function addServices(cluster: Cluster, from: number, to: number): Promise<void> {
  const docker = (...args: string[]) => cluster.docker(cluster.manager, args);
  for (let first = from; first < to; first += STACK_SERVICES) {
    const network = `stack${first}`;
    const names = Array.from({ length: STACK_SERVICES }, (_, at) => `other${first + at}`);
    await docker("network", "create", "--driver", "overlay", network);
    for (const name of names) await create(cluster, name, network, "exec httpd -f");
    await cluster.untilRunningQuietly(first + STACK_SERVICES);
    for (const name of names) await docker("service", "update", "--detach", "--force", name);
    for (const name of names) await untilReplaced(cluster, name);
    await cluster.untilRunningQuietly(first + STACK_SERVICES);
  }
}

/** The mean of this many crashes, with the default restart delay. */
export async function writtenForCrash(cluster: Cluster, crashes: number): Promise<Written> {
  await create(cluster, SERVICE, "stack0", "sleep 1; exit 1");
  const seen = new Set<string>();
  const writtenAfter = async (count: number) => {
    while (seen.size < count) await untilNextCrash(cluster, seen);
    return { count: seen.size, ...writtenBy(cluster.manager) };
  };
  const before = await writtenAfter(FIRST_CRASHES);
  const after = await writtenAfter(before.count + crashes);
  await cluster.docker(cluster.manager, ["service", "rm", SERVICE]);
  if (after.wholeBytes === before.wholeBytes)
    throw new LabError("the kernel counts no writes: put /var/lib/weft-lab on a disk");
  const each = (part: keyof Written) => (after[part] - before[part]) / (after.count - before.count);
  return { wholeBytes: each("wholeBytes"), ownBytes: each("ownBytes") };
}

async function create(
  cluster: Cluster,
  name: string,
  network: string,
  script: string,
): Promise<void> {
  await cluster.docker(cluster.manager, [
    ...["service", "create", "--detach", "--no-resolve-image", "--name", name, ...ENVIRONMENT],
    ...["--network", network, "--publish", "target=80", "--stop-signal", "KILL"],
    ...[await cluster.imageID("busybox"), "sh", "-c", script],
  ]);
}

/** The old task may end in any state. Its successor runs only after that end. */
function untilReplaced(cluster: Cluster, service: string): Promise<void> {
  const isReplaced = async () =>
    (await cluster.tasks(service)).some(({ desiredState }) => desiredState === "shutdown");
  return cluster.until(isReplaced, `a replaced task of ${service}`, POLL_MS);
}

/** `seen` collects the containers of the failed tasks, because managers remove old tasks. */
function untilNextCrash(cluster: Cluster, seen: Set<string>): Promise<void> {
  const before = seen.size;
  const hasCrashed = async () => {
    for (const task of await cluster.tasks(SERVICE)) {
      if (task.state === "failed") seen.add(task.containerID);
    }
    return seen.size > before;
  };
  return cluster.until(hasCrashed, `crash ${before + 1}`, POLL_MS);
}

/** The kernel counts the pages that a process has made dirty, without those of file systems in memory. */
function writtenBy(host: Host): Written {
  let [wholeBytes, ownBytes] = [0, 0];
  for (const { pid, program } of processesOf(host)) {
    const isOwn = program === "node";
    if (!isOwn && !ENGINE_PROGRAMS.has(program)) continue;
    const [, bytes = 0] = /^write_bytes: (\d+)/m.exec(readIfPresent(`/proc/${pid}/io`) ?? "") ?? [];
    wholeBytes += Number(bytes);
    if (isOwn) ownBytes += Number(bytes);
  }
  return { wholeBytes, ownBytes };
}
