/** Faults of etcd. Those of hosts, disks and the network often choose a manager too. */
import type { Random } from "../../../../src/base/random.ts";
import type { Cluster } from "../cluster.ts";
import { commits, etcdOn, type RunningEtcd } from "../etcd/program.ts";
import { type Fault, lasting, victim } from "../faults/fault.ts";
import { duration } from "../world/chance.ts";

type Inject = (etcd: RunningEtcd, cluster: Cluster, random: Random) => Promise<void> | void;

export const ETCD_FAULTS: readonly Fault[] = [
  etcdFault("etcd is killed", 2, ({ process }, cluster) => {
    cluster.note(`FAULT: ${process.name} is killed`);
    process.kill();
  }),
  etcdFault("etcd is paused", 2, async ({ process }, cluster, random) => {
    process.pause();
    await lasting(cluster, random, `${process.name} is paused`);
    process.resume();
  }),
  etcdFault("a watch lags", 2, async ({ process, watches }, cluster, random) => {
    watches.lagMs = Math.round(duration(random, 10, 10_000));
    await lasting(cluster, random, `the watch of ${process.name} lags by ${watches.lagMs} ms`);
    watches.lagMs = 0;
  }),
  etcdFault("a watch breaks", 1, ({ process, watches }, cluster) => {
    cluster.note(`FAULT: the watch of ${process.name} breaks`);
    process.post(0, () => watches.break());
  }),
  // etcd does this every five minutes, which is longer than any fault here.
  etcdFault("etcd forgets its history", 3, ({ process, requests, replica }, cluster) => {
    const { revision } = replica.state;
    cluster.note(`FAULT: ${process.name} compacts up to revision ${revision}`);
    process.post(0, () => void commits(requests, { kind: "compact", revision }));
  }),
];

function etcdFault(name: string, weight: number, inject: Inject): Fault {
  return {
    name,
    weight,
    async inject(cluster, random) {
      const etcd = etcdOn(victim(cluster, random).host);
      if (etcd !== undefined) await inject(etcd, cluster, random);
    },
  };
}
