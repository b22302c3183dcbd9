/** Faults of hosts and daemons: crashes, pauses and steps of the clock. */

import { type Cluster } from "../cluster.ts";
import { type SimNode } from "../node.ts";
import { chance, duration } from "../world/chance.ts";
import { type Fault, lasting, victim } from "./fault.ts";

/** Certificates allow for a day. */
const CLOCK_STEP_MS = { min: 1_000, max: 6 * 3_600_000 };
const STALLS = 6;
const RUNS_MS = 100;

export const HOST_FAULTS: readonly Fault[] = [
  {
    name: "a daemon is killed",
    weight: 4,
    async inject(cluster, random) {
      const node = victim(cluster, random);
      node.daemon?.kill();
      await lasting(cluster, random, `the daemon of ${node.name} is killed`);
      node.startDaemon();
    },
  },
  {
    name: "a host loses its power",
    weight: 4,
    async inject(cluster, random) {
      const node = victim(cluster, random);
      node.powerOff();
      await lasting(cluster, random, `${node.name} has no power`);
      node.powerOn(duration(random, 10, 15_000));
    },
  },
  {
    name: "all hosts lose their power",
    weight: 0.5,
    async inject(cluster, random) {
      for (const node of cluster.nodes) node.powerOff();
      await lasting(cluster, random, "no host has power");
      const boots = cluster.nodes.map(async (node) => {
        await cluster.world.sleep(duration(random, 100, 20_000));
        node.powerOn();
      });
      await Promise.all(boots);
    },
  },
  {
    name: "a host is shut down",
    weight: 1,
    async inject(cluster, random) {
      const node = victim(cluster, random);
      cluster.note(`FAULT: ${node.name} shuts down`);
      await node.stopDaemon({ isHostStopping: true });
      node.powerOff();
      await lasting(cluster, random, `${node.name} is off`);
      node.powerOn();
    },
  },
  {
    name: "a daemon is paused",
    weight: 2,
    async inject(cluster, random) {
      const { daemon, name } = victim(cluster, random);
      daemon?.pause();
      await lasting(cluster, random, `the daemon of ${name} is paused`);
      daemon?.resume();
    },
  },
  {
    name: "a host is paused",
    weight: 2,
    async inject(cluster, random) {
      const { host } = victim(cluster, random);
      host.pause();
      await lasting(cluster, random, `${host.name} is paused`);
      host.resume();
    },
  },
  {
    name: "a host hangs",
    weight: 2,
    async inject(cluster, random) {
      const node = victim(cluster, random);
      const resume = node.hang();
      await lasting(cluster, random, `the programs of ${node.name} hang`);
      resume();
    },
  },
  {
    name: "a host swaps",
    weight: 1,
    inject: (cluster, random) =>
      swap(cluster, victim(cluster, random), duration(random, 500, 8_000)),
  },
  {
    name: "a clock steps",
    weight: 2,
    async inject(cluster, random) {
      const { host } = victim(cluster, random);
      const sign = chance(random, 0.5) ? 1 : -1;
      const stepMs = sign * Math.round(duration(random, CLOCK_STEP_MS.min, CLOCK_STEP_MS.max));
      host.wallClockOffsetMs += stepMs;
      await lasting(cluster, random, `the clock of ${host.name} is wrong by ${stepMs} ms`);
      host.wallClockOffsetMs -= stepMs;
    },
  },
];

/** The host's programs run only for moments between stalls, as under memory pressure. */
export async function swap(cluster: Cluster, node: SimNode, stallMs: number): Promise<void> {
  cluster.note(`FAULT: ${node.name} stalls ${STALLS} times for ${Math.round(stallMs)} ms`);
  for (let left = STALLS; left > 0; left--) {
    const resume = node.hang();
    await cluster.world.sleep(stallMs);
    resume();
    await cluster.world.sleep(RUNS_MS);
  }
}
