/** Hosts between alive and dead: hung, paused, short of memory, or with a stalled disk. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { hierarchies } from "../../../src/lab/cgroup.ts";
import { CGROUP_PREFIX } from "../../../src/lab/directories.ts";
import { LabError } from "../../../src/lab/errors.ts";
import type { Host } from "../../../src/lab/host.ts";
import { until } from "../../../src/lab/until.ts";
import { processesOf, unlessEnded, whileHung, whilePaused } from "../../support/half-dead.ts";
import { type OutageKind } from "../checks/harm.ts";
import type { Life } from "../life.ts";
import type { Operation } from "../operations.ts";
import { planned } from "./deploys.ts";
import { allReady, unplanned } from "./hosts.ts";

/** Longer than the others need to notice a hung host, and shorter than a task with data waits for it. */
const LASTS_MS = 20_000;
const FREE_BYTES = 32 * 2 ** 20;
/** Fills a buffer that is larger than all the memory that the host can free. */
const HOG = `process.on("SIGUSR2", () => (global.kept = Buffer.alloc(2 ** 30, 1)));
setTimeout(() => {}, 120_000); console.log("ready")`;
const STORE = "/var/lib/weft/store";
const IMAGE = "/var/lib/weft/store.img";
const OWN_DISK = `mkfs.ext4 -q -d ${STORE} ${IMAGE} 512M && mount -o loop ${IMAGE} ${STORE} && chmod 700 ${STORE}`;
/** The first command makes sure that no other file system is frozen. */
const STALL = `findmnt -no SOURCE ${STORE} | grep -q ^/dev/loop || exit 1
trap 'fsfreeze -u ${STORE}' EXIT; fsfreeze -f ${STORE} && sleep ${LASTS_MS / 1_000}`;
const COPY_BACK = `rmdir ${STORE}/lost+found && cp -a ${STORE} ${STORE}.new && umount ${STORE} && rm -r ${STORE} ${IMAGE} && mv ${STORE}.new ${STORE}`;

export function halfDead(life: Life, host: Host): readonly Operation[] {
  const failure = (what: string, kind: OutageKind, during: typeof whileHung<void>) =>
    unplanned(`${host.name} ${what}`, async () => {
      await life.cluster.outage(kind, host, () => during(host, () => pause(LASTS_MS)));
      await allReady(life);
    });
  return [
    failure("hangs", "host hangs", whileHung),
    failure("is paused", "host dies", whilePaused),
    failure("runs out of memory", "host is slow", (_, work) => withoutMemory(life, host, work)),
    stallDisk(life),
  ];
}

/** The first host is always a manager. Only its store stalls, so no request may fail. */
function stallDisk(life: Life): Operation {
  const host = life.cluster.lab.host(1);
  const restartAfter = async (script: string) => {
    await host.stopDaemon();
    await host.execOk(["sh", "-c", script]);
    await host.startUnit();
    await allReady(life);
  };
  return planned(`the store's disk of ${host.name} stalls`, async () => {
    await restartAfter(OWN_DISK);
    // The write meets the stalled disk, and may fail.
    const write = pause(1_000).then(() =>
      host.docker(["node", "update", "--label-add", `stalled=${Date.now()}`, host.name]),
    );
    await Promise.all([host.execOk(["bash", "-c", STALL]), write]);
    await allReady(life);
    await restartAfter(COPY_BACK);
  });
}

/**
 * Limits the host's control group, so that its programs wait for memory and none is killed. Version 1 of the control
 * groups also lets system calls fail. There the tasks have no limit, because nginx may stop accepting connections.
 */
async function withoutMemory(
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
      if (!isInGroup) writeFileSync(join(programs, "cgroup.procs"), `${pid}`);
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
