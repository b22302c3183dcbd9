/** Cluster volumes: storage that a CSI plugin provides to tasks on several nodes. */
import type { NodeID, SecretID, VolumeID } from "../../../base/ids.ts";
import type { Labels, ObjectMeta } from "./meta.ts";
import {
  type Codec,
  type Decoded,
  hidden,
  int64,
  labels,
  list,
  marker,
  named,
  oneOf,
  optional,
  required,
  struct,
  text,
  textOf,
  unlessEmpty,
} from "./schema.ts";

/** Regions, zones and the like, each with its value, as a plugin names them. */
export const topology = struct("volume.Topology", {
  segments: unlessEmpty("Segments", labels),
});
export type Topology = Decoded<typeof topology>;

const accessMode = struct("volume.AccessMode", {
  scope: required("Scope", oneOf("volume.Scope", ["single", "multi"]), "single"),
  sharing: required(
    "Sharing",
    oneOf("volume.SharingMode", ["none", "readonly", "onewriter", "all"]),
    "none",
  ),
  /** One of the two is set. */
  mountVolume: optional(
    "MountVolume",
    struct("volume.TypeMount", {
      fsType: unlessEmpty("FsType", text),
      mountFlags: unlessEmpty("MountFlags", list(text)),
    }),
  ),
  blockVolume: optional("BlockVolume", marker("volume.TypeBlock")),
});
export type VolumeAccessMode = Decoded<typeof accessMode>;

export const VOLUME_AVAILABILITIES = ["active", "pause", "drain"] as const;

const secret = struct("volume.Secret", {
  /** The plugin's name for it. */
  key: required("Key", text, ""),
  secret: named<SecretID>("Secret"),
});
export type VolumeSecret = Decoded<typeof secret>;

export const clusterVolumeSpec = struct("volume.ClusterVolumeSpec", {
  /** Tasks that mount `group:NAME` get any volume with this group. */
  group: unlessEmpty("Group", text),
  accessMode: optional("AccessMode", accessMode),
  accessibilityRequirements: unlessEmpty(
    "AccessibilityRequirements",
    struct("volume.TopologyRequirement", {
      requisite: unlessEmpty("Requisite", list(topology)),
      preferred: unlessEmpty("Preferred", list(topology)),
    }),
  ),
  capacityRange: unlessEmpty(
    "CapacityRange",
    struct("volume.CapacityRange", {
      requiredBytes: unlessEmpty("RequiredBytes", int64),
      limitBytes: unlessEmpty("LimitBytes", int64),
    }),
  ),
  secrets: unlessEmpty("Secrets", list(secret)),
  /** `pause`: no new tasks. `drain`: its tasks end as well. */
  availability: required(
    "Availability",
    oneOf("volume.Availability", VOLUME_AVAILABILITIES),
    "active",
  ),
});
/** The access mode of a request may be missing, which is an error of its own. */
export type ClusterVolumeSpec = Decoded<typeof clusterVolumeSpec>;

export interface VolumeSpec extends ClusterVolumeSpec {
  readonly name: string;
  readonly labels: Labels;
  /** The name of a CSI plugin, and parameters for it. */
  readonly driver: { readonly name: string; readonly options: Labels };
  readonly accessMode: VolumeAccessMode;
}

/** The volume as its plugin created it. */
export const volumeInfo = struct("volume.Info", {
  capacityBytes: unlessEmpty("CapacityBytes", int64),
  /** For all later calls to the plugin. */
  volumeContext: unlessEmpty("VolumeContext", labels),
  volumeID: required("VolumeID", text, ""),
  /** Empty if all nodes can reach the volume. */
  accessibleTopology: unlessEmpty("AccessibleTopology", list(topology)),
});
export type VolumeInfo = Decoded<typeof volumeInfo>;

/**
 * - pending-publish: the plugin has not made the volume available to the node yet.
 * - published: the node may mount it.
 * - pending-node-unpublish: the node has to unmount it.
 * - pending-controller-unpublish: the plugin has not taken it back yet.
 */
export type PublishState =
  "pending-publish" | "published" | "pending-node-unpublish" | "pending-controller-unpublish";

export const publishStatus = struct("volume.PublishStatus", {
  nodeID: named<NodeID>("NodeID"),
  state: required("State", textOf("volume.PublishState") as Codec<PublishState>, "pending-publish"),
  /** From the plugin, for the node. */
  publishContext: unlessEmpty("PublishContext", labels),
  /** The plugin's own ID of the node, which is needed after the node's removal. Set when the plugin has published the volume. */
  pluginNodeID: hidden<string>(),
});
export type PublishStatus = Decoded<typeof publishStatus>;

export interface Volume extends ObjectMeta {
  readonly id: VolumeID;
  /** Written by the API. */
  readonly spec: VolumeSpec;
  /** Set when users remove the volume. The plugin deletes it first. Written by the API. */
  readonly pendingDelete?: true;
  /** Absent until the plugin has created the volume. Written by `volumes`, as the fields below. */
  readonly info?: VolumeInfo;
  /** The nodes that the volume is available to, or was. */
  readonly publishStatus?: readonly PublishStatus[];
  /** Why the plugin's last call failed. */
  readonly problem?: string;
}

/** A volume that a task mounts. */
export interface VolumeAttachment {
  readonly id: VolumeID;
  /** As in the mount: the volume's name, or `group:NAME`. */
  readonly source: string;
  readonly target: string;
}
