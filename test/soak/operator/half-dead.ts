/** Hosts between alive and dead: hung, paused, short of memory, or with a stalled disk. */
import { setTimeout as pause } from "node:timers/promises";
import type { Host } from "../../../src/lab/host.ts";
import { whileHung, whilePaused } from "../../support/half-dead.ts";
import { type OutageKind } from "../checks/harm.ts";
import type { Life } from "../life.ts";
import type { Operation } from "../operations.ts";
import { planned } from "./deploys.ts";
import { allReady, unplanned } from "./hosts.ts";
import { withoutMemory } from "./no-memory.ts";

/** Longer than the others need to notice a hung host, and shorter than a task with data waits for it. */
const LASTS_MS = 20_000;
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
