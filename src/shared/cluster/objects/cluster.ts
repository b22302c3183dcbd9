/** The cluster's settings, root certificate and join tokens. */

import type { ClusterID } from "../../../base/ids.ts";
import type { ProxySettings } from "../routes/proxy-settings.ts";
import type { ObjectMeta } from "./meta.ts";
import type { VolumeClaim, VolumePlace } from "./node.ts";
import type { Rebalancing } from "./rebalancing.ts";
import {
  type Decoded,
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
import { logDriver } from "./service.ts";
import type { UnusableCopy, VolumeMove } from "./volume-move.ts";

const SECOND = 1_000_000_000;
const DAY = 24 * 60 * 60 * SECOND;

/** The defaults of `docker swarm init`. Durations are in nanoseconds. */
export const DEFAULT_CLUSTER_SPEC = {
  name: "default",
  labels: {},
  orchestration: { taskHistoryRetentionLimit: 5 },
  raft: {
    snapshotInterval: 10_000,
    keepOldSnapshots: 0,
    logEntriesForSlowFollowers: 500,
    electionTick: 10,
    heartbeatTick: 1,
  },
  dispatcher: { heartbeatPeriod: 5 * SECOND },
  caConfig: { nodeCertExpiry: 90 * DAY },
  taskDefaults: {},
  encryptionConfig: { autoLockManagers: false },
};

const taskDefaults = struct("swarm.TaskDefaults", { logDriver: optional("LogDriver", logDriver) });

const orchestration = struct("swarm.OrchestrationConfig", {
  taskHistoryRetentionLimit: required(
    "TaskHistoryRetentionLimit",
    int64,
    DEFAULT_CLUSTER_SPEC.orchestration.taskHistoryRetentionLimit,
  ),
});

/** The settings of Raft. Missing fields get Docker's defaults. */
const raft = struct("swarm.RaftConfig", {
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

const dispatcher = struct("swarm.DispatcherConfig", {
  /** Nanoseconds. */
  heartbeatPeriod: requiredNonZero(
    "HeartbeatPeriod",
    duration,
    DEFAULT_CLUSTER_SPEC.dispatcher.heartbeatPeriod,
  ),
});

/** A server that signs nodes' certificates in place of the managers. */
const externalCA = struct("swarm.ExternalCA", {
  protocol: required(
    "Protocol",
    oneOf("swarm.ExternalCAProtocol", ["cfssl"], (word) => `invalid protocol: "${word}"`),
    "cfssl",
  ),
  url: required("URL", text, ""),
  options: unlessEmpty("Options", labels),
  /** The root for which it signs, in PEM. The cluster's present one when absent. */
  caCert: unlessEmpty("CACert", text),
});
export type ExternalCASpec = Decoded<typeof externalCA>;

const caConfig = struct("swarm.CAConfig", {
  /** Nanoseconds. */
  nodeCertExpiry: requiredNonZero(
    "NodeCertExpiry",
    duration,
    DEFAULT_CLUSTER_SPEC.caConfig.nodeCertExpiry,
  ),
  externalCAs: unlessEmpty("ExternalCAs", list(externalCA)),
  signingCACert: unlessEmpty("SigningCACert", text),
  signingCAKey: unlessEmpty("SigningCAKey", text),
  /** A counter that `swarm ca --rotate` increases to request another root. */
  forceRotate: unlessEmpty("ForceRotate", uint64),
});

const encryptionConfig = struct("swarm.EncryptionConfig", {
  autoLockManagers: required("AutoLockManagers", flag, false),
});

/** The cluster's settings. A decoded spec may contain the user's own root. `separateSigningMaterial` removes it. */
export const clusterSpec = struct("swarm.Spec", {
  name: requiredNonZero("Name", text, DEFAULT_CLUSTER_SPEC.name),
  labels: required("Labels", labels, {}),
  orchestration: required("Orchestration", orchestration, DEFAULT_CLUSTER_SPEC.orchestration),
  raft: required("Raft", raft, DEFAULT_CLUSTER_SPEC.raft),
  dispatcher: required("Dispatcher", dispatcher, DEFAULT_CLUSTER_SPEC.dispatcher),
  caConfig: required("CAConfig", caConfig, DEFAULT_CLUSTER_SPEC.caConfig),
  taskDefaults: required("TaskDefaults", taskDefaults, {}),
  encryptionConfig: required(
    "EncryptionConfig",
    encryptionConfig,
    DEFAULT_CLUSTER_SPEC.encryptionConfig,
  ),
});

export type RequestedClusterSpec = Decoded<typeof clusterSpec>;

/** The user's own root in PEM. It is read from a request, but never shown or stored in a spec. */
export type SigningMaterial = Pick<Decoded<typeof caConfig>, "signingCACert" | "signingCAKey">;

export interface ClusterSpec extends Omit<RequestedClusterSpec, "caConfig"> {
  readonly caConfig: Omit<Decoded<typeof caConfig>, keyof SigningMaterial>;
}

/** The next root during a rotation, in PEM. The private key is stored with the present root's. */
export interface RootRotation {
  readonly certificate: string;
  /**
   * The new root's name and key, signed by the present root. Nodes that trust either root then accept its certificates.
   */
  readonly crossSigned: string;
}

export const VOLUME_POLICIES = ["stay", "leave"] as const;
export type VolumePolicy = (typeof VOLUME_POLICIES)[number];

export interface Cluster extends ObjectMeta {
  readonly id: ClusterID;
  readonly spec: ClusterSpec;
  /** The root certificate in PEM. The private key is in the store's secrets, never in this object. */
  readonly rootCACertificate: string;
  /** The next root. It is set during a rotation, until every node has a certificate of the next root. */
  readonly rootRotation?: RootRotation;
  /** How often one manager has continued the cluster without the others. Absent for 0. */
  readonly generation?: number;
  /** How often an only manager has admitted a second one. Absent for 0. */
  readonly growths?: number;
  /** The complete tokens, `SWMTKN-1-…`. */
  readonly joinTokens: { readonly worker: string; readonly manager: string };
  /** CIDRs for overlay subnets. */
  readonly defaultAddrPool: readonly string[];
  readonly subnetSize: number;
  /** UDP port of the VXLAN tunnel, by default 4789. */
  readonly dataPathPort: number;
  readonly proxy?: ProxySettings;
  /** The stacks whose host names answer with a page. It is no part of a spec, so no deploy or rollback changes it. */
  readonly maintenance?: readonly { readonly stack: string; readonly message: string }[];
  /** New overlay networks are encrypted. `weft encryption on` sets this. */
  readonly encryptsNewNetworks?: true;
  /** The keys of encrypted networks. Absent until there is such a network. Written by the dispatcher. */
  readonly tunnelKeys?: {
    /** The present generation. All nodes make a key for each one. */
    readonly generation: number;
    /** The time of the last change, in milliseconds since 1970. */
    readonly changedAt: number;
  };
  /** The latest rebalancing. */
  readonly rebalancing?: Rebalancing;
  /** The default of the label `weft.volumes`. It is `stay` until the operator has chosen. */
  readonly volumePolicy?: VolumePolicy;
  readonly volumeMoves?: readonly VolumeMove[];
  readonly unusableCopies?: readonly UnusableCopy[];
  /** The claims of removed nodes. Each is kept until its replica runs elsewhere, which causes a warning. */
  readonly lostVolumeClaims?: readonly {
    readonly claim: VolumeClaim;
    readonly place: VolumePlace;
  }[];
}
