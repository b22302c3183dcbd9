/** Faults of disks: full, slow, and a crash between two changes of files. */
import { between, chance, duration } from "../world/chance.ts";
import { type Fault, lasting, victim } from "./fault.ts";

/** The crash comes within this many calls that change a file. A role change has about fifty. */
const CHANGES_MAX = 60;

export const DISK_FAULTS: readonly Fault[] = [
  {
    name: "a disk is full",
    weight: 2,
    async inject(cluster, random) {
      const { disk, name } = victim(cluster, random).host;
      disk.isFull = true;
      await lasting(cluster, random, `the disk of ${name} is full`);
      disk.isFull = false;
    },
  },
  {
    name: "a disk is slow",
    weight: 2,
    async inject(cluster, random) {
      const { disk, name } = victim(cluster, random).host;
      const slowerMs = Math.round(duration(random, 20, 5_000));
      disk.delayMs += slowerMs;
      await lasting(cluster, random, `the disk of ${name} takes ${slowerMs} ms longer`);
      disk.delayMs -= slowerMs;
    },
  },
  {
    name: "a crash between two changes of files",
    weight: 3,
    async inject(cluster, random) {
      const node = victim(cluster, random);
      const { disk } = node.host;
      const isPower = chance(random, 0.5);
      let left = between(random, 1, CHANGES_MAX);
      disk.beforeChange = (path) => {
        if (--left > 0) return;
        disk.beforeChange = undefined;
        const what = isPower ? "loses its power" : "loses its daemon";
        cluster.note(`FAULT: ${node.name} ${what} before it changes ${path}`);
        if (isPower) node.powerOff();
        else node.daemon?.kill();
      };
      await lasting(cluster, random, `${node.name} crashes at change ${left} of its files`);
      disk.beforeChange = undefined;
      if (left > 0) return;
      node.powerOn();
      node.startDaemon();
    },
  },
];
