/** The cluster as Docker's JSON has it (api/types/swarm/swarm.go). */
import { DEFAULT_CLUSTER_SPEC, isDefaultPool } from "../../../manager/store/initial-objects.ts";
import type { Cluster, ClusterSpec, ExternalCASpec } from "../../../shared/cluster/objects.ts";
import { encodeMeta } from "./meta.ts";
import {
  type Codec,
  duration,
  flag,
  int,
  int64,
  labels,
  list,
  oneOf,
  optional,
  required,
  requiredNonZero,
  struct,
  text,
  uint64,
  unlessEmpty,
} from "./schema.ts";
import { encodeTlsInfo } from "./trust-root.ts";

const taskDefaults = struct<{ logDriver?: { name?: string; options?: Record<string, string> } }>(
  "swarm.TaskDefaults",
  {
    logDriver: optional(
      "LogDriver",
      struct<{ name?: string; options?: Record<string, string> }>("swarm.Driver", {
        name: unlessEmpty("Name", text),
        options: unlessEmpty("Options", labels),
      }),
    ),
  },
);

const orchestration = struct<ClusterSpec["orchestration"]>("swarm.OrchestrationConfig", {
  taskHistoryRetentionLimit: required(
    "TaskHistoryRetentionLimit",
    int64,
    DEFAULT_CLUSTER_SPEC.orchestration.taskHistoryRetentionLimit,
  ),
});

/** Fills in missing fields with Docker's defaults. */
const raft = struct<ClusterSpec["raft"]>("swarm.RaftConfig", {
  snapshotInterval: requiredNonZero(
    "SnapshotInterval",
    uint64,
    DEFAULT_CLUSTER_SPEC.raft.snapshotInterval,
  ),
  keepOldSnapshots: required("KeepOldSnapshots", uint64, 0),
  logEntriesForSlowFollowers: requiredNonZero(
    "LogEntriesForSlowFollowers",
    uint64,
    DEFAULT_CLUSTER_SPEC.raft.logEntriesForSlowFollowers,
  ),
  electionTick: requiredNonZero("ElectionTick", int, DEFAULT_CLUSTER_SPEC.raft.electionTick),
  heartbeatTick: requiredNonZero("HeartbeatTick", int, DEFAULT_CLUSTER_SPEC.raft.heartbeatTick),
});

const dispatcher = struct<ClusterSpec["dispatcher"]>("swarm.DispatcherConfig", {
  heartbeatPeriod: requiredNonZero(
    "HeartbeatPeriod",
    duration,
    DEFAULT_CLUSTER_SPEC.dispatcher.heartbeatPeriod,
  ),
});

/** The user's own root in PEM. It is read from a request, but never shown or stored in a spec. */
export interface SigningMaterial {
  readonly signingCACert?: string;
  readonly signingCAKey?: string;
}

const externalCA = struct<ExternalCASpec>("swarm.ExternalCA", {
  protocol: required(
    "Protocol",
    oneOf("swarm.ExternalCAProtocol", ["cfssl"], (word) => `invalid protocol: "${word}"`),
    "cfssl",
  ),
  url: required("URL", text, ""),
  options: unlessEmpty("Options", labels),
  caCert: unlessEmpty("CACert", text),
});

const caConfig = struct<ClusterSpec["caConfig"] & SigningMaterial>("swarm.CAConfig", {
  nodeCertExpiry: requiredNonZero(
    "NodeCertExpiry",
    duration,
    DEFAULT_CLUSTER_SPEC.caConfig.nodeCertExpiry,
  ),
  externalCAs: unlessEmpty("ExternalCAs", list(externalCA)),
  signingCACert: unlessEmpty("SigningCACert", text),
  signingCAKey: unlessEmpty("SigningCAKey", text),
  forceRotate: unlessEmpty("ForceRotate", uint64),
});

const encryptionConfig = struct<ClusterSpec["encryptionConfig"]>("swarm.EncryptionConfig", {
  autoLockManagers: required("AutoLockManagers", flag, false),
});

/** A decoded spec may contain the user's own root. `separateSigningMaterial` removes it. */
export const clusterSpec: Codec<ClusterSpec> = struct<ClusterSpec>("swarm.Spec", {
  name: requiredNonZero("Name", text, DEFAULT_CLUSTER_SPEC.name),
  labels: required("Labels", labels, {}),
  orchestration: required("Orchestration", orchestration, DEFAULT_CLUSTER_SPEC.orchestration),
  raft: required("Raft", raft, DEFAULT_CLUSTER_SPEC.raft),
  dispatcher: required("Dispatcher", dispatcher, DEFAULT_CLUSTER_SPEC.dispatcher),
  caConfig: required("CAConfig", caConfig, DEFAULT_CLUSTER_SPEC.caConfig),
  taskDefaults: required("TaskDefaults", taskDefaults as Codec<ClusterSpec["taskDefaults"]>, {}),
  encryptionConfig: required(
    "EncryptionConfig",
    encryptionConfig,
    DEFAULT_CLUSTER_SPEC.encryptionConfig,
  ),
});

/** Separates the part of a spec that is stored from the root's certificate and key. */
export function separateSigningMaterial(spec: ClusterSpec): {
  readonly spec: ClusterSpec;
  readonly material: SigningMaterial;
} {
  const { signingCACert, signingCAKey, ...kept } = spec.caConfig as ClusterSpec["caConfig"] &
    SigningMaterial;
  const material = {
    ...(signingCACert === undefined ? {} : { signingCACert }),
    ...(signingCAKey === undefined ? {} : { signingCAKey }),
  };
  return { spec: { ...spec, caConfig: kept }, material };
}

/** The cluster without its join tokens, as `/info` shows it. */
export function encodeCluster(cluster: Cluster) {
  return {
    ...encodeMeta(cluster),
    Spec: clusterSpec.encode(cluster.spec),
    TLSInfo: encodeTlsInfo(cluster.rootCACertificate, cluster.rootRotation?.certificate),
    RootRotationInProgress: cluster.rootRotation !== undefined,
    DefaultAddrPool: isDefaultPool(cluster.defaultAddrPool) ? null : cluster.defaultAddrPool,
    SubnetSize: cluster.subnetSize,
    DataPathPort: cluster.dataPathPort,
  };
}
