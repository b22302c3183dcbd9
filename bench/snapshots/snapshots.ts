/** The part "snapshots": `weft snapshot now` for a worker's volume, compared with tar into restic on one host. */
import { cpSync, writeFileSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { REPOSITORY } from "../../src/lab/directories.ts";
import type { Host } from "../../src/lab/host.ts";
import { Swarm } from "../../test/support/swarm.ts";
import { withCPUTime } from "../cpu.ts";
import type { Progress } from "../progress.ts";

const FILE_MEGABYTES = 10;
const WAIT = { timeoutMs: 3_600_000 };
const PLAIN = "RESTIC_REPOSITORY=/var/lib/plain RESTIC_PASSWORD=bench restic --quiet";

export interface Cost {
  readonly wallMs: number;
  /** The CPU time of all hosts. */
  readonly cpuMs: number;
}

export interface SnapshotResult {
  readonly megabytes: number;
  readonly snapshot: Cost;
  readonly plain: Cost;
  readonly pauseMs: number;
  /** The largest growth of a daemon. */
  readonly growthBytes: number;
  /** The repository's growth after a change of 1 %, as a part of its size. */
  readonly addedShare: number;
}

export async function benchSnapshots(
  { isQuick }: { readonly isQuick: boolean },
  progress: Progress,
): Promise<readonly SnapshotResult[]> {
  const results: SnapshotResult[] = [];
  for (const megabytes of isQuick ? [500] : [500, 5_000]) {
    progress.part(`Snapshots: a volume of ${megabytes} MB`);
    results.push(await measure(megabytes));
  }
  return results;
}

async function measure(megabytes: number): Promise<SnapshotResult> {
  await using swarm = await Swarm.create({ hosts: 2, clients: 0, images: ["busybox"] });
  const [manager, worker] = [swarm.manager, swarm.host(2)];
  const sh = (host: Host, script: string) => host.execOk(["sh", "-ec", script], WAIT);
  const run = (...args: readonly string[]) =>
    manager.execOk([join(REPOSITORY, "bin/weft"), "snapshot", ...args], WAIT);
  const options = ["--label", "weft.snapshot=pause", "--constraint", "node.hostname==n2"];
  await swarm.create("app", ...options, "--mount", "src=data,dst=/data", "busybox", "sleep", "1d");
  const data = "/var/lib/docker/volumes/data/_data";
  const random = (count: number) => `head -c ${count * FILE_MEGABYTES}MB /dev/urandom`;
  const split = `split -b ${FILE_MEGABYTES}MB -a 4`;
  const files = megabytes / FILE_MEGABYTES;
  await sh(worker, `cd ${data}; ${random(files)} | ${split}; sync`);
  writeFileSync(manager.path("/run/password"), "bench");
  await run("enable", "/var/lib/repository", "--password-file", "/run/password");
  // restic chooses the cost of a key by the machine's load, so both repositories get the same one.
  cpSync(manager.path("/var/lib/repository"), worker.path("/var/lib/plain"), { recursive: true });
  const plain = await costOf(() => sh(worker, `tar -c -C ${data} . | ${PLAIN} backup --stdin`));
  await sh(worker, "rm -r /var/lib/plain; sync");

  const before = await Promise.all(swarm.hosts.map((host) => memoryOf(host, { resetsPeak: true })));
  let output = "";
  const cost = await costOf(async () => (output = await run("now")));
  const after = await Promise.all(swarm.hosts.map((host) => memoryOf(host, { resetsPeak: false })));

  const stored = async () => Number.parseInt(await sh(manager, "du -sb /var/lib/repository"), 10);
  const first = await stored();
  await sh(worker, `cd ${data}; head -c ${megabytes / 100}MB /dev/urandom | ${split} - changed.`);
  await sh(
    worker,
    `cd ${data}; for f in changed.*; do dd if=$f of=x\${f#*.} conv=notrunc status=none; rm $f; done`,
  );
  await run("now");
  return {
    megabytes,
    snapshot: cost,
    plain,
    pauseMs: 1_000 * Number(/pause was ([\d.]+) s/.exec(output)?.[1]),
    growthBytes: Math.max(...after.map((bytes, index) => bytes - (before[index] ?? 0))),
    addedShare: (await stored()) / first - 1,
  };
}

/** The daemon's peak of resident memory. After a reset, that is its present memory (proc(5), clear_refs). */
async function memoryOf(host: Host, { resetsPeak }: { readonly resetsPeak: boolean }) {
  const directory = `/proc/${host.daemonPid()}`;
  if (resetsPeak) await writeFile(`${directory}/clear_refs`, "5");
  return (
    1_024 * Number(/^VmHWM:\s+(\d+)/m.exec(await readFile(`${directory}/status`, "utf8"))?.[1])
  );
}

async function costOf(work: () => Promise<unknown>): Promise<Cost> {
  const startMs = performance.now();
  const { busyS } = await withCPUTime(work);
  return { wallMs: performance.now() - startMs, cpuMs: 1_000 * busyS };
}
