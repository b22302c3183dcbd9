/** Operations on hosts, and their failures. */
import { writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { LabError } from "../../../src/lab/errors.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Swarm } from "../../support/swarm.ts";
import { hostOfTraefik, socketFaults } from "../checks/socket.ts";
import { askWhy } from "../checks/why.ts";
import { OWN_PROGRAMS } from "../cluster.ts";
import type { Life } from "../life.ts";
import type { Operation } from "../operations.ts";
import { planned } from "./deploys.ts";

const STOPPED_MS = 3_000;
const ENGINE_DATA = "/var/lib/docker";
/** Puts a copy of the Engine's data into a file system of its own. The disk's directory stays at /mnt. */
const OWN_DISK = `mount --bind ${ENGINE_DATA} /mnt && mount -t tmpfs -o size=2g disk ${ENGINE_DATA} && cp -a /mnt/. ${ENGINE_DATA}`;
/** Leaves 1 MiB free, which the Engine's own writes soon use. */
const SHRINK = `mount -o remount,size=$(($(df --output=used ${ENGINE_DATA} | tail -n 1) + 1024))k ${ENGINE_DATA}`;
const COPY_BACK = `find /mnt -mindepth 1 -delete && cp -a ${ENGINE_DATA}/. /mnt`;

export function stopAndStart(life: Life, chosen?: Host): Operation {
  const { hosts } = life.cluster.lab;
  return planned(
    `systemctl stop and start weft on ${chosen?.name ?? "Traefik's node"}`,
    async () => {
      const host = chosen ?? (await hostOfTraefik(hosts));
      await host.stopUnit();
      await pause(STOPPED_MS);
      await host.startUnit();
      await allReady(life);
      await life.expect(() => socketFaults(hosts));
    },
  );
}

/** Replaces all daemons with another version, and returns. */
export function changeVersion(life: Life, other: string): Operation {
  return planned("go to the neighbouring version and return", async () => {
    const { lab, program } = life.cluster;
    const moveTo = async (next: string) => {
      for (const host of lab.hosts) {
        await host.replaceDaemon(next);
        await allReady(life);
      }
    };
    await moveTo(other);
    await moveTo(program);
  });
}

export function reboot(life: Life, host: Host): Operation {
  return unplanned(`reboot ${host.name}`, async () => {
    await life.cluster.outage("host shuts down", host, async () => {
      await shutDown(host);
      await host.crash();
      await host.restart();
    });
    await allReady(life);
  });
}

export function losePower(life: Life, host: Host): Operation {
  return unplanned(`${host.name} loses its power for a moment`, async () => {
    await life.cluster.outage("host dies", host, async () => {
      await host.crash();
      await host.restart();
    });
    await allReady(life);
  });
}

/** The lab's hosts share a disk. So this one boots with a small one, and later with its own again. */
export function fillDisk(life: Life, host: Host): Operation {
  return unplanned(`the disk of ${host.name} is full`, async () => {
    await life.cluster.outage("host shuts down", host, async () => {
      await shutDown(host);
      await host.crash();
      await host.restart({ engine: false, daemon: false });
      await host.execOk(["sh", "-c", OWN_DISK]);
      await Promise.all([host.startUnit(), host.startEngine()]);
    });
    await allReady(life);
    await life.settled();
    await host.execOk(["sh", "-c", SHRINK]);
    await host.exec(["dd", "if=/dev/zero", `of=${ENGINE_DATA}/filler`, "bs=64k", "count=1024"]);
    await life.expect(async () => {
      const { Nodes } = await askWhy(life.cluster.manager);
      const problems = Nodes.flatMap(({ Causes }) => Causes.map(({ Problem }) => Problem)).join(
        "; ",
      );
      const expected = "weft why names the full disk";
      return /disk|space/.test(problems) ? [] : [{ expected, seen: problems || "no problem" }];
    });
    await host.execOk([
      "sh",
      "-c",
      `rm -f ${ENGINE_DATA}/filler; mount -o remount,size=2g ${ENGINE_DATA}`,
    ]);
    await life.cluster.outage("host shuts down", host, async () => {
      await shutDown(host);
      await host.execOk(["sh", "-c", COPY_BACK]);
      await host.crash();
      await host.restart();
    });
    await allReady(life);
  });
}

/** Stops the units in systemd's order. */
export async function shutDown(host: Host): Promise<void> {
  writeFileSync(host.path(`${OWN_PROGRAMS}/systemctl`), "#!/bin/sh\necho stopping\n", {
    mode: 0o755,
  });
  await host.stopUnit();
  await host.stopEngine();
}

export async function allReady({ cluster }: Life): Promise<void> {
  // The socket of an ended daemon stays open, so a request would only time out.
  const ended = cluster.lab.hosts.find(({ daemonRunning }) => !daemonRunning);
  if (ended !== undefined)
    throw new LabError(
      `the daemon of ${ended.name} has ended with status ${await ended.killDaemon()}`,
    );
  await new Swarm(cluster.lab).allReady();
  await cluster.settled();
}

export function unplanned(name: string, run: () => Promise<void>): Operation {
  return { name, planned: false, run };
}
