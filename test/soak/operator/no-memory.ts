/** Takes a host's free memory away. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { hierarchies } from "../../../src/lab/cgroup.ts";
import { CGROUP_PREFIX } from "../../../src/lab/directories.ts";
import { LabError } from "../../../src/lab/errors.ts";
import type { Host } from "../../../src/lab/host.ts";
import { lastLines } from "../../../src/lab/process.ts";
import { until } from "../../../src/lab/until.ts";
import { processesOf, unlessEnded } from "../../support/half-dead.ts";
import type { Life } from "../life.ts";

const FREE_BYTES = 32 * 2 ** 20;
/** Fills a buffer that is larger than all the memory that the host can free. */
const HOG = `process.on("SIGUSR2", () => (global.kept = Buffer.alloc(2 ** 30, 1)));
setTimeout(() => {}, 120_000); console.log("ready")`;
const ENGINE = /^(docker|containerd|runc)/;
/** `RestartSec` of weft.service. */
const RESTART_MS = 1_000;
/** Node.js can abort without a message when the kernel has no memory for a system call. */
const ABORTED = 128 + constants.signals.SIGABRT;
const { ENOMEM, ENFILE, ENOBUFS } = constants.errno;
/** The end of an uncaught error. `socket` reports a lack of memory as ENFILE. */
const NO_MEMORY = new RegExp(`errno: -?(${ENOMEM}|${ENFILE}|${ENOBUFS})\\b`);

/**
 * Limits the host's control group, so that its programs wait for memory and none is killed. Version 1 of the control
 * groups also lets system calls fail. There the Engine and the tasks have no limit, because containerd and nginx may
 * hang for good after such a call.
 */
export async function withoutMemory(
  { cluster }: Life,
  host: Host,
  work: () => Promise<void>,
): Promise<void> {
  const { group, version } = memoryGroupOf(cluster.lab.id, host);
  const programs = join(group, "programs");
  const limited = version === 1 ? programs : group;
  const set = (file: string, value: string | number) =>
    writeFileSync(join(limited, file), `${value}`);
  const { usage, limit, none } = MEMORY_FILES[version];
  // It waits for a signal, so that it takes no memory outside of the group.
  const hog = await host.spawn([process.execPath, "-e", HOG]);
  await until(() => hog.output().includes("ready"), { what: "the program that takes the memory" });
  mkdirSync(programs, { recursive: true });
  for (const { pid } of processesOf(host)) {
    unlessEnded(() => {
      const isInGroup = readFileSync(`/proc/${pid}/cgroup`, "utf8").includes(CGROUP_PREFIX);
      const isSpared = version === 1 && ENGINE.test(readFileSync(`/proc/${pid}/comm`, "utf8"));
      if (!isInGroup && !isSpared) writeFileSync(join(programs, "cgroup.procs"), `${pid}`);
    });
  }
  if (version === 1) set("memory.oom_control", 1);
  set(limit, Number(readFileSync(join(limited, usage), "utf8")) + FREE_BYTES);
  try {
    hog.signal("SIGUSR2");
    await work();
  } finally {
    set(limit, none);
    if (version === 1) set("memory.oom_control", 0);
    await hog.end("SIGKILL");
  }
  if (version === 1) await restartStarved(host);
}

/** Does the work of systemd, which the lab's hosts lack. A daemon that has ended for another reason is a fault. */
async function restartStarved(host: Host): Promise<void> {
  await pause(RESTART_MS);
  if (host.daemonRunning) return;
  const [status, lines] = [await host.killDaemon(), lastLines(host.daemonLog())];
  if (status !== ABORTED && !NO_MEMORY.test(lines))
    throw new LabError(`the daemon of ${host.name} has ended with status ${status}:\n${lines}`);
  await host.startUnit();
}

/** By the version of the control groups. */
const MEMORY_FILES = {
  1: { usage: "memory.usage_in_bytes", limit: "memory.limit_in_bytes", none: "-1" },
  2: { usage: "memory.current", limit: "memory.high", none: "max" },
};

function memoryGroupOf(labId: string, { name }: Host) {
  for (const { mountPoint, version } of hierarchies()) {
    const group = join(mountPoint, `${CGROUP_PREFIX}${labId}`, name);
    if (existsSync(join(group, MEMORY_FILES[version].limit))) return { group, version };
  }
  throw new LabError(`${name} has no control group for memory`);
}
