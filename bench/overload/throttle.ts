/** Limits the CPU time of a lab host, and divides it as systemd does: each unit and each container has a control group. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { hierarchies } from "../../src/lab/cgroup.ts";
import { CGROUP_PREFIX, REPOSITORY } from "../../src/lab/directories.ts";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import type { Lab } from "../../src/lab/lab.ts";
import { unlessEnded } from "../../test/support/half-dead.ts";
import { processesOf } from "../starts/host-cpu.ts";

const PERIOD_MICROSECONDS = 100_000;
/** systemd's default weight, and its equivalent in version 1. */
const WEIGHT = 100;
const SHARES = 1_024;

export interface Limit {
  /** The host's share of one core. */
  readonly share: number;
  /** The number of endless loops on the host. Each has a group of its own, as a container does. */
  readonly loops: number;
}

export async function whileThrottled(
  lab: Lab,
  host: Host,
  { share, loops }: Limit,
  work: () => Promise<void>,
): Promise<void> {
  const groups = new HostGroups(lab, host);
  await using ends = new AsyncDisposableStack();
  for (const { pid, program } of processesOf(host)) {
    unlessEnded(() => {
      const unit = unitOf(pid, program);
      if (unit !== undefined) groups.add(unit, pid);
    });
  }
  for (let count = 0; count < loops; count++) {
    const loop = await host.spawn(["sh", "-c", "while :; do :; done"]);
    ends.defer(async () => void (await loop.end("SIGKILL")));
    groups.add(`loop-${count}`, String(loop.pid));
  }
  groups.limit(share);
  ends.defer(() => groups.limit(undefined));
  await work();
}

/** Undefined for the lab's own programs. */
function unitOf(pid: string, program: string): string | undefined {
  if (program === "dockerd") return "docker.service";
  if (program.startsWith("containerd")) return "containerd.service";
  if (program !== "node" && program !== "etcd") return undefined;
  const isKeeper = readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("keeper");
  return isKeeper ? "weft-keeper.service" : "weft.service";
}

function weightOf(unit: string): number {
  const file = join(REPOSITORY, "packaging/systemd", unit);
  const text = existsSync(file) ? readFileSync(file, "utf8") : "";
  return Number(/^CPUWeight=(\d+)$/m.exec(text)?.[1] ?? WEIGHT);
}

class HostGroups {
  readonly #isUnified: boolean;
  /** The parent of the containers' groups. */
  readonly #parent: string;

  constructor(lab: Lab, host: Host) {
    const found = hierarchies()
      .map((each) => ({
        isUnified: each.version === 2,
        parent: join(each.mountPoint, `${CGROUP_PREFIX}${lab.id}`, host.name, "docker"),
      }))
      .find(({ isUnified, parent }) =>
        existsSync(join(parent, isUnified ? "cpu.max" : "cpu.shares")),
      );
    if (found === undefined) throw new LabError(`no control group limits the CPU of ${host.name}`);
    this.#isUnified = found.isUnified;
    this.#parent = found.parent;
  }

  add(unit: string, pid: string): void {
    const group = join(this.#parent, unit);
    const weight = weightOf(unit);
    mkdirSync(group, { recursive: true });
    if (this.#isUnified) writeFileSync(join(group, "cpu.weight"), `${weight}`);
    else writeFileSync(join(group, "cpu.shares"), `${Math.round((weight * SHARES) / WEIGHT)}`);
    writeFileSync(join(group, "cgroup.procs"), pid);
  }

  /** Undefined ends the limit. */
  limit(share: number | undefined): void {
    const quota = share === undefined ? undefined : Math.round(share * PERIOD_MICROSECONDS);
    if (this.#isUnified) writeFileSync(join(this.#parent, "cpu.max"), `${quota ?? "max"}`);
    else writeFileSync(join(this.#parent, "cpu.cfs_quota_us"), `${quota ?? -1}`);
  }
}
