/** Settings of the cluster that have no effect. The answers to `swarm init` and `swarm update` have no place for warnings. Pure. */
import { isDeepStrictEqual } from "node:util";
import {
  type Cluster,
  type ClusterSpec,
  DEFAULT_CLUSTER_SPEC,
} from "../../../shared/cluster/objects.ts";
import type { InitRequest } from "../request/backend.ts";

/** For `docker info`, which prints these settings as if they applied. */
export function raftWarnings({ raft }: ClusterSpec): readonly string[] {
  return Object.entries(DEFAULT_CLUSTER_SPEC.raft)
    .filter(([key, standard]) => raft[key as keyof typeof raft] !== standard)
    .map(([key, standard]) => {
      const name = key.charAt(0).toUpperCase() + key.slice(1);
      const instead = key.endsWith("Tick")
        ? "weft daemon --election-timeout sets the managers' timing"
        : "Weft compacts its store by itself";
      return `WARNING: Raft.${name} has no effect: ${instead}. Set it to ${standard} to end this warning`;
    });
}

/** The requested settings that a cluster lacks, because `--force-new-cluster` has kept its own. */
export function unappliedSettings(request: InitRequest, cluster: Cluster): readonly string[] {
  const differing = <T extends object>(standard: T, asked: T, present: T): readonly string[] =>
    (Object.keys(standard) as (keyof T & string)[]).filter(
      (key) => ![standard[key], present[key]].some((value) => isDeepStrictEqual(asked[key], value)),
    );
  const unset = { defaultAddrPool: [] as readonly string[], subnetSize: 0, dataPathPort: 0 };
  return [
    ...differing<ClusterSpec>(DEFAULT_CLUSTER_SPEC, request.spec, cluster.spec),
    ...differing(unset, request, cluster),
  ];
}
