/** The cluster's settings, root certificate and join tokens. */
import type { ClusterID } from "../../../base/ids.ts";
import type { Labels, ObjectMeta } from "./meta.ts";
import type { VolumeClaim, VolumePlace } from "./node.ts";
import type { Rebalancing } from "./rebalancing.ts";

/** A server that signs nodes' certificates in place of the managers. */
export interface ExternalCASpec {
  readonly protocol: "cfssl";
  readonly url: string;
  readonly options?: Labels;
  /** The root for which it signs, in PEM. The cluster's present one when absent. */
  readonly caCert?: string;
}

export interface ClusterSpec {
  readonly name: string;
  readonly labels: Labels;
  readonly orchestration: { readonly taskHistoryRetentionLimit: number };
  readonly raft: {
    readonly snapshotInterval: number;
    readonly keepOldSnapshots: number;
    readonly logEntriesForSlowFollowers: number;
    readonly electionTick: number;
    readonly heartbeatTick: number;
  };
  /** Nanoseconds. */
  readonly dispatcher: { readonly heartbeatPeriod: number };
  readonly caConfig: {
    /** Nanoseconds. */
    readonly nodeCertExpiry: number;
    /** `swarm ca --rotate` increases it, which requests another root. */
    readonly forceRotate?: number;
    readonly externalCAs?: readonly ExternalCASpec[];
  };
  readonly taskDefaults: Readonly<Record<string, unknown>>;
  readonly encryptionConfig: { readonly autoLockManagers: boolean };
}

/** The next root during a rotation, in PEM. The private key is stored with the present root's. */
export interface RootRotation {
  readonly certificate: string;
  /**
   * The new root's name and key, signed by the present root. Nodes that trust either root then accept its certificates.
   */
  readonly crossSigned: string;
}

export interface Cluster extends ObjectMeta {
  readonly id: ClusterID;
  readonly spec: ClusterSpec;
  /** PEM. The private key is in the store's secrets, never in this object. */
  readonly rootCACertificate: string;
  /** Set during a rotation, until every node has a certificate of the next root. */
  readonly rootRotation?: RootRotation;
  /** How often one manager has continued the cluster without the others. Absent for 0. */
  readonly generation?: number;
  /** The complete tokens, `SWMTKN-1-…`. */
  readonly joinTokens: { readonly worker: string; readonly manager: string };
  /** CIDRs for overlay subnets. */
  readonly defaultAddrPool: readonly string[];
  readonly subnetSize: number;
  /** UDP port of the VXLAN tunnel, by default 4789. */
  readonly dataPathPort: number;
  /** The keys of encrypted networks. Absent until there is such a network. Written by the dispatcher. */
  readonly tunnelKeys?: {
    /** All nodes make a key for each generation. */
    readonly generation: number;
    /** In milliseconds since 1970. */
    readonly changedAt: number;
  };
  /** The latest rebalancing. It is no object of its own kind, because managers of 0.2.0 could not read one. */
  readonly rebalancing?: Rebalancing;
  /** The claims of removed nodes. Each is kept until its replica runs elsewhere, which causes a warning. */
  readonly lostVolumeClaims?: readonly {
    readonly claim: VolumeClaim;
    readonly place: VolumePlace;
  }[];
}
