/** The cluster as Docker's JSON has it (api/types/swarm/swarm.go). */

import { defined } from "../../../base/data/defined.ts";
import { isDefaultPool } from "../../../manager/store/initial-objects.ts";
import {
  type Cluster,
  type ClusterSpec,
  clusterSpec,
  type RequestedClusterSpec,
  type SigningMaterial,
} from "../../../shared/cluster/objects.ts";
import { encodeMeta } from "./meta.ts";
import { encodeTlsInfo } from "./trust-root.ts";

/** Separates the part of a spec that is stored from the root's certificate and key. */
export function separateSigningMaterial(spec: RequestedClusterSpec): {
  readonly spec: ClusterSpec;
  readonly material: SigningMaterial;
} {
  const { signingCACert, signingCAKey, ...kept } = spec.caConfig;
  const material = defined({ signingCACert, signingCAKey });
  return { spec: { ...spec, caConfig: kept }, material };
}

/** The cluster without its join tokens, as `/info` shows it. */
export function encodeCluster(cluster: Cluster) {
  return {
    ...encodeMeta(cluster),
    Spec: clusterSpec.encode(cluster.spec),
    TLSInfo: encodeTlsInfo(cluster.rootCACertificate, cluster.rootRotation?.certificate),
    RootRotationInProgress: cluster.rootRotation !== undefined,
    // As in Docker after an init by CLI 29, so that `docker info` names only a pool that was chosen.
    DefaultAddrPool: isDefaultPool(cluster.defaultAddrPool) ? null : cluster.defaultAddrPool,
    SubnetSize: cluster.subnetSize,
    DataPathPort: cluster.dataPathPort,
  };
}
